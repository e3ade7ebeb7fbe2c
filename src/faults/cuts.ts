// Which fault keeps a client from a server, for the diagnosis of connections. It follows the engine's rule (wasm/tables/fault.ts).
import { isSelected } from "../policy/stations.ts";
import type { Selector } from "../records/policies.ts";
import { nameOf, type PlacedStation, withOutside } from "./hits.ts";
import { ANY_PORTS, type FaultRequest } from "./request.ts";

export interface Connection {
  /** The id of the network whose addresses these are. */
  readonly network: string;
  readonly client: string;
  readonly server: string;
  readonly protocol: string;
  /** 0: any. */
  readonly port: number;
}

/** Reports whether the fault lets no such connection work. */
export function cuts(fault: FaultRequest, connection: Connection, inside: readonly PlacedStation[]): boolean {
  return whatIsCut(fault, connection, inside) !== "nothing";
}

/** "answers": the client's packets reach the server, and only those of the server are lost. */
export function whatIsCut(
  fault: FaultRequest,
  { network, client, server, protocol, port }: Connection,
  inside: readonly PlacedStation[],
): "nothing" | "requests" | "answers" {
  const { from, to, both, ports } = fault;
  if (!fault.cut && fault.loss < 1) return "nothing";
  const isWhole = ports.protocol === "any" && ports.first === ANY_PORTS.first && ports.last === ANY_PORTS.last;
  if (!isWhole && !(port !== 0 && ["any", protocol].includes(ports.protocol) && ports.first <= port && port <= ports.last))
    return "nothing";
  const all = withOutside(fault, inside);
  const [caller, called] = [client, server].map((address) =>
    all.find((one) => one.network === network && one.station.addresses.includes(address)),
  );
  // The way to the outside may lead through another network of the sandbox.
  const stationsOf = (sandbox: PlacedStation | undefined, address: string, other: PlacedStation | undefined): PlacedStation[] =>
    sandbox === undefined
      ? all.filter(({ gateway, outside }) => gateway !== undefined || outside?.address === address)
      : other === undefined
        ? all.filter((one) => nameOf(one) === nameOf(sandbox))
        : [sandbox];
  const [clients, servers] = [stationsOf(caller, client, called), stationsOf(called, server, caller)];
  const has = (selectors: readonly Selector[], { station }: PlacedStation): boolean => selectors.some((one) => isSelected(one, station));
  const goes = (senders: readonly PlacedStation[], receivers: readonly PlacedStation[]): boolean =>
    senders.some((one) => has(from, one) && receivers.some((other) => other !== one && other.network === one.network && has(to, other)));
  if (goes(clients, servers)) return "requests";
  if (!isWhole || !goes(servers, clients)) return "nothing";
  if (both) return "requests";
  // Datagrams may need no answer.
  return protocol === "udp" ? "nothing" : "answers";
}
