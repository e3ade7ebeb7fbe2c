// The fast path between a host of the latest release and one of this version. Both are upgraded while their sandboxes keep their veths.
// @needs release:latest
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { LATEST_RELEASE } from "../support/packages/releases.ts";
import { addressOf, hostOnLink, init } from "../support/topologies/cluster-hosts.ts";
import { byKernel } from "../support/traffic/arrivals.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";
import { world } from "../support/worlds/choice.ts";

const RELEASED = earlierWeft(LATEST_RELEASE);
const NETWORKS = { plain: "10.84.0", secret: "10.85.0" };
/** The engine keeps flows between hosts that reach each other by IPv6. */
const BY_KERNEL = world().underlay !== "ipv6";

const lab = new Lab();
const programs = [RELEASED, RELEASED];
const daemons: Daemon[] = [];
const boxes: Host[] = [];

beforeAll(async () => {
  const link = await lab.host("link");
  await link.ip("link add br0 type bridge forward_delay 0\nlink set br0 up");
  for (const [i, nodeName] of ["a", "b"].entries()) {
    const options = {
      nodeName,
      get weft() {
        return programs[i]!;
      },
    };
    daemons.push(await Daemon.start(lab, await hostOnLink(lab, link, i, nodeName), options));
  }
  const [a, b] = daemons as [Daemon, Daemon];
  await init(a);
  await b.must("cluster", "join", "--token", (await a.must("cluster", "token", "worker", "-q")).trim(), addressOf(0));
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--subnet", `${NETWORKS.plain}.0/24`, "plain");
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", `${NETWORKS.secret}.0/24`, "secret");
  for (const [i, daemon] of daemons.entries()) {
    await eventually("the host knows the networks", async () => (await daemon.cli(["network", "inspect", "plain", "secret"])).code === 0);
    const networks = Object.entries(NETWORKS).flatMap(([name, net]) => ["--network", `${name},ip=${net}.1${i}`]);
    await daemon.must("sandbox", "create", ...networks, `box${i}`);
    boxes.push(await daemon.enter(`box${i}`));
    await servers(lab, boxes[i]!);
  }
});
afterAll(() => lab.dispose());

async function expectTraffic(): Promise<void> {
  const before = await Promise.all(daemons.map(byKernel));
  for (const [i, box] of boxes.entries()) {
    for (const address of Object.values(NETWORKS).map((net) => `${net}.1${1 - i}`)) {
      await eventually(`${address} answers`, async () => (await box.execute(["ping", "-c1", "-W1", address])).code === 0);
      await transfer(box, address, 20);
    }
  }
  for (const [i, daemon] of daemons.entries()) expect((await byKernel(daemon)) - before[i]! > 200).toBe(BY_KERNEL);
}

test("two released hosts exchange data", expectTraffic);

test.each([
  ["the worker", 1],
  ["the manager", 0],
])("and after %s is upgraded", async (_host, i) => {
  programs[i] = WEFT;
  await daemons[i]!.replace();
  await expectTraffic();
});
