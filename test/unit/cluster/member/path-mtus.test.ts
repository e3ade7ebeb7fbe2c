// When paths to other hosts are measured, and what follows from the results.
import { expect, it } from "vitest";
import { PathMtus } from "../../../../src/cluster/member/path-mtus.ts";
import { PROTOCOL_WORDS } from "../../../../src/cluster/protocol-number.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import { endpointKey, networkKey, nodeKey } from "../../../../src/cluster/rows.ts";
import type { LengthsRequest } from "../../../../src/cluster/wire.ts";
import { FEATURES_OF_PREVIOUS_RELEASE } from "../../../../src/previous-release/hosts.ts";
import type { Json } from "../../../../src/store/store.ts";
import { endpointRow, hostRequest, idOf, overlayRecord } from "../../../support/fakes/cluster.ts";
import { SimTime } from "../../../support/sim/sim-time.ts";

const idOfHost = (number: number): string => idOf(`host ${number}`).slice(0, 32);
const OTHER = idOfHost(2);

interface Kind {
  readonly encrypted: boolean;
  readonly features: readonly string[];
}

const PLAIN: Kind = { encrypted: false, features: PROTOCOL_WORDS };

function cluster(hosts: number, { encrypted, features }: Kind): Replica {
  const network = { ...overlayRecord("shop"), options: { encrypted: String(encrypted) } };
  const rows = [{ key: networkKey(network.id), value: network as unknown as Json }];
  for (let number = 1; number <= hosts; number++) {
    const place = { id: idOfHost(number), number, role: "worker", availability: "active", labels: {}, fingerprints: [], joinedAt: "" };
    const { secret: _, networks: __, ...host } = hostRequest(`h${number}`, number);
    const node = { ...host, ...place, features, mtuBytes: 1500 };
    const endpoint = endpointRow(node as never, network, `e${number}`, null, null);
    rows.push({ key: nodeKey(node.id), value: node as unknown as Json });
    rows.push({ key: endpointKey(network.id, endpoint.id), value: endpoint as unknown as Json });
  }
  const replica = new Replica();
  replica.apply({ store: "1-a", revision: 1, complete: true, rows, ring: null });
  return replica;
}

/** Host 1, whose paths carry `path.bytes`. */
function measuring(bytes: number, hosts = 2, mayBeClone = () => false, kind = PLAIN) {
  const time = new SimTime();
  const path = { bytes, changes: 0 };
  const sent: LengthsRequest[] = [];
  const mtus = new PathMtus({
    ...{ replica: cluster(hosts, kind), self: idOfHost(1), addresses: ["192.0.2.1"], identity: () => expect.unreachable() },
    wire: {
      findLengths: async (request) => {
        sent.push(request);
        await time.sleep(500);
        return request.lengths.filter((length) => length <= path.bytes);
      },
    },
    distances: () => new Map(),
    clock: { nowIso: () => "", monotonicMs: () => time.nowMs },
    timers: time.timersOf({ isAlive: true }),
    onPathMtus: () => path.changes++,
    mayBeClone,
  });
  mtus.start();
  return { time, path, sent, mtus };
}

it("sends one probe to each new host, and then one a minute in all", async () => {
  const { time, path, sent, mtus } = measuring(1500, 5);
  await time.pass(30_000);
  expect(sent.map(({ host, lengths }) => [host.name, lengths])).toEqual([2, 3, 4, 5].map((number) => [`h${number}`, [1500]]));
  await time.pass(180_000);
  expect(sent.slice(4).map(({ host }) => host.name)).toEqual(["h2", "h3", "h4"]);
  expect([mtus.limits.size, path.changes]).toEqual([0, 0]);
});

it("finds a narrow path, tells the other host, and notices when the path is wide again", async () => {
  const { time, path, sent, mtus } = measuring(1410);
  await time.pass(10_000);
  expect([...mtus.limits]).toEqual([[OTHER, 1400]]);
  expect(sent.at(-1)!.pathMtuBytes).toBe(1400);
  path.bytes = 1500;
  await time.pass(65_000);
  expect([mtus.limits.size, path.changes, sent.at(-1)!.pathMtuBytes]).toEqual([0, 2, 65_535]);
});

it("sends nothing while this host may be a clone, and measures as soon as it isn't", async () => {
  let mayBeClone = true;
  const { time, sent, mtus } = measuring(1400, 2, () => mayBeClone);
  const arrived = mtus.lengths("h2", false, [1300]);
  await time.pass(10_000);
  expect([await arrived, sent]).toEqual([[], []]);
  mayBeClone = false;
  await time.pass(10_000);
  expect([...mtus.limits]).toEqual([[OTHER, 1400]]);
});

it("sends no probes for encrypted networks", async () => {
  const { time, sent } = measuring(1400, 2, () => false, { encrypted: true, features: PROTOCOL_WORDS });
  await time.pass(130_000);
  expect(sent).toEqual([]);
});

it("still measures the path of encrypted networks to a host of the previous release", async () => {
  const { time, mtus } = measuring(1400, 2, () => false, { encrypted: true, features: FEATURES_OF_PREVIOUS_RELEASE });
  await time.pass(10_000);
  expect([...mtus.limits]).toEqual([[OTHER, 1400]]);
});

it("keeps what it has measured while nothing arrives", async () => {
  const { time, path, mtus } = measuring(1400);
  await time.pass(10_000);
  path.bytes = 0;
  await time.pass(130_000);
  expect([...mtus.limits]).toEqual([[OTHER, 1400]]);
});

it("uses the smaller of its own result and the other host's, and ignores impossible values", async () => {
  const { time, mtus } = measuring(1400);
  await time.pass(10_000);
  const after = (told: number): number | undefined => {
    mtus.tell(OTHER, told);
    return mtus.limits.get(OTHER);
  };
  expect([1300, 0, 575, 1460, 65_535].map(after)).toEqual([1300, 1300, 1300, 1400, 1400]);
});

it("measures again at once when `weft doctor` loses packets", async () => {
  const { time, path, mtus } = measuring(1500);
  await time.pass(10_000);
  path.bytes = 1300;
  const arrived = mtus.lengths("h2", false, [1500]);
  await time.pass(10_000);
  expect([await arrived, [...mtus.limits]]).toEqual([[], [[OTHER, 1300]]]);
});
