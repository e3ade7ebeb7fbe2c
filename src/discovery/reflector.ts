// Lets programs on a network with `weft.discover` and devices on the host's LAN find each other. Both use groups that no router passes on.
//
//   network ─> LAN       questions and searches of all sandboxes; announcements of advertised ones, with the host's address and ports
//   LAN ─> network       announcements; questions and searches only if a sandbox is advertised
//   network ─> network   what would go to a LAN that both have, and from there to the other network
//
// A search is repeated from a socket of its own, which passes the answers back for some seconds. Announcements and answers enter a network
// with their sender's address on the LAN, because clients connect to it. Nothing that this host has sent passes, so there are no loops.
import type { RemoteInfo, Socket } from "node:dgram";
import { systemClock } from "../base/clock.ts";
import type { DiscoveringNetwork, DiscoveringSandbox } from "../controller/views/discovery.ts";
import { command, type Diagnostic, diagnostic, remedy, say } from "../diagnostics/diagnostic.ts";
import { type Address, addressRange, type Family, formatAddress, sameAddress, tryParseAddress } from "../net/address.ts";
import { containsAddress } from "../net/prefix.ts";
import { ANYWHERE } from "../net/text.ts";
import type { Native } from "../ports/native.ts";
import { MDNS } from "./mdns.ts";
import type { Protocol, Translation } from "./protocol.ts";
import { addressesOf, groupOn, type OpenSocket, openSocket, type Side } from "./sides.ts";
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
const SEARCHES_PER_PASSAGE = 128;
const ANSWERS_MAX = 500;

/** One protocol and family on one interface. */
interface Ear extends OpenSocket {
  readonly side: Side;
  readonly protocol: Protocol;
  readonly family: Family;
}

/** A way from one side to another. */
interface Passage {
  readonly from: Ear;
  readonly to: Ear;
  /** The LAN whose view of advertised sandboxes applies. */
  readonly lan: Side;
}

type Sockets = Pick<Native, "openDiscovery" | "sendDiscovery">;

interface Search {
  readonly sides: string;
  readonly sender: string;
  socket?: Socket;
}

const keyOf = ({ name, index, addresses }: Side, protocol: Protocol, family: Family): string =>
  `${name} ${index} ${addresses.join()} ${protocol.name} ${family}`;

function withoutLan({ name }: DiscoveringNetwork): Diagnostic {
  const failed = diagnostic("discovery-failed", name);
  return failed`network ${name} can't discover devices, because the host isn't on a LAN: ${remedy`connect the host to one, or name another interface in weft.discover`}`;
}

export class Reflector {
  readonly #native: Sockets;
  /** Of advertised sandboxes, by their MACs. */
  readonly #instances = new Map<string, Translation["instances"]>();
  readonly #ears = new Map<string, Ear>();
  readonly #searches = new Set<Search>();
  readonly #counts = new Map<string, number>();
  #countedMs = 0;
  #sides: readonly Side[] = [];
  #networks: readonly DiscoveringNetwork[] = [];

  constructor(native: Sockets) {
    this.#native = native;
  }

