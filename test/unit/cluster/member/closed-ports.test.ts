// Which hosts are asked for closed ports, how often, and when somebody is warned.
import { expect, it } from "vitest";
import { ClosedPorts } from "../../../../src/cluster/member/closed-ports.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import { endpointKey, networkKey, nodeKey } from "../../../../src/cluster/rows.ts";
import type { PortsRequest } from "../../../../src/cluster/wire.ts";
import type { Json } from "../../../../src/store/store.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { endpointRow, hostRequest, idOf, overlayRecord } from "../../../support/fakes/cluster.ts";
import { SimTime } from "../../../support/sim/sim-time.ts";

const HOSTS = 30;
/** All but host 1 itself, the one that is down, and the three without the unencrypted network. */
const SHARING = HOSTS - 5;
const plain = overlayRecord("plain");
const secret = { ...overlayRecord("secret", ["10.2.0.0/24"], 5000), options: { encrypted: "" } };
const idOfHost = (number: number): string => idOf(`host ${number}`).slice(0, 32);
const CLOSED = "UDP port 4789 is closed";

/** Host 1 with many others. Each tenth is on the encrypted network alone, and the last one on none. */
function cluster(): Replica {
  const replica = new Replica();
  const rows: { key: string; value: Json }[] = [plain, secret].map((row) => ({ key: networkKey(row.id), value: row as unknown as Json }));
  for (let number = 1; number <= HOSTS; number++) {
    const place = { id: idOfHost(number), number, role: "worker", availability: "active", labels: {}, fingerprints: [], joinedAt: "" };
    const { secret: _, networks: __, ...host } = hostRequest(`h${number}`, number);
    const node = { ...host, ...place };
    rows.push({ key: nodeKey(node.id), value: node as unknown as Json });
    const on = number === HOSTS ? [] : number === 1 ? [plain, secret] : [number % 10 === 0 ? secret : plain];
    for (const network of on) {
      const endpoint = endpointRow(node as never, network, `e${number}`, null, null);
      rows.push({ key: endpointKey(network.id, endpoint.id), value: endpoint as unknown as Json });
    }
  }
  replica.apply({ store: "1-a", revision: 1, complete: true, rows, ring: null });
  return replica;
}

function watch(answer: (request: PortsRequest) => readonly string[] | null, self = 1) {
  const time = new SimTime();
  const asked: PortsRequest[] = [];
  const distances = new Map([[idOfHost(2), Number.POSITIVE_INFINITY]]);
  const ports = new ClosedPorts({
    ...{ replica: cluster(), self: idOfHost(self), addresses: ["192.0.2.1"], identity: () => expect.unreachable() },
    wire: {
      findShut: async (request) => {
        asked.push(request);
        await time.sleep(1000);
        return answer(request);
      },
    },
    distances: () => distances,
    clock: { nowIso: () => "", monotonicMs: () => time.nowMs },
    timers: time.timersOf({ isAlive: true }),
  });
  return { time, asked, ports, distances };
}

it("asks ten hosts soon and then two a minute, and none that is down or shares no unencrypted network", async () => {
  const { time, asked, ports } = watch(() => []);
  ports.start();
  await time.pass(47_000);
  expect(asked).toHaveLength(10);
  await time.pass(900_000);
  expect(asked.length).toBeLessThanOrEqual(10 + 2 * 16);
  const names = new Set(asked.map(({ host }) => host.name));
  expect(names.size).toBe(SHARING);
  expect(names).not.toContain("h2");
  expect(asked.find(({ host }) => host.name === "h3")).toMatchObject({ place: "192.0.2.3:7946" });
  expect(names).not.toContain("h10");
  expect(ports.diagnostics()).toEqual([]);
});

it("starts with another host on each, so that none is asked by all at once", async () => {
  const firsts: string[] = [];
  for (const self of [3, 4, 28, 29]) {
    const { time, asked, ports } = watch(() => [], self);
    ports.start();
    await time.pass(6000);
    firsts.push(asked[0]!.host.name);
  }
  expect(firsts).toEqual(["h4", "h5", "h29", "h1"]);
});

it("warns if a port stays closed, and until it is open or the host is down", async () => {
  let closed = 1;
  const { time, ports, distances } = watch(({ host }) => (host.name === "h3" && closed-- > 0 ? [CLOSED] : []));
  ports.start();
  await time.pass(150_000);
  expect(ports.diagnostics()).toEqual([]); // it was busy once
  closed = Number.POSITIVE_INFINITY;
  await time.pass(HOSTS * 30_000);
  expect(sentences(ports.diagnostics())).toEqual([CLOSED]);
  distances.set(idOfHost(3), Number.POSITIVE_INFINITY);
  expect(ports.diagnostics()).toEqual([]);
  distances.clear();
  await expectRemedy(
    "cluster-port-closed",
    () => ports.diagnostics(),
    () => {
      closed = 0;
      return time.pass(150_000);
    },
  );
});

it("asks all hosts soon once a port is closed", async () => {
  let isClosed = false;
  const { time, ports } = watch(({ host }) => (isClosed ? [`${CLOSED} on ${host.name}`] : []));
  ports.start();
  await time.pass(600_000);
  isClosed = true;
  await time.pass(40_000);
  expect(ports.diagnostics()).not.toEqual([]);
  await time.pass(HOSTS * 7000);
  expect(ports.diagnostics()).toHaveLength(SHARING);
});

it("asks a part of the hosts at once for users who wait, and the others the next time", async () => {
  const { time, asked, ports } = watch(({ host }) => (host.name === "h3" ? [CLOSED] : null));
  const done = Promise.all([ports.all(), ports.all()]);
  await time.pass(1001);
  await done;
  expect(asked).toHaveLength(16);
  expect(sentences(ports.diagnostics())).toEqual([CLOSED]);
  void ports.all();
  await time.pass(1);
  expect(new Set(asked.map(({ host }) => host.name)).size).toBe(SHARING);
});

it("keeps a warning while the other host can't tell", async () => {
  let answer: readonly string[] | null = [CLOSED];
  const { time, ports } = watch(({ host }) => (host.name === "h3" ? answer : []));
  ports.start();
  await time.pass(20_000);
  answer = null;
  await time.pass(60_000);
  expect(sentences(ports.diagnostics())).toEqual([CLOSED]);
});

it("withdraws the warnings about all hosts soon after the port has reopened", async () => {
  let answer = [CLOSED];
  const { time, ports } = watch(() => answer);
  ports.start();
  await time.pass(HOSTS * 10_000);
  expect(ports.diagnostics()).toHaveLength(SHARING);
  answer = [];
  await time.pass(20_000);
  expect(ports.diagnostics()).toEqual([]);
});
