// Containers of Debian 12's podman on networks of Weft, by CNI, on one host. podman.test.ts has clusters, netavark and failures.
import { afterAll, beforeAll, expect, it } from "vitest";
import { interfacesOf } from "../support/containers/engine-hosts.ts";
import { type PodmanHost, type PodmanHosts, podmanHosts } from "../support/containers/podman-hosts.ts";
import { list, WEFT } from "../support/containers/podman-steps.ts";
import { eventually } from "../support/daemon.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";

let world: PodmanHosts;
let host: PodmanHost;
let before: readonly string[];

/** Returns what containers and their networks could leave behind. */
const state = (): Promise<string[]> =>
  Promise.all([host.weft("network", "ls", "-q"), host.weft("sandbox", "ls", "-q"), interfacesOf(host.machine)]);

beforeAll(async () => {
  world = await podmanHosts("debian12");
  [host] = world.hosts;
  await host.startWeft();
  before = await state();
  for (const [name, subnet] of Object.entries({ shop: "10.82.0.0/24", other: "10.83.0.0/24" }))
    await host.write(`/etc/cni/net.d/${name}.conflist`, list(name, { ...WEFT, subnets: [subnet] }));
  await host.start("web", ["--network", "shop", "--ip", "10.82.0.10", "-p", "8080:80"], ["httpd", "-f", "-h", "/tmp"]);
  await host.start("client", ["--network", "shop"]);
  await host.start("stranger", ["--network", "other"]);
});
afterAll(() => world?.end());

const ping = (from: string, to: string, waitS = 10) => host.try("exec", from, "ping", "-c", "1", "-W", String(waitS), to);

it("lets containers of a network reach each other by name", async () => {
  expect(await ping("client", "web")).toMatchObject({ code: 0, stdout: expect.stringContaining("from 10.82.0.10") });
  expect(await ping("web", "client")).toMatchObject({ code: 0 });
});

it("keeps out a container of another network", async () => {
  expect(await ping("stranger", OUTSIDE_ADDRESS)).toMatchObject({ code: 0 });
  expect((await ping("stranger", "10.82.0.10", 2)).stdout).toContain("1 packets transmitted, 0 packets received");
});

it("publishes a port", async () => {
  await host.podman("exec", "web", "sh", "-c", "echo hello > /tmp/index.html");
  const get = ["curl", "-s", "-m", "5", `http://${HOST_ADDRESS}:8080/index.html`];
  await eventually("the port answers", async () => (await host.machine.outside(get)).stdout === "hello\n");
  expect(await host.weft("port", "web")).toContain(":8080");
});

it("leaves nothing behind when containers and networks are removed", async () => {
  for (const [at, part] of (await state()).entries()) expect(part).not.toBe(before[at]);
  await host.podman("rm", "-f", "-t", "0", "web", "client", "stranger");
  expect(await host.shell("nft list ruleset")).not.toContain("8080");
  // CNI doesn't tell plugins when a network is removed.
  await host.weft("network", "rm", "shop", "other");
  expect(await state()).toEqual(before);
});
