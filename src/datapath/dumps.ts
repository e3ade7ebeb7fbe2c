// The engine's tables, with the names of declarations. If an entry's port, domain or VTEP was removed while the table was read, the entry
// has no name and is left out.
import * as abi from "../../wasm/shared/abi.ts";
import { compareText } from "../base/text.ts";
import { addressText, macText } from "./address-codec.ts";
import type { AssociationEntry, AssociationFigures, BackendEntry, FdbEntry, NeighborEntry, RelayEntry, VtepEntry } from "./datapath-api.ts";
import type { DatapathState } from "./datapath-state.ts";
import { KERNEL_COUNTERS } from "./fast-path/fast-path.ts";
import { dump, readRegions } from "./sync/read-back.ts";
import { ASSOCIATION_INDEXES, ASSOCIATION_REGION, associations } from "./tables/associations.ts";
import { BACKEND_INDEXES, BACKEND_REGION, backends } from "./tables/backends.ts";
import { domains } from "./tables/domains.ts";
import { fdbTable, readFdbEntry } from "./tables/fdb.ts";
import { HOST_REGION } from "./tables/hosts.ts";
import { neighborTable, readNeighbor } from "./tables/neighbors.ts";
import { RELAY_INDEXES, RELAY_REGION, relayFigures, relays } from "./tables/relays.ts";
import { entriesOf } from "./tables/table.ts";
import { vteps } from "./tables/vteps.ts";

/** The forwarding database with learned entries; of one domain if given. Shards exchange them, so most entries are in several. */
export async function dumpFdb({ shards, names }: DatapathState, only: string | undefined): Promise<FdbEntry[]> {
  const entries = new Map<string, FdbEntry>();
  for (const shard of shards) {
    for await (const part of dump(shard.client, fdbTable, false)) {
      for (const [at] of entriesOf(part.entries, abi.FDB_ENTRY_LENGTH)) {
        const entry = readFdbEntry(part.entries, at);
        const domain = names.domain(entry.domain);
        if (domain === undefined || (only !== undefined && domain !== only)) continue;
        const place = entry.vtep === 0 ? names.port(entry.port) : names.vtep(entry.vtep);
        if (place === undefined) continue;
        const to = entry.vtep === 0 ? { port: place } : { vtep: place };
        const found = { domain, mac: macText(entry.macHigh, entry.macLow), to, static: entry.static, ageS: entry.ageS };
        const key = `${domain} ${found.mac}`;
        if (found.ageS < (entries.get(key)?.ageS ?? Number.POSITIVE_INFINITY)) entries.set(key, found);
      }
    }
  }
  return [...entries.values()].sort((a, b) => compareText(a.domain, b.domain) || compareText(a.mac, b.mac));
}

export async function dumpNeighbors({ firstShard, names }: DatapathState, only: string | undefined): Promise<NeighborEntry[]> {
  const entries: NeighborEntry[] = [];
  for await (const part of dump(firstShard.client, neighborTable, false)) {
    for (const [at] of entriesOf(part.entries, abi.NEIGHBOR_ENTRY_LENGTH)) {
      const entry = readNeighbor(part.entries, at);
      const domain = names.domain(entry.domain);
      if (domain === undefined || (only !== undefined && domain !== only)) continue;
      entries.push({ domain, address: addressText(entry.address), mac: macText(entry.macHigh, entry.macLow) });
    }
  }
  return entries.sort((a, b) => compareText(a.domain, b.domain) || compareText(a.address, b.address));
}

/** The declared VTEPs: the engine doesn't learn any. */
export function listVteps({ desired }: DatapathState, only: string | undefined): VtepEntry[] {
  return [...desired.all(vteps)]
    .filter(({ domain }) => only === undefined || domain === only)
    .map((vtep) => ({ ...vtep, vni: desired.get(domains, vtep.domain)?.vni ?? null }));
}

