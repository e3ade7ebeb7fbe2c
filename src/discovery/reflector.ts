// Lets programs on a network with `weft.discover` and devices on the host's LAN find each other. Both use groups that no router passes on.
//
//   network ─> LAN   questions and searches of all sandboxes; announcements of advertised ones, with the host's address and published ports
//   LAN ─> network   announcements; questions and searches only if a sandbox is advertised
//
// A search is repeated from a socket of its own, which passes the answers back for some seconds. Nothing passes between two networks, and
// nothing that this host has sent, so there are no loops.
import type { RemoteInfo, Socket } from "node:dgram";
import { systemClock } from "../base/clock.ts";
import type { DiscoveringNetwork, DiscoveringSandbox } from "../controller/views/discovery.ts";
import { type Address, addressRange, type Family, formatAddress, sameAddress, tryParseAddress } from "../net/address.ts";
import { containsAddress } from "../net/prefix.ts";
import { ANYWHERE } from "../net/text.ts";
import type { Native } from "../ports/native.ts";
import { MDNS } from "./mdns.ts";
import type { Protocol, Translation } from "./protocol.ts";
import { addressesOf, groupOn, openSocket, type Side } from "./sides.ts";
import { SSDP } from "./ssdp.ts";

/** What one sandbox, or one device of the LAN, may have passed on in a second. */
const PER_SENDER = 50;
/** The same for a whole LAN, whose senders may be forged. */
const PER_LAN = 500;
/** A sandbox's answers to searches in a second. One search for everything gets an answer for each of a device's services. */
const ANSWERS_PER_SANDBOX = 200;
/** mDNS's responders answer within half a second. */
const HOLD_MS = 1000;
/** UPnP's devices may wait five seconds before they answer. */
const SEARCH_MS = 6000;
const SEARCHES_PER_SENDER = 16;
const SEARCHES_PER_SIDE = 128;
const ANSWERS_MAX = 500;

/** One protocol and family on one interface. */
interface Ear {
  readonly side: Side;
  readonly protocol: Protocol;
  readonly family: Family;
  readonly socket: Socket;
}

interface Search {
  readonly side: string;
  readonly sender: string;
  socket?: Socket;
}

const keyOf = ({ name, index, addresses }: Side, protocol: Protocol, family: Family): string =>
  `${name} ${index} ${addresses.join()} ${protocol.name} ${family}`;

export class Reflector {
  readonly #native: Pick<Native, "openDiscovery">;
  /** Of advertised sandboxes, by their MACs. */
  readonly #instances = new Map<string, Translation["instances"]>();
  readonly #ears = new Map<string, Ear>();
  readonly #searches = new Set<Search>();
  readonly #counts = new Map<string, number>();
  #countedMs = 0;
  #sides: readonly Side[] = [];
  #networks: readonly DiscoveringNetwork[] = [];

  constructor(native: Pick<Native, "openDiscovery">) {
    this.#native = native;
  }

