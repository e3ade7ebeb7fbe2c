// A front door's connections to a member end when the member's host is cut off. Those of other clients survive.
import { expect, test } from "vitest";
import { eventually } from "../support/daemon.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { connect, serve } from "../support/traffic/talks.ts";

const cluster = clusterForFile(2, () => {});

test("a door's idle, waiting and sending connections are reset, and another client's go on", async () => {
  const [a, b] = [cluster.daemons[0]!, cluster.daemons[1]!];
  await a.must("network", "create", "-d", "overlay", "--ipv6", "shop");
  await a.must("service", "create", "--network", "shop", "web");
  const service = async () => (await a.json("service", "inspect", "web"))[0];
  const [{ Addr, Addr6 }] = (await service()).Endpoint.VirtualIPs;
  const flags = ["--network", "shop", "--egress", `${Addr}:5432/tcp,[${Addr6}]:5432/tcp`];
  await Promise.all([
    a.must("sandbox", "create", ...flags, "--label", "weft.door=x", "door"),
    a.must("sandbox", "create", ...flags, "other"),
    eventually("host b knows the service", async () => (await b.cli(["service", "inspect", "web"])).code === 0).then(() =>
      serve(b, "web-1", "--service", "web"),
    ),
  ]);
  await eventually("the member serves", async () => (await service()).Members[0]?.State === "serving");
  const [door, other] = await Promise.all([a.enter("door"), a.enter("other")]);
  const both = (from: typeof door) => Promise.all([Addr, Addr6].map((address) => connect(from, address)));
  // For the kernel, a connection that waits for an answer is idle.
  const [idle, sending, others] = await Promise.all([both(door), both(door), both(other)]);

  await cluster.link.ip("link set port1 nomaster");
  for (const { talk } of sending) talk.child.stdin!.write("during the cut\n");
  await Promise.all([...idle, ...sending].map(({ talk }) => talk.until(/^reset$/m)));
  expect((await a.drops())["member-unreachable"]).toBeGreaterThanOrEqual(4);

  await cluster.link.ip("link set port1 master br0");
  await Promise.all(others.map(({ says }) => says("still here")));
  const again = await both(door);
  await Promise.all([...idle, ...sending, ...others, ...again].map(({ talk }) => talk.end()));
  await a.law();
});
