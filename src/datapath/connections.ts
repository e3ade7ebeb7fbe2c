// Connections of sandboxes with limits, as the engine remembers them (wasm/state/connection.ts), and connections that it has to take over:
// a sandbox may already have some when it gets its first limits.
import {
  CONNECTION_BEGUN,
  CONNECTION_LOCAL,
  CONNECTION_OWNER,
  CONNECTION_PORTS,
  CONNECTION_PROTOCOL,
  CONNECTION_RECORD_LENGTH,
  CONNECTION_REMOTE,
} from "../../wasm/shared/abi.ts";
import { addressBytes, addressText, readAddress } from "./address-codec.ts";
import type { LimitedConnection } from "./datapath-api.ts";
import type { DatapathState } from "./datapath-state.ts";
import { limits, ownerOf } from "./tables/allowlists.ts";

const OWNER_BYTES = 8;

/** Only the first worker has such sandboxes. There may be many connections to few addresses, and others wait for this thread. */
export async function dumpRemotes({ firstShard, desired }: DatapathState): Promise<ReadonlyMap<string, ReadonlySet<string>>> {
  const seen = new Set<string>();
  let cursor = 0;
  do {
    const reply = await firstShard.client.request({ kind: "connections", cursor });
    const records = Buffer.from(reply.records.buffer, reply.records.byteOffset, reply.records.byteLength);
    for (let at = 0; at < records.length; at += CONNECTION_RECORD_LENGTH) {
      seen.add(records.toString("latin1", at + CONNECTION_REMOTE, at + CONNECTION_OWNER + OWNER_BYTES));
    }
    cursor = reply.cursor;
  } while (cursor !== 0);
  const ports = new Map([...desired.all(limits)].map(({ port }) => [ownerText(ownerOf(port)), port]));
  const remotes = new Map<string, Set<string>>();
  for (const one of seen) {
    const bytes = Buffer.from(one, "latin1");
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    const at = CONNECTION_OWNER - CONNECTION_REMOTE;
    const port = ports.get(ownerText([view.getUint32(at + 4, true), view.getUint32(at, true)]));
    if (port === undefined) continue;
    remotes.getOrInsert(port, new Set()).add(addressText(readAddress(view, 0)));
  }
  return remotes;
}

const ownerText = ([high, low]: readonly [number, number]): string => `${high} ${low}`;

export async function adoptConnections({ firstShard }: DatapathState, connections: readonly LimitedConnection[]): Promise<void> {
  const records = new Uint8Array(connections.length * CONNECTION_RECORD_LENGTH);
  const view = new DataView(records.buffer);
  for (const [index, one] of connections.entries()) {
    const at = index * CONNECTION_RECORD_LENGTH;
    records.set(addressBytes(one.local), at + CONNECTION_LOCAL);
    records.set(addressBytes(one.remote), at + CONNECTION_REMOTE);
    const [high, low] = ownerOf(one.port);
    view.setUint32(at + CONNECTION_OWNER, low, true);
    view.setUint32(at + CONNECTION_OWNER + 4, high, true);
    view.setUint16(at + CONNECTION_PORTS, one.localPort);
    view.setUint16(at + CONNECTION_PORTS + 2, one.remotePort);
    view.setUint8(at + CONNECTION_PROTOCOL, one.protocol);
    view.setUint8(at + CONNECTION_BEGUN, one.isCallers ? 1 : 0);
  }
  await firstShard.client.request({ kind: "adopt", records }, [records.buffer]);
}
