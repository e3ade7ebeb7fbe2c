// The same as forbidden.test.ts between two hosts. Whichever of them forbids a connection, it has ended when the call returns.
// The sender's host can't recall the datagrams that already wait for the receiver's engine, so only later ones count there.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { ADDRESSES, NETWORK, type TwoHosts, twoHosts, UNDERLAY } from "../support/topologies/two-hosts.ts";
import { NumberedFlow } from "../support/traffic/arrivals.ts";
import { world } from "../support/worlds/choice.ts";

const TIMES = Number(process.env.WEFT_CHANGES ?? 10);
/** Between hosts that reach each other by IPv6, the engine forwards everything. */
const BY_KERNEL = world().underlay !== "ipv6";
const ADDRESS = ADDRESSES.b1![0];

const lab = new Lab();
let hosts: TwoHosts;

beforeAll(async () => {
  hosts = await twoHosts(lab);
});
afterAll(() => lab.dispose());

const update = (daemon: Daemon, sandbox: string, list: object) => daemon.api.call("sandbox", "Update", { sandbox, ...list });
const closed = [{ name: "closed", subject: { name: "b1" }, ingress: { rules: [] } }];

test.each([
  [
    "a policy of the receiver",
    "late",
    ({ b }: TwoHosts) => b.api.call("policy", "Apply", { network: NETWORK, policies: closed }),
    ({ b }: TwoHosts) => b.api.call("policy", "Remove", { network: NETWORK, names: ["closed"] }),
  ],
  [
    "a list of the sender",
    "leaked",
    ({ a }: TwoHosts) => update(a, "a1", { egress: ["192.0.2.1:9"] }),
    ({ a }: TwoHosts) => update(a, "a1", { noEgress: true }),
  ],
  [
    "a removed peer",
    "leaked",
    ({ a }: TwoHosts) => a.api.call("staticPeer", "Remove", { address: UNDERLAY.b }),
    ({ a }: TwoHosts) => a.api.call("staticPeer", "Add", { address: UNDERLAY.b }),
  ],
  [
    "a disconnected network",
    "late",
    ({ b }: TwoHosts) => b.api.call("endpoint", "Disconnect", { sandbox: "b1", network: NETWORK }),
    ({ b }: TwoHosts) => b.api.call("endpoint", "Connect", { sandbox: "b1", attachment: { network: NETWORK, ipv4: ADDRESS } }),
  ],
] as const)("nothing arrives after %s", async (_change, counted, forbid, allow) => {
  const { a, sandboxes } = hosts;
  const flow = await NumberedFlow.start(a, sandboxes.a1!, sandboxes.b1!, ADDRESS, 10_000);
  const forbidden: [bigint, bigint][] = [];
  for (let turn = 0; turn < TIMES; turn++) {
    await pause(20);
    await forbid(hosts);
    const returned = process.hrtime.bigint();
    await pause(3);
    forbidden.push([returned, process.hrtime.bigint()]);
    await allow(hosts);
  }
  const arrivals = await flow.end(forbidden);
  expect(arrivals, arrivals.text).toMatchObject({ [counted]: 0, doubled: 0 });
  expect(arrivals.received).toBeGreaterThan(0);
});

test.each(["ip link delete wftrunk", "ip link set wftrunk down"])(
  "after `%s`, the next audit connects the hosts again",
  async (command) => {
    const { a, hostA, sandboxes } = hosts;
    await hostA.must(["sh", "-c", command]);
    await a.api.call("diagnostics", "Audit", {});
    // The kernel counts a datagram when the program reads it.
    const read = async (): Promise<number> =>
      Number(/InDatagrams +(\d+)/.exec(await sandboxes.b1!.must(["nstat", "-asz", "UdpInDatagrams"]))![1]);
    const before = await read();
    const flow = await NumberedFlow.start(a, sandboxes.a1!, sandboxes.b1!, ADDRESS, 1000);
    await eventually("the receiver has read enough", async () => (await read()) > before + 1500);
    const arrivals = await flow.end();
    expect(arrivals.lost).toBe(0);
    expect(arrivals.received).toBeGreaterThan(1000);
    if (BY_KERNEL) expect(arrivals.forwarded).toBeGreaterThan(500);
  },
);
