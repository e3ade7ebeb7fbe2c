// Leads the clients of published ports to their sandboxes and services. The gateway connects with the client's own address, so allowlists
// and servers see the real client. As on Linux, clients on loopback get the gateway's address.
//
// Some other clients can't keep theirs either: IPv6 clients of a sandbox without IPv6, and those whose address is link-local or in a
// network of this host. They would pass for the host's programs, so they are refused wherever an allowlist may have to judge them.
import { once } from "node:events";
import type { Socket } from "node:net";
import { orNull } from "../../base/errors.ts";
import { admits, gatesAt } from "../../nat/gates.ts";
import type { Gate, NatPlan, Sender } from "../../nat/types.ts";
import { type Address, addressRange, formatAddress, tryParseAddress } from "../../net/address.ts";
import { isIpv6 } from "../../net/text.ts";
import type { Place } from "../../tcp/errors.ts";
import type { TcpSocket } from "../../tcp/types.ts";
import type { Flow, Flows } from "../relay/flows.ts";
import { listedAddresses } from "../relay/own-addresses.ts";
import type { Senders } from "../relay/senders.ts";
import { reset, splice } from "../relay/splice.ts";
import { placesOf, placeText } from "./listeners.ts";

/** An allowlist drops the SYN of a client that it refuses. */
const CONNECT_MS = 10_000;

/** Where one port leads. */
interface Target extends Place {
  readonly interfaceName: string;
  /** All addresses of the sandbox. Its connections go on while it has theirs. */
  readonly addresses: readonly string[];
  /** Whether an allowlist may identify clients by address. On the cluster's ports, that of any host's member may. */
  readonly judges: boolean;
  readonly gates: readonly Gate[];
}

export class Clients {
  readonly #flows: Flows;
  readonly #gateways: () => readonly Senders[];
  /** By `placeText` of the host's port. */
  #targets = new Map<string, Target>();

  constructor(flows: Flows, gateways: () => readonly Senders[]) {
    this.#flows = flows;
    this.#gateways = gateways;
  }

  /** Returns the host's ports that lead somewhere. */
  follow({ publications, relays, networks, judging = [], gates = [] }: NatPlan): Place[] {
    this.#targets = new Map();
    return [...publications, ...relays].flatMap((one) => {
      const { protocol, target: address, targetPort, addresses = [] } = one;
      const interfaceName = "interfaceName" in one ? one.interfaceName : addresses.find((own) => own.address === address)?.interfaceName;
      if (protocol !== "tcp" || interfaceName === undefined) return [];
      const judges = judging.includes(address) || networks.some((network) => network.interfaceName === interfaceName && network.spansHosts);
      const common = { address, interfaceName, judges, addresses: [address, ...addresses.map((own) => own.address)] };
      const places = placesOf(one);
      for (const [n, place] of places.entries()) {
        const own = gatesAt(gates, { ...one, hostPort: place.port });
        this.#targets.set(placeText(place), { ...common, port: targetPort + n, gates: own });
      }
      return places;
    });
  }

  /** Takes a connection that has arrived at this port of the host. */
  async accept(client: Socket, place: Place): Promise<void> {
    client.on("error", () => {}); // "close" follows
    const address = tryParseAddress(client.remoteAddress?.replace(/%.*/, "") ?? "");
    for (const key of address === null ? [] : this.#choices(address, place)) {
      const inside = client.destroyed ? null : await this.#connect(client, formatAddress(address!), key);
      if (inside !== null) return splice(client, inside);
    }
    reset(client);
  }

  /**
   * Many servers only listen on IPv4. A client of "localhost" would try that after a refusal, but the host has already accepted its
   * connection. So the host tries for it.
   */
  #choices(client: Address, place: Place): string[] {
    const keys = [place, { ...place, address: "0.0.0.0" }].map(placeText);
    const [asked, other] = keys.map((key) => this.#targets.get(key));
    const isAlike = asked && other && asked.port === other.port && this.#sandboxAt(asked)?.id === this.#sandboxAt(other)?.id;
    return place.address === "::" && addressRange(client) === "loopback" && isAlike ? keys : keys.slice(0, 1);
  }

  #sendersAt({ interfaceName }: Target): Senders | undefined {
    return this.#gateways().find(({ gateway }) => gateway.name === interfaceName);
  }

  /** Undefined: it is a service. */
  #sandboxAt(target: Target): Sender | undefined {
    return this.#sendersAt(target)?.at(target.address);
  }

  /** Returns null if the client is refused. */
  async #connect(client: Socket, address: string, key: string): Promise<TcpSocket | null> {
    const target = this.#targets.get(key);
    const senders = target && this.#sendersAt(target);
    if (target === undefined || senders === undefined || !passes(address, target)) return null;
    const keepsAddress = this.#canKeep(address, target);
    const isDisguised = !keepsAddress && !isOfHost(address);
    const source = keepsAddress ? address : senders.gateway.sockets.sourceFor(target.address);
    if (source === undefined || (isDisguised && target.judges)) return null;
    const lasts = (): boolean => {
      const now = this.#targets.get(key);
      return now?.port === target.port && now.addresses.includes(target.address) && !(isDisguised && now.judges) && passes(address, now);
    };
    const flow: Flow = { address: target.address, lasts, end: () => reset(client) };
    const name = this.#sandboxAt(target)?.name;
    const owner = { id: target.address, name: name === undefined ? `the clients of ${key}` : `the clients of sandbox ${name}` };
    if (!this.#flows.add(owner, flow)) return null;
    const gone = new AbortController();
    const closed = (): void => {
      this.#flows.remove(flow);
      gone.abort();
    };
    client.once("close", closed);
    const inside = senders.gateway.sockets.connect(source, target, { allowHalfOpen: true, timeoutMs: CONNECT_MS }).on("error", () => {});
    try {
      await once(inside, "connect", { signal: gone.signal });
      return inside;
    } catch {
      inside.destroy();
      client.off("close", closed);
      this.#flows.remove(flow);
      return null;
    }
  }

  /** Reports whether the sandbox's answers to this address would come back through the gateway. */
  #canKeep(text: string, target: Target): boolean {
    const address = tryParseAddress(text)!;
    if (isIpv6(text) !== isIpv6(target.address) || ["loopback", "linkLocal"].includes(addressRange(address))) return false;
    return !this.#gateways().some(({ gateway }) => gateway.isOnLink(address));
  }
}

/** Reports whether the restrictions of the port's domains admit the client. */
const passes = (client: string, { gates }: Target): boolean => gates.every((gate) => admits(gate.admitted, client)) || isOfHost(client);

/** Reports whether the client is known to be a program of this machine. A neighbour may have the same link-local address on another NIC. */
function isOfHost(text: string): boolean {
  const range = addressRange(tryParseAddress(text)!);
  return range === "loopback" || (range !== "linkLocal" && orNull(listedAddresses)?.has(text) === true);
}