  /** Opens and closes sockets. Returns what doesn't work. Calls must not overlap. */
  async follow(networks: readonly DiscoveringNetwork[], sides: readonly Side[]): Promise<Diagnostic[]> {
    [this.#networks, this.#sides] = [networks, sides];
    const advertised = new Set(networks.flatMap(({ sandboxes }) => sandboxes.filter(isAdvertised).map(({ mac }) => mac)));
    for (const mac of this.#instances.keys()) if (!advertised.has(mac)) this.#instances.delete(mac);
    const warnings = networks.flatMap((network) => (this.#lansOf(network).length > 0 ? [] : withoutLan(network)));
    const wanted = new Map<string, Omit<Ear, keyof OpenSocket> & { readonly network: string }>();
    for (const network of networks) {
      const gateway = sides.find(({ name }) => name === network.interfaceName);
      for (const side of gateway === undefined ? [] : [gateway, ...this.#lansOf(network)]) {
        for (const family of [4, 6] as const) {
          // The gateway has a link-local IPv6 address even if the network has no IPv6.
          const isUsed = addressesOf(gateway!, family).some(({ address }) => addressRange(address) !== "linkLocal");
          if (!isUsed || addressesOf(side, family).length === 0) continue;
          for (const protocol of [MDNS, SSDP]) wanted.set(keyOf(side, protocol, family), { side, protocol, family, network: network.name });
        }
      }
    }
    for (const [key, { socket }] of this.#ears) if (!wanted.has(key) && this.#ears.delete(key)) socket.close();
    for (const [key, { side, protocol, family, network }] of wanted) {
      if (this.#ears.has(key)) continue;
      try {
        const opened = await openSocket(this.#native, side, protocol, family, true, (datagram, from) => this.#heard(key, datagram, from));
        this.#ears.set(key, { side, protocol, family, ...opened });
      } catch (error) {
        const taken = say`a program doesn't share the port: ${remedy`${command(`ss -lnup sport = :${protocol.port}`)} shows it`}`;
        const reason = (error as NodeJS.ErrnoException).code === "EADDRINUSE" ? taken : (error as Error);
        const failed = diagnostic("discovery-failed", network);
        warnings.push(failed`${protocol.name} over IPv${family} doesn't pass ${side.name}, because ${reason}`);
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

  #earOn(name: string, { protocol, family }: Pick<Ear, "protocol" | "family">): Ear | undefined {
    const side = this.#sides.find((one) => one.name === name);
    return side && this.#ears.get(keyOf(side, protocol, family));
  }

  #heard(key: string, datagram: Buffer, from: RemoteInfo): void {
    const ear = this.#ears.get(key);
    const kind = ear?.protocol.kindOf(datagram, from.port) ?? null;
    const sender = ear === undefined ? null : this.#neighbor(ear.side, from);
    if (ear === undefined || kind === null || sender === null) return;
    const network = this.#networkOn(ear.side);
    const sandbox = network?.sandboxes.find((one) => owns(one, sender));
    if (network !== undefined && sandbox === undefined) return;
    if (!this.#allows(sandbox?.mac ?? from.address, PER_SENDER) || (network === undefined && !this.#allows(ear.side.name, PER_LAN))) return;
    const passages = this.#passagesFrom(ear, sandbox, kind !== "announcement");
    const question = kind === "announcement" || passages.length === 0 ? null : safely(() => ear.protocol.question(datagram));
    for (const passage of passages) {
      const { to } = passage;
      if (kind === "announcement") this.#announce(datagram, from, passage, (passed, source) => this.#send(to, passed, source), "heard");
      else if (question !== null && kind === "search") this.#search(question, from, passage).catch(() => {});
      else if (question !== null) this.#send(to, question, null);
    }
  }

  /** Where a message goes. `sandbox`: its sender, unless that is on a LAN. */
  #passagesFrom(from: Ear, sandbox: DiscoveringSandbox | undefined, isAsking: boolean): Passage[] {
    const own = this.#networkOn(from.side);
    const lans = own === undefined ? [from.side] : this.#lansOf(own);
    const passage = (name: string, lan: Side): Passage[] => {
      const to = this.#earOn(name, from);
      return to === undefined ? [] : [{ from, to, lan }];
    };
    const toNetworks = this.#networks.flatMap((network) => {
      const lan = this.#lansOf(network).find((one) => lans.some(({ name }) => name === one.name));
      // A sandbox on both networks would take its own translated announcement for another machine with its name.
      const hasSender = network.sandboxes.some(({ id }) => id === sandbox?.id);
      return lan === undefined || hasSender || (isAsking && !network.sandboxes.some(isAdvertised))
        ? []
        : passage(network.interfaceName, lan);
    });
    return own === undefined ? toNetworks : [...lans.flatMap((lan) => passage(lan.name, lan)), ...toNetworks];
  }

  /** Undefined: the side is a LAN. */
  #networkOn({ name }: Side): DiscoveringNetwork | undefined {
    return this.#networks.find(({ interfaceName }) => interfaceName === name);
  }

  /** Sends to the group, or to `asker`. `source` null: the interface's own address. The ear may have been closed or replaced. */
  #send({ side, ...wanted }: Ear, datagram: Buffer, source: string | null, asker?: RemoteInfo): void {
    const ear = this.#earOn(side.name, wanted);
    if (ear === undefined) return;
    const { protocol, family } = ear;
    const { address, port } = asker ?? { address: groupOn(side, protocol, family), port: protocol.port };
    if (source === null || this.#networkOn(side) === undefined || (asker !== undefined && !protocol.acceptsRemoteAnswers)) {
      ear.socket.send(datagram, port, address);
      return;
    }
    try {
      this.#native.sendDiscovery(ear.fd, datagram, source, address.replace(/%.*/, ""), port);
    } catch {
      // As with other datagrams: both protocols repeat theirs.
    }
  }

  /**
   * Sends an announcement, or an answer to a search, from one side as the other gets it. `send` also gets the address at which the other
   * side reaches the sender.
   */
  #announce(
    datagram: Buffer,
    from: RemoteInfo,
    passage: Passage,
    send: (passed: Buffer, source: string | null) => void,
    kind: "heard" | "answer" | "held",
  ): void {
    const { from: ear, lan } = passage;
    const sender = this.#neighbor(ear.side, from);
    if (sender === null) return;
    const network = this.#networkOn(ear.side);
    // The network of a held announcement may be gone.
    if (network === undefined && kind !== "held") send(datagram, addressRange(sender) === "linkLocal" ? null : formatAddress(sender));
    const sandbox = network?.sandboxes.find((one) => isAdvertised(one) && owns(one, sender));
    if (sandbox === undefined || (kind === "answer" && !this.#allows(`answers of ${sandbox.mac}`, ANSWERS_PER_SANDBOX))) return;
    const instances = this.#instances.getOrInsert(sandbox.mac, new Map());
    const hold: Translation["hold"] = (held, question) => {
      this.#send(ear, question, null);
      setTimeout(() => this.#announce(held, from, passage, send, "held"), HOLD_MS).unref();
    };
    const translation = { ...translationOf(sandbox, lan), instances, hold };
    const passed = safely(() => ear.protocol.advertised(datagram, translation, kind === "held"));
    if (passed !== null) send(passed, translation.address(ear.family) ?? null);
  }

  async #search(question: Buffer, asker: RemoteInfo, { from: ear, to: other, lan }: Passage): Promise<void> {
    const search: Search = { sides: `${ear.side.name} ${other.side.name}`, sender: asker.address };
    const open = [...this.#searches].filter(({ sides }) => sides === search.sides);
    if (open.length >= SEARCHES_PER_PASSAGE || open.filter(({ sender }) => sender === search.sender).length >= SEARCHES_PER_SENDER) return;
    this.#searches.add(search);
    setTimeout(() => this.#searches.delete(search) && search.socket?.close(), SEARCH_MS).unref();
    let answers = 0;
    const { socket } = await openSocket(this.#native, other.side, other.protocol, other.family, false, (datagram, from) => {
      if (other.protocol.kindOf(datagram, from.port) !== "announcement" || answers++ >= ANSWERS_MAX) return;
      this.#announce(datagram, from, { from: other, to: ear, lan }, (passed, source) => this.#send(ear, passed, source, asker), "answer");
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
