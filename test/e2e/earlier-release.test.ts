// A host of the latest release and a host of this version in one cluster. The slow suite has older releases, upgrades and downgrades.
// @needs release:latest
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { LATEST_RELEASE } from "../../scripts/tests/releases.mjs";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { clusterHosts, hostOnLink, join } from "../support/topologies/cluster-hosts.ts";
import { echo } from "../support/topologies/routed-host.ts";
import { answering } from "../support/traffic/members.ts";

const RELEASED = earlierWeft(LATEST_RELEASE);
const PORT = 5000;
const NAMES = ["on-a", "on-b"];

describe.each([
  ["this version", [WEFT, RELEASED]],
  ["the release", [RELEASED, WEFT]],
])("with %s as the manager", (_manager, programs) => {
  const lab = new Lab();
  let daemons: readonly Daemon[];
  const boxes: Host[] = [];

  beforeAll(async () => {
    const { link } = await clusterHosts(lab, 0);
    const hosts = [await hostOnLink(lab, link, 0, "a"), await hostOnLink(lab, link, 1, "b")];
    daemons = await Promise.all(hosts.map((host, at) => Daemon.start(lab, host, { nodeName: "ab"[at]!, weft: programs[at]! })));
    await join({ link, hosts, daemons });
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
});
