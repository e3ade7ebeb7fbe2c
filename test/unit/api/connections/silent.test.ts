// Connections that were open before anybody watched: the kernel's lists and the data path's readings are made up here.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { withSilent } from "../../../../src/api/connections/silent.ts";
import type { EndView } from "../../../../src/controller/views/ends.ts";
import type { WatchedChanges, WatchedConnection } from "../../../../src/datapath/datapath-api.ts";
import { diagnosePackets } from "../../../../src/net/diagnosis.ts";
import type { TcpConnection } from "../../../../src/netns/tcp-table.ts";

const [WEB, DB, STORE] = ["10.1.0.2", "10.1.0.9", "10.1.0.100"];
const network = { id: "net", name: "shop" };
const end = (kind: EndView["kind"], id: string, address: string): EndView => ({
  ...{ kind, id, name: id, network, address, host: "", services: [] },
});

const ENDS = [end("sandbox", "web", WEB), end("sandbox", "db", DB), end("service", "store", STORE)];

/** By the sandbox's id. */
const kernels = new Map<string, TcpConnection[]>();
const controller = { networks: { ends: () => ENDS, openConnections: async (id: string) => kernels.get(id) ?? [] } };
beforeEach(() => {
  vi.useFakeTimers({ toFake: ["hrtime"] });
  kernels.clear();
});
afterEach(() => void vi.useRealTimers());

/** As the kernels of both ends have it. */
function open(port: number, called = DB): void {
  const add = (id: string, one: TcpConnection): void => void kernels.set(id, [...(kernels.get(id) ?? []), one]);
  add("web", { local: WEB, localPort: port, remote: called, remotePort: 5432, isCallers: false });
  add("db", { local: DB, localPort: 5432, remote: WEB, remotePort: port, isCallers: true });
}

const used = (number: number, port: number, one: Partial<WatchedConnection> = {}): WatchedConnection => ({
  ...{ number, domain: "net", protocol: 6, client: { address: WEB, port }, server: { address: DB, port: 5432 }, vip: null },
  ...{ clientBytes: 1, clientPackets: 1, serverBytes: 2, serverPackets: 2, beganMs: 500, isOlder: true, hasEnded: false },
  ...one,
});

/** Returns what clients hear of each reading. Before a reading, its function is called. */
async function hear(...readings: (() => WatchedConnection[])[]): Promise<WatchedConnection[][]> {
  async function* read(): AsyncGenerator<WatchedChanges> {
    for (const [i, next] of readings.entries())
      yield { atMs: i * 1000, connections: next(), drops: [], goneDrops: [], missedConnections: 0, missedDrops: 0 };
  }
  const heard: WatchedConnection[][] = [];
  for await (const { connections } of withSilent(read(), controller)) heard.push([...connections]);
  return heard;
}
const nothing = (): WatchedConnection[] => [];

it("are there once, with who has begun them, and keep their number when they are used", async () => {
  open(40000);
  const turned = { client: { address: DB, port: 5432 }, server: { address: WEB, port: 40000 } };
  const [first, second, third, fourth] = await hear(nothing, nothing, () => [used(1, 40000, turned)], nothing);
  expect([first, fourth]).toEqual([[], []]);
  expect(second).toMatchObject([
    { client: { address: WEB, port: 40000 }, server: { address: DB, port: 5432 }, isOlder: true, beganMs: 1000 },
  ]);
  expect(third).toMatchObject([{ number: second![0]!.number, client: { address: WEB }, clientBytes: 2, serverBytes: 1, beganMs: 1000 }]);
});

it("are left out if the data path has them already, or hears of them meanwhile", async () => {
  open(40000);
  open(40001);
  const heard = await hear(
    () => [used(1, 40000)],
    () => [used(2, 40001, { isOlder: false })],
    nothing,
  );
  expect(heard.map((all) => all.map(({ number }) => number))).toEqual([[1], [2], []]);
});

it("end when the kernel has them no longer", async () => {
  open(40000);
  const close = (): WatchedConnection[] => {
    kernels.clear();
    vi.advanceTimersByTime(6000);
    return [];
  };
  const [, found, , gone, after] = await hear(nothing, nothing, close, nothing, nothing);
  expect(gone).toEqual([{ ...found![0], hasEnded: true }]);
  expect(after).toEqual([]);
});

it("end when another one has their ports", async () => {
  open(40000);
  const [, second, third] = await hear(nothing, nothing, () => [used(1, 40000, { isOlder: false })]);
  expect(third!.map(({ number, hasEnded }) => [number, hasEnded])).toEqual([
    [second![0]!.number, true],
    [1, false],
  ]);
});

it("have the service that the client has called, and the member that answers", async () => {
  open(40000, STORE);
  const [, found] = await hear(nothing, nothing);
  expect(found).toMatchObject([{ client: { address: WEB }, server: { address: DB }, vip: STORE }]);
});

it("include one whose SYN gets no answer, which stays so when the data path sees it again, until the server answers", async () => {
  kernels.set("web", [{ local: WEB, localPort: 40000, remote: DB, remotePort: 5432, isCallers: false, isUnanswered: true }]);
  const syn = { isOlder: false, clientBytes: 0, serverBytes: 0, serverPackets: 0 };
  const heard = await hear(
    nothing,
    nothing,
    () => [used(1, 40000, syn)],
    () => [used(1, 40000, { ...syn, clientPackets: 3, serverPackets: 1 })],
  );
  expect(heard.map((all) => all.map((one) => diagnosePackets(one)?.cause))).toEqual([[], ["no answer"], ["no answer"], [undefined]]);
  expect(new Set(heard.flat().map(({ number }) => number)).size).toBe(1);
});
