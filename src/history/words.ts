// Rows in words, the same in tables, events, notices and on the map. The CLI loads this file, so it imports no code.

/** What the API has of a row. */
export interface Worded {
  readonly service: string;
  readonly direction: string;
  readonly peerKind: string;
  readonly peer: string;
  readonly protocol: string;
  readonly port: number;
  readonly result: string;
  /** Unless it is empty, `peer` is only a guess at the name of this address. */
  readonly sharedAddress?: string | undefined;
  readonly tunnelled?: boolean | undefined;
}

const PEERS: Readonly<Record<string, string>> = { host: "this host", others: "other peers" };
const RESULTS: Readonly<Record<string, string>> = { closed: "port closed", unanswered: "no answer", audited: "would be refused" };

export const peerText = ({ peerKind, peer }: Worded): string => peer || (PEERS[peerKind] ?? peerKind);

export const endsOf = (row: Worded): [client: string, server: string] =>
  row.direction === "out" ? [row.service, peerText(row)] : [peerText(row), row.service];

/** "443/tcp", "icmp", "lookup" for a refused name, or "any" beyond a service's limit. */
export function portText({ peerKind, protocol, port }: Worded): string {
  if (protocol === "") return peerKind === "name" ? "lookup" : "any";
  return port === 0 ? protocol : `${port}/${protocol}`;
}

export const resultText = ({ result }: Worded): string => RESULTS[result] ?? result;

const certainPeer = (row: Worded): string => (row.sharedAddress ? `${row.sharedAddress} (an address with several names)` : peerText(row));

/** "shop/app tried to reach drop.evil.example on 3333/tcp: refused" */
export function noticeText(row: Worded): string {
  const way = row.tunnelled ? " through a tunnel" : "";
  const port = row.protocol === "" ? way : ` ${row.port === 0 ? "with" : "on"} ${portText(row)}${way}`;
  if (row.direction === "in") return `the internet reached ${row.service}${port}`;
  const server = row.peerKind === "internet" ? "more public servers than the history keeps" : certainPeer(row);
  if (row.result === "audited") return `${row.service} called ${server}${port}: its allowlist would refuse that, but isn't enforced`;
  if (row.result === "ok") return `${row.service} reached ${server}${port}`;
  return `${row.service} tried to ${portText(row) === "lookup" ? "look up" : "reach"} ${server}${port}: ${resultText(row)}`;
}
