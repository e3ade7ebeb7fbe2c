// Which connections a fault with `reset` ends. A cut only affects packets, so a client that waits for an answer would never notice it. The
// engine can't reset such a connection, because it doesn't know its sequence numbers. A program can, and its reset passes the cut.
//
// The engine refuses new connections, but it only tells the sender of a packet that it cuts. If that is the server's answer to a SYN, the
// client learns nothing. So programs refuse those handshakes themselves, as clients and as servers, since the peer may be no program.
import { invalidArgument } from "../base/errors.ts";
import { type Addresses, holderOf } from "./addresses.ts";
import { cuts, whatIsCut } from "./cuts.ts";
import { type Ends, namesOf, type PlacedStation, selected, talksTo, withOutside } from "./hits.ts";
import type { FaultRequest } from "./request.ts";

/** A TCP connection, as a program of this host sees it. */
export interface OpenConnection {
  readonly localAddress: string;
  readonly localPort: number;
  readonly remoteAddress: string;
  readonly remotePort: number;
}

/** A TCP connection that is about to begin. */
export interface Handshake extends OpenConnection {
  /** Whether the program is the client, and not the server. */
  readonly isClient: boolean;
}

export type IsMeant = (connection: OpenConnection) => boolean;

/** Resets the connections of this host's programs that are meant. `fault`: its id. */
export type Resetter = (isMeant: IsMeant, fault: string) => void;

/** Throws unless a program on one side can talk to the other side. */
export function checkHasProgram(ends: Ends, inside: readonly PlacedStation[]): void {
  const all = withOutside(ends, inside);
  const senders = selected(ends.from, all);
  const receivers = selected(ends.to, all);
  const talking = [...senders.filter(talksTo(receivers)), ...receivers.filter(talksTo(senders))];
  if (talking.some(({ isProgram }) => isProgram)) return;
  throw invalidArgument(
    `only the connections of programs on embedded hosts can be reset, and there is none among ${namesOf(talking).join(", ")}: use a cut with reject`,
  );
}

/** Returns the addresses of the members if this is a service's address, and otherwise the address itself. */
function addressesBehind(address: string, network: string, addresses: Addresses): string[] {
  const holder = holderOf(address, addresses);
  if (holder?.kind !== "service") return [address];
  const members = addresses.holders.filter((one) => one.kind !== "service" && one.services.includes(holder.name));
  return members.flatMap((one) => (one.network?.id === network ? one.address : []));
}

function networkOf(localAddress: string, stations: readonly PlacedStation[]): string | undefined {
  return stations.find(({ endpoint, station }) => endpoint !== null && station.addresses.includes(localAddress))?.network;
}

/** Returns a function that reports whether the fault resets a connection. */
export function resetBy(fault: FaultRequest, stations: readonly PlacedStation[], addresses: Addresses): IsMeant {
  return ({ localAddress, localPort, remoteAddress, remotePort }) => {
    const network = networkOf(localAddress, stations);
    if (network === undefined) return false;
    const isCut = (client: string, server: string, port: number): boolean =>
      cuts(fault, { network, client, server, protocol: "tcp", port }, stations);
    // A service's client doesn't know which member it has. If the fault only selects some, their ends reset the connections.
    const peers = addressesBehind(remoteAddress, network, addresses);
    return peers.length > 0 && peers.every((peer) => isCut(localAddress, peer, remotePort) || isCut(peer, localAddress, localPort));
  };
}

/** Reports whether the fault lets the client's SYN pass, but not the answer. */
export function cutsAnswer(fault: FaultRequest, handshake: Handshake, stations: readonly PlacedStation[], addresses: Addresses): boolean {
  const { localAddress, localPort, remoteAddress, remotePort, isClient } = handshake;
  const network = networkOf(localAddress, stations);
  if (network === undefined) return false;
  const isUnanswered = (client: string, server: string, port: number): boolean =>
    whatIsCut(fault, { network, client, server, protocol: "tcp", port }, stations) === "answers";
  if (!isClient) return isUnanswered(remoteAddress, localAddress, localPort);
  const servers = addressesBehind(remoteAddress, network, addresses);
  return servers.length > 0 && servers.every((server) => isUnanswered(localAddress, server, remotePort));
}
