// What a host of a simulated cluster says about Compose containers on other hosts.
import { beforeEach, expect, it } from "vitest";
import { type Container, startContainer } from "../../support/fakes/compose-containers.ts";
import { ControlledCluster, type ControlledHost } from "../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let a: ControlledHost;
let b: ControlledHost;

async function start(host: ControlledHost, service: string, number = 1): Promise<Container> {
  const container = await cluster.finish(startContainer(host, service, "shared", { number }));
  await cluster.settle();
  return container;
}

beforeEach(async () => {
  cluster = await ControlledCluster.of(2);
  [a, b] = cluster.hosts as [ControlledHost, ControlledHost];
  await cluster.finish(a.controller.networks.create({ name: "shared", driver: "overlay" }));
  await cluster.finish(b.controller.projects.choose("shop", "shared"));
  await cluster.settle();
  await start(a, "shop/web");
});

const unchecked = (from: string, to: string): string[] =>
  a.controller.policies.explainResolved({ from, to, port: null }, []).unchecked!.map(({ sandbox, direction }) => `${sandbox} ${direction}`);

it("leaves the lists of all replicas on other hosts unchecked, but not those of another project", async () => {
  const db = await start(b, "shop/db");
  await start(b, "shop/db", 2);
  await start(b, "blog/db");
  for (const name of ["db", "shop/db"]) expect(unchecked("shop/web", name)).toEqual(["shop-db-1 ingress", "shop-db-2 ingress"]);
  expect(unchecked("shop/web", db.address)).toEqual(["shop-db-1 ingress"]);
  expect(unchecked("shop-db-2", "shop/web")).toEqual(["shop-db-2 egress"]);
  expect(unchecked("shop-db-2", "example.com")).toEqual(["shop-db-2 egress"]);
  expect(unchecked("blog/db", "shop-db-1")).toEqual(["blog-db-1 egress", "shop-db-1 ingress"]);
});

it("checks everything if the name leads to a local replica, but not if it leads to a service with members elsewhere", async () => {
  const [near, far] = [await start(a, "shop/api"), await start(b, "shop/api", 2)];
  const { networks } = await cluster.finish(a.controller.services.create({ name: "shop-api", networks: [{ network: "shared" }] }));
  await cluster.settle();
  await cluster.finish(a.controller.containers.enlist(near.id, "shop-api"));
  await cluster.finish(b.controller.containers.enlist(far.id, "shop-api"));
  await cluster.settle();
  expect(unchecked("shop/web", "api")).toEqual([]);
  for (const to of ["shop-api", networks[0]!.endpoint.ipv4!.split("/")[0]!])
    expect(unchecked("shop/web", to)).toEqual(["shop-api-2 ingress"]);
});

it("names the host of a container that isn't here", async () => {
  await start(b, "shop/db");
  for (const name of ["shop/db", "db", "shop-db-1"])
    expect(() => a.controller.sandboxes.inspect(name)).toThrow(/: it is on host \S+, so run/);
  expect(() => a.controller.sandboxes.inspect("blog/mail")).toThrow("list all sandboxes");
});

it("prefers the name of a container on another host to the beginning of an id", async () => {
  const name = a.controller.sandboxes.inspect("shop/web").sandbox.id.slice(0, 2);
  await start(b, `shop/${name}`);
  expect(() => a.controller.sandboxes.inspect(name)).toThrow(/: it is on host \S+, so run/);
});
