// Turns rows of the history into a reading for the page: a box for each service and peer, in a frame for each Compose project. A row that
// has ever worked is a connection with its totals, and one whose latest attempt failed is also a drop.
import type { Connection__Output } from "../api/generated/weft/v1/Connection.ts";
import type { ConnectionDrop__Output } from "../api/generated/weft/v1/ConnectionDrop.ts";
import type { ConnectionEnd__Output } from "../api/generated/weft/v1/ConnectionEnd.ts";
import type { HistoryRow__Output } from "../api/generated/weft/v1/HistoryRow.ts";
import { peerText, portText, resultText } from "../history/words.ts";
import type { Reading } from "./line.ts";

const FAILURES: Readonly<Record<string, readonly [count: "closed" | "unanswered" | "refused", text: string]>> = {
  closed: ["closed", "nothing listened on this port"],
  unanswered: ["unanswered", "the server didn't answer"],
  refused: ["refused", "an allowlist or a policy didn't allow it"],
};

function endOf(number: number, name: string, isService: boolean): ConnectionEnd__Output {
  const project = isService && name.includes("/") ? name.split("/")[0]! : "";
  const frame = isService ? project || "other containers" : "";
  return {
    ...{ number, kind: isService ? "container" : "outside", id: isService ? name : "", name, address: "", host: "", services: [] },
    ...{ networkId: frame.replace(" ", "/"), networkName: frame, networkDisplayName: "", homeNetworkName: "", homeNetworkDisplayName: "" },
    ...{ project, composeService: "", observed: true },
  };
}

function connectionOf(number: number, client: number, server: number, row: HistoryRow__Output): Connection__Output {
  const [clientBytes, serverBytes] = row.direction === "out" ? [row.sentBytes, row.receivedBytes] : [row.receivedBytes, row.sentBytes];
  const rule = row.result === "audited" ? "an allowlist would refuse it, but isn't enforced" : "";
  return {
    ...{ number: String(number), protocol: row.protocol || portText(row), client, clientPort: 0, server, serverPort: row.port },
    ...{ service: 0, servicePort: 0, publishedPort: 0, clientBytes, clientPackets: "0", serverBytes, serverPackets: "0" },
    ...{ beganAt: row.firstAt, older: false, verdict: "allowed", rule, ended: false, intervalMs: 0, diagnosis: null },
    summed: { connections: row.connections, failures: "0" },
  };
}

function dropOf(number: number, from: number, to: number, row: HistoryRow__Output): ConnectionDrop__Output | undefined {
  const [count, text] = FAILURES[row.result] ?? [];
  if (count === undefined || text === undefined) return undefined;
  return {
    ...{ number, from, to, protocol: row.protocol || portText(row), port: row.port, reason: resultText(row), text, rule: "" },
    ...{ packets: row[count], lastAt: row.lastAt, answers: false, diagnosis: null },
  };
}

/** `rows`: one for each client, server and port. `unseen`: sentences about what the history lacks. */
export function pastReading(at: string, rows: readonly HistoryRow__Output[], unseen: readonly string[]): Reading {
  const ends = new Map<string, ConnectionEnd__Output>();
  const numberOf = (name: string, isService: boolean): number => {
    const key = `${isService} ${name}`;
    if (!ends.has(key)) ends.set(key, endOf(ends.size + 1, name, isService));
    return ends.get(key)!.number;
  };
  const [connections, drops] = [[] as Connection__Output[], [] as ConnectionDrop__Output[]];
  for (const [index, row] of rows.entries()) {
    // Clients are drawn above the services, and servers below, so the same box can't be both.
    const name = row.direction === "in" && row.peerKind === "internet" ? "internet clients" : peerText(row);
    const [own, peer] = [numberOf(row.service, true), numberOf(name, row.peerKind === "service")];
    const [client, server] = row.direction === "out" ? [own, peer] : [peer, own];
    if (row.workedAt !== "" || row.result === "audited") connections.push(connectionOf(index + 1, client, server, row));
    const drop = dropOf(index + 1, client, server, row);
    if (drop !== undefined) drops.push(drop);
  }
  const complete = { goneEnds: [], goneDrops: [], missingHosts: [], unlistedDrops: "0", unlistedConnections: "0", more: false };
  return { at, ends: [...ends.values()], connections, drops, unseen: [...unseen], ...complete };
}
