// Time limits and failures of a portable host's relays. They only send to a server of the test on loopback.
import { once } from "node:events";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { expect, it, onTestFinished } from "vitest";
import { Guards } from "../../../src/portable/internet/guards.ts";
import { datagramsOutside } from "../../../src/portable/internet/udp.ts";
import { type Flow, Flows } from "../../../src/portable/relay/flows.ts";
import type { Senders } from "../../../src/portable/relay/senders.ts";
import { MemoryNamespaces } from "../../../src/portable/stations/namespaces.ts";
import { bindUdp } from "../../../src/portable/underlay/sockets.ts";

const SOURCE = { address: "10.9.0.2", port: 40_000 };
const GATEWAY = Buffer.of(10, 9, 0, 1);
const named = [{ prefix: "10.9.0.1/32", protocol: "any", first: 1, last: 65_535 }];

function senders(answered: () => void = () => {}): Senders {
  const gateway = { name: "gateway", has: (address: Buffer) => GATEWAY.equals(address), sockets: { sendUdp: answered } };
  return { gateway, at: () => ({ id: "1", name: "vm", named }) } as unknown as Senders;
}

it("closes the ports of hosts on loopback even if they are named, and admits nothing if the NICs can't be read", async () => {
  const guards = new Guards(new MemoryNamespaces(1500), 4789);
  const ipv4 = { subnet: "10.9.0.0/24", mode: "nat", masquerade: true, source: null } as const;
  const networks = [{ interfaceName: "gateway", internal: false, ipv4, ipv6: null }];
  guards.follow({ networks, publications: [], relays: [], callPort: 20_001, calls: [{ address: "127.77.92.10", port: 23_562 }] });
  const admit = (protocol: "tcp" | "udp", port: number) =>
    guards.admit({ senders: senders(), protocol, source: SOURCE, destination: { address: "10.9.0.1", port } });
  for (const protocol of ["tcp", "udp"] as const) {
    expect(await admit(protocol, 80)).toMatchObject({ target: { address: "127.0.0.1", port: 80 } });
    expect([await admit(protocol, 20_001), await admit(protocol, 23_562)]).toEqual([null, null]);
  }
  const listNicsWith = (list: typeof os.networkInterfaces): void => {
    os.networkInterfaces = list;
    syncBuiltinESMExports();
  };
  const { networkInterfaces } = os;
  onTestFinished(() => listNicsWith(networkInterfaces));
  listNicsWith(() => {
    throw new Error("too many open files");
  });
  await expect(admit("tcp", 80)).rejects.toThrow("too many open files");
});

it("keeps a UDP flow for 30 seconds without an answer, and for two minutes after one", async () => {
  const server = await bindUdp("127.0.0.1", 0);
  onTestFinished(() => void server.close());
  const destination = { address: "127.0.0.1", port: server.address().port };
  let nowMs = 0;
  let answers = 0;
  const clock = { monotonicMs: () => nowMs };
  const flows = new Flows({ most: 8, used: 0 }, clock);
  const guards = { admit: async () => ({ target: destination, lasts: () => true }) };
  const send = datagramsOutside(
    guards,
    flows,
    senders(() => answers++),
    clock,
  );
  const flowsAfter = (ms: number): number => {
    nowMs += ms;
    flows.endAll((flow) => !flow.lasts(new Set()));
    return flows.size;
  };
  const ask = async (): Promise<number> => {
    send({ source: SOURCE, destination, data: Buffer.from("?") }, () => {});
    return (await once(server, "message"))[1].port;
  };
  await ask();
  expect([flowsAfter(29_000), flowsAfter(1000)]).toEqual([1, 0]);
  server.send("!", await ask(), "127.0.0.1");
  await expect.poll(() => answers).toBe(1);
  expect([flowsAfter(119_000), flowsAfter(1000)]).toEqual([1, 0]);
});

it("limits the flows of all sandboxes and hosts together", () => {
  const budget = { most: 8, used: 0 };
  const hosts = [1, 2].map(() => new Flows(budget, { monotonicMs: () => 0 }));
  const flow = (): Flow => ({ address: "", lasts: () => true, end() {} });
  const added = Array.from({ length: 10 }, (_, number) => hosts[number % 2]!.add({ id: `${number}`, name: "sandbox" }, flow()));
  expect(added.filter(Boolean)).toHaveLength(8);
  for (const flows of hosts) flows.endAll(() => true);
  expect(budget.used).toBe(0);
});