/** The declared security associations, with how much each was used. */
export async function dumpAssociations({ firstShard, rows, desired }: DatapathState): Promise<AssociationEntry[]> {
  const { views } = await readRegions(firstShard.client, rows.indexes, [ASSOCIATION_REGION, HOST_REGION]);
  const entries: AssociationEntry[] = [];
  for (const { index, ...figures } of associationFigures(views[0]!, views[1]!)) {
    const declared = desired.get(associations, rows.indexes.of(ASSOCIATION_INDEXES).nameOf(index) ?? "");
    if (declared === undefined) continue;
    const { key: _, ...rest } = declared;
    entries.push({ ...rest, ...figures });
  }
  return entries;
}

/** The declared sessions between other hosts, with what was relayed for each. */
export async function dumpRelays({ firstShard, rows, desired }: DatapathState): Promise<RelayEntry[]> {
  const { views } = await readRegions(firstShard.client, rows.indexes, [RELAY_REGION]);
  return [...relayFigures(views[0]!)].flatMap(({ index, ...figures }): RelayEntry[] => {
    const declared = desired.get(relays, rows.indexes.of(RELAY_INDEXES).nameOf(index) ?? "");
    return declared === undefined ? [] : [{ ...declared, ...figures }];
  });
}

/** The declared members of VIPs, with what the engine and the kernel count for each. */
export async function dumpBackends({ firstShard, rows, desired, fastPath }: DatapathState): Promise<BackendEntry[]> {
  const { views } = await readRegions(firstShard.client, rows.indexes, [BACKEND_REGION]);
  const entries = views[0]!;
  const declared = [...desired.all(backends)];
  const members = declared.map((backend) => rows.indexes.of(BACKEND_INDEXES).indexOf(backends.key(backend)) ?? 0);
  const byKernel = fastPath.memberCounts(members);
  return declared.flatMap((backend, i): BackendEntry[] => {
    const at = members[i]! * abi.BACKEND_LENGTH;
    if (at === 0 || at >= entries.byteLength) return []; // it was declared in the meantime
    const count = (field: number): bigint => entries.getBigUint64(at + field, true);
    const both = (field: number, counter: number): bigint => count(field) + byKernel[i * KERNEL_COUNTERS + counter]!;
    const isSpare = backend.isSpare === true || entries.getUint8(at + abi.BACKEND_IS_SPARE) !== 0;
    return [
      {
        takesNew: isSpare || backend.weight > 0 || entries.getUint16(at + abi.BACKEND_WEIGHT, true) > 0,
        open: entries.getUint32(at + abi.BACKEND_OPEN, true),
        flows: count(abi.BACKEND_FLOWS),
        toPackets: both(abi.BACKEND_TO_PACKETS, 0),
        toBytes: both(abi.BACKEND_TO_BYTES, 1),
        fromPackets: both(abi.BACKEND_FROM_PACKETS, 2),
        fromBytes: both(abi.BACKEND_FROM_BYTES, 3),
        ...backend,
      },
    ];
  });
}

type CountedAssociation = AssociationFigures & Pick<AssociationEntry, "longestIpv6Bytes"> & { readonly index: number };

/** Reads what the engine counts for each association, from ASSOCIATION_REGION and HOST_REGION. */
export function* associationFigures(sad: DataView, hosts: DataView): Generator<CountedAssociation> {
  for (const [at, index] of entriesOf(sad, abi.SA_LENGTH)) {
    if (sad.getUint32(at + abi.SA_USED, true) === 0) continue;
    const word = (field: number): bigint => sad.getBigUint64(at + field, true);
    const isOutbound = (sad.getUint32(at + abi.SA_FLAGS, true) & abi.SA_FLAG_OUTBOUND) !== 0;
    const path = isOutbound ? hosts.getUint32(sad.getUint16(at + abi.SA_VTEP, true) * abi.VTEP_LENGTH + abi.VTEP_PATH_MTU, true) : 0;
    yield {
      index,
      pathMtuBytes: path === 0 ? null : path,
      longestIpv6Bytes: sad.getUint16(at + abi.SA_LONGEST_IPV6, true),
      sequence: word(abi.SA_SEQUENCE),
      packets: word(abi.SA_PACKETS),
      bytes: word(abi.SA_BYTES),
      replayed: word(abi.SA_REPLAYED),
      late: word(abi.SA_LATE),
      forged: word(abi.SA_FORGED),
      malformed: word(abi.SA_MALFORMED),
    };
  }
}
