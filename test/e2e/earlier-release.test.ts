// A host of the latest release and a host of this version in one cluster, until the first is upgraded too.
// test/nightly/rolling-upgrade.test.ts has three hosts with Docker, in each order.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { type ReleasedPair, releasedPair } from "../support/topologies/released-pair.ts";
import { echo } from "../support/topologies/routed-host.ts";
import { HeldConnections } from "../support/traffic/held-connections.ts";
import { answering } from "../support/traffic/members.ts";

const PORT = 5000;
const NAMES = ["on-a", "on-b"];

describe.each([
  ["this version", 0],
  ["the release", 1],
])("with %s as the manager", (_manager, first) => {
  const lab = new Lab();
  let pair: ReleasedPair;
  let daemons: readonly Daemon[];
  const boxes: Host[] = [];

  beforeAll(async () => {
    pair = await releasedPair(lab);
    daemons = pair.daemons;
    await pair.upgrade(first);
    await daemons[0]!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
    await daemons[0]!.must("service", "create", "--network", "shop", "web");
    for (const [at, daemon] of daemons.entries()) {
      await eventually("the host knows the service", async () => (await daemon.cli(["service", "inspect", "web"])).code === 0);
      await daemon.must("sandbox", "create", "--service", "web", NAMES[at]!);
      await echo(lab, await daemon.enter(NAMES[at]!), PORT, "tcp", NAMES[at]);
      await daemon.must("sandbox", "create", "--network", "shop", `client-${at}`);
      boxes.push(await daemon.enter(`client-${at}`));
    }
  });
  afterAll(() => lab.dispose());

  it.each([0, 1])("host %i reaches the other's sandbox by name, on an encrypted overlay", async (at) => {
    const daemon = daemons[at]!;
    const ping = ["sandbox", "exec", `client-${at}`, "--", "ping", "-c", "1", "-w", "2", NAMES[1 - at]!];
    await eventually("the sandbox answers", async () => (await daemon.cli(ping)).code === 0);
    await daemon.law();
  });

  it.each([0, 1])("host %i calls a service's members on both hosts", async (at) => {
    const service = async () => (await daemons[at]!.json("service", "inspect", "web"))[0];
    await expect.poll(async () => (await service()).Members).toMatchObject([{ State: "serving" }, { State: "serving" }]);
    expect(await answering(boxes[at]!, (await service()).Endpoint.VirtualIPs[0].Addr, PORT)).toEqual(NAMES);
  });

  it("keeps an open connection while the other host is upgraded", async () => {
    const held = new HeldConnections(lab);
    const [client] = await Promise.all(boxes.map((box) => held.holder(box)));
    const [{ NetworkSettings }] = await daemons[1]!.json("sandbox", "inspect", "client-1");
    held.hold(client!, "between-hosts", `tcp ${NetworkSettings.Networks.shop.IPAddress} 7`);
    await held.expectAlive();
    await pair.upgrade(1 - first);
    await held.expectAlive();
  });
});