  /** Opens and closes sockets. Returns what doesn't work, in sentences. Calls must not overlap. */
  async follow(networks: readonly DiscoveringNetwork[], sides: readonly Side[]): Promise<string[]> {
    [this.#networks, this.#sides] = [networks, sides];
    const advertised = new Set(networks.flatMap(({ sandboxes }) => sandboxes.filter(isAdvertised).map(({ mac }) => mac)));
    for (const mac of this.#instances.keys()) if (!advertised.has(mac)) this.#instances.delete(mac);
    const warnings = networks.flatMap((network) => {
      const remedy = "connect the host to one, or name another interface in weft.discover";
      return this.#lansOf(network).length > 0 ? [] : `network ${network.name} finds nothing, because the host is on no LAN: ${remedy}`;
    });
    const wanted = new Map<string, Omit<Ear, "socket">>();
    for (const network of networks) {
      const gateway = sides.find(({ name }) => name === network.interfaceName);
      for (const side of gateway === undefined ? [] : [gateway, ...this.#lansOf(network)]) {
        for (const family of [4, 6] as const) {
          // The gateway has a link-local IPv6 address even if the network has no IPv6.
          const isUsed = addressesOf(gateway!, family).some(({ address }) => addressRange(address) !== "linkLocal");
          if (!isUsed || addressesOf(side, family).length === 0) continue;
          for (const protocol of [MDNS, SSDP]) wanted.set(keyOf(side, protocol, family), { side, protocol, family });
        }
      }
    }
    for (const [key, { socket }] of this.#ears) if (!wanted.has(key) && this.#ears.delete(key)) socket.close();
    for (const [key, { side, protocol, family }] of wanted) {
      if (this.#ears.has(key)) continue;
      try {
        const socket = await openSocket(this.#native, side, protocol, family, true, (datagram, from) => this.#heard(key, datagram, from));
        this.#ears.set(key, { side, protocol, family, socket });
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException;
        const reason =
          code === "EADDRINUSE" ? `a program doesn't share the port: \`ss -lnup sport = :${protocol.port}\` shows it` : message;
        warnings.push(`${protocol.name} over IPv${family} doesn't pass ${side.name}, because ${reason}`);
      }
    }
    return warnings;
  }

  close(): void {
    for (const { socket } of [...this.#ears.values(), ...this.#searches]) socket?.close();
    this.#ears.clear();
    this.#searches.clear();
  }

  #lansOf({ lans }: DiscoveringNetwork): Side[] {
    const isGateway = ({ name }: Side): boolean => this.#networks.some(({ interfaceName }) => interfaceName === name);
    return this.#sides.filter((side) => (lans.includes(side.name) || (lans.includes("lan") && side.isDefault)) && !isGateway(side));
  }

  #earOn(name: string, { protocol, family }: Ear): Ear | undefined {
    const side = this.#sides.find((one) => one.name === name);
    return side && this.#ears.get(keyOf(side, protocol, family));
  }

  #heard(key: string, datagram: Buffer, from: RemoteInfo): void {
    const ear = this.#ears.get(key);
    const kind = ear?.protocol.kindOf(datagram, from.port) ?? null;
    const sender = ear === undefined ? null : this.#neighbor(ear.side, from);
    if (ear === undefined || kind === null || sender === null) return;
    const network = this.#networks.find(({ interfaceName }) => interfaceName === ear.side.name);
    const sandbox = network?.sandboxes.find((one) => owns(one, sender));
    if (network !== undefined && sandbox === undefined) return;
    if (!this.#allows(sandbox?.mac ?? from.address, PER_SENDER) || (network === undefined && !this.#allows(ear.side.name, PER_LAN))) return;
    const behind = this.#networks.filter(
      (one) =>
        this.#lansOf(one).some(({ name }) => name === ear.side.name) && (kind === "announcement" || one.sandboxes.some(isAdvertised)),
    );
    const names = network === undefined ? behind.map(({ interfaceName }) => interfaceName) : this.#lansOf(network).map(({ name }) => name);
    const question = kind === "announcement" || names.length === 0 ? null : safely(() => ear.protocol.question(datagram));
    for (const other of names.flatMap((name) => this.#earOn(name, ear) ?? [])) {
      const send = (passed: Buffer): void => this.#sendToGroup(other, passed);
      if (kind === "announcement") this.#announce(datagram, from, ear, other, send, "heard");
      else if (question !== null && kind === "search") this.#search(question, from, ear, other).catch(() => {});
      else if (question !== null) send(question);
    }
  }

  /** The ear may have been closed or replaced in the meantime. */
  #sendToGroup(ear: Ear, datagram: Buffer): void {
    const { side, protocol, family } = ear;
    this.#earOn(side.name, ear)?.socket.send(datagram, protocol.port, groupOn(side, protocol, family));
  }

  /** Sends an announcement, or an answer to a search, from one side as the other gets it. */
  #announce(
    datagram: Buffer,
    from: RemoteInfo,
    ear: Ear,
    to: Ear,
    send: (passed: Buffer) => void,
    kind: "heard" | "answer" | "held",
  ): void {
    const sender = this.#neighbor(ear.side, from);
    if (sender === null) return;
    const network = this.#networks.find(({ interfaceName }) => interfaceName === ear.side.name);
    // The network of a held announcement may be gone.
    if (network === undefined && kind !== "held") send(datagram);
    const sandbox = network?.sandboxes.find((one) => isAdvertised(one) && owns(one, sender));
    if (sandbox === undefined || (kind === "answer" && !this.#allows(`answers of ${sandbox.mac}`, ANSWERS_PER_SANDBOX))) return;
    const instances: Translation["instances"] = this.#instances.get(sandbox.mac) ?? new Map();
    this.#instances.set(sandbox.mac, instances);
    const hold: Translation["hold"] = (held, question) => {
      this.#sendToGroup(ear, question);
      setTimeout(() => this.#announce(held, from, ear, to, send, "held"), HOLD_MS).unref();
    };
    const translation = { ...translationOf(sandbox, to.side), instances, hold };
    const passed = safely(() => ear.protocol.advertised(datagram, translation, kind === "held"));
    if (passed !== null) send(passed);
  }

  async #search(question: Buffer, asker: RemoteInfo, ear: Ear, other: Ear): Promise<void> {
    const search: Search = { side: ear.side.name, sender: asker.address };
    const open = [...this.#searches].filter(({ side }) => side === search.side);
    if (open.length >= SEARCHES_PER_SIDE || open.filter(({ sender }) => sender === search.sender).length >= SEARCHES_PER_SENDER) return;
    this.#searches.add(search);
    setTimeout(() => this.#searches.delete(search) && search.socket?.close(), SEARCH_MS).unref();
    let answers = 0;
    const socket = await openSocket(this.#native, other.side, other.protocol, other.family, false, (datagram, from) => {
      const isAnswer = other.protocol.kindOf(datagram, from.port) === "announcement" && answers++ < ANSWERS_MAX;
      const send = (passed: Buffer): void => this.#earOn(ear.side.name, ear)?.socket.send(passed, asker.port, asker.address);
      if (isAnswer) this.#announce(datagram, from, other, ear, send, "answer");
    });
    if (!this.#searches.has(search)) return void socket.close();
    search.socket = socket;
    socket.send(question, other.protocol.port, groupOn(other.side, other.protocol, other.family));
  }

  /** The sender's address if it is on the interface's link, and isn't this host. */
  #neighbor(side: Side, { address: text, port }: RemoteInfo): Address | null {
    const [bare = "", zone] = text.split("%");
    const address = tryParseAddress(bare);
    if (address === null || port === 0) return null;
    const own = addressesOf(side, address.family);
    const isOnLink = zone === undefined ? own.some(({ prefix }) => containsAddress(prefix, address)) : zone === side.name;
    return isOnLink && !own.some((one) => sameAddress(one.address, address)) ? address : null;
  }

  #allows(sender: string, most: number): boolean {
    const nowMs = systemClock.monotonicMs();
    if (nowMs - this.#countedMs >= 1000) {
      this.#countedMs = nowMs;
      this.#counts.clear();
    }
    const count = (this.#counts.get(sender) ?? 0) + 1;
    this.#counts.set(sender, count);
    return count <= most;
  }
}

/** No datagram may end the daemon. */
function safely(work: () => Buffer | null): Buffer | null {
  try {
    return work();
  } catch {
    return null;
  }
}

const isAdvertised = ({ advertised }: DiscoveringSandbox): boolean => advertised !== null;

/** Its link-local address follows from its MAC (RFC 4291 appendix A). */
function owns({ addresses, mac }: DiscoveringSandbox, address: Address): boolean {
  const number = BigInt(`0x${mac.replaceAll(":", "")}`) ^ 0x020000000000n;
  const linkLocal = (0xfe80n << 112n) | ((number >> 24n) << 40n) | (0xfffen << 24n) | (number & 0xffffffn);
  return addresses.includes(formatAddress(address)) || (address.family === 6 && address.value === linkLocal);
}

function translationOf(sandbox: DiscoveringSandbox, lan: Side): Omit<Translation, "instances" | "hold"> {
  const ofHost = (family: Family): string[] =>
    addressesOf(lan, family).flatMap(({ address }) => (addressRange(address) === "linkLocal" ? [] : formatAddress(address)));
  const reachable = [null, ...ANYWHERE, ...ofHost(4), ...ofHost(6)];
  return {
    owns: (text) => [tryParseAddress(text)].some((address) => address !== null && owns(sandbox, address)),
    address: (family) => ofHost(family)[0],
    port(wanted, number) {
      const found = sandbox.advertised!.find(
        ({ protocol, port, count, hostAddress, hostPort }) =>
          protocol === wanted && hostPort !== 0 && number >= port && number < port + count && reachable.includes(hostAddress),
      );
      return found && found.hostPort + number - found.port;
    },
  };
}
