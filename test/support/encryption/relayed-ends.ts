// Hosts that reach each other only by a relay, with data paths that get their security associations from the test. Each has one sandbox on an
// encrypted network, and knows the others by names, as hosts behind NATs are known.
//
//   end 0 ── 10.9.0.0/24, fd09:1::/64 ── relay ── 10.9.1.0/24, fd09:2::/64 ── end 1 ...
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { WeftDatapath } from "../../../src/datapath/datapath.ts";
import type { AssociationDeclaration, Declaration } from "../../../src/datapath/declarations.ts";
import { KeyMaterial } from "../../../src/datapath/key-material.ts";
import { roamingAddress } from "../../../src/net/roaming-address.ts";
import { ESP_UDP_PORT, VXLAN_PORT } from "../../../wasm/shared/protocol.ts";
import { Namespaces } from "../topologies/ping-hosts.ts";
import { WORKERS } from "../workers.ts";

type Family = 4 | 6;

export interface End {
  /** The family of the addresses between it and the relay. */
  readonly by: Family;
  /** The family of the addresses by which it and others know each other. */
  readonly names: Family;
}

/** An end, or the relay. */
type Who = number | "relay";

const RELAY = { 4: "10.9.0.254", 6: "fd09::254" } as const;
const FAMILIES = [4, 6] as const;
const MTU = 1300;

export class RelayedEnds {
  readonly namespaces: Namespaces;
  readonly datapaths: WeftDatapath[] = [];
  readonly relay = new WeftDatapath();
  readonly #stateDir = mkdtempSync(join(tmpdir(), "weft-t"));
  readonly #ends: readonly End[];

  /** `tag`: at most 3 characters, different for each test file. */
  constructor(tag: string, ends: readonly End[]) {
    this.namespaces = new Namespaces(tag);
    this.#ends = ends;
  }

  /** The address of an end's sandbox. */
  inner(end: number): string {
    return `10.0.0.${end + 1}`;
  }

  /** The relay's address to which an end sends ESP. */
  relayFor(end: number): string {
    return RELAY[this.#ends[end]!.by];
  }

  #address(end: number, family: Family): string {
    return family === 4 ? `10.9.${end}.1` : `fd09:${end + 1}::1`;
  }

  /** The address by which `at` knows the other end. */
  name(at: Who, other: Who): string {
    const { names } = this.#ends[at === "relay" ? (other as number) : at]!;
    return other === "relay" ? RELAY[names] : roamingAddress(other + 1, names);
  }

  /** The SPI for traffic from one end to the other, without a key's index. */
  spi(from: Who, to: Who): number {
    const [one, other] = [from, to].map((who) => (who === "relay" ? 99 : who + 1));
    return 2 ** 31 + one! * 256 + other!;
  }

  async start(relayMbit: number): Promise<void> {
    const { namespaces, relay } = this;
    const ends = [...this.#ends.keys()];
    await namespaces.create("r");
    await namespaces.ip("r", "address", "add", `${RELAY[4]}/32`, "dev", "lo");
    await namespaces.ip("r", "address", "add", `${RELAY[6]}/128`, "dev", "lo", "nodad");
    await this.#open(relay, "r", Object.values(RELAY), relayMbit);
    for (const end of ends) await this.#connect(end);
    const sessions = ends.flatMap((from) => ends.filter((to) => to !== from).map((to) => [from, to] as const));
    await relay.declare("sessions", {
      relays: sessions.map(([from, to]) => ({
        spi: this.spi(from, to),
        sender: this.name("relay", from),
        receiver: this.name("relay", to),
      })),
    });
    // Every end must be able to receive before another end sends to it.
    for (const [from, to] of sessions)
      await this.datapaths[to]!.declare(`from/${from}`, { associations: [this.#association(to, from, to)] });
    for (const [from, to] of sessions)
      await this.datapaths[from]!.declare(`to/${to}`, { associations: [this.#association(from, from, to)] });
  }

  /** Starts an end, with its sandbox and keys for the relay. */
  async #connect(end: number): Promise<void> {
    const { namespaces, relay } = this;
    const [host, sandbox, link] = [`h${end}`, `s${end}`, `u${end}`];
    await namespaces.create(host);
    await namespaces.create(sandbox);
    const [own, gateway] = [1, 2].map((last) => [`10.9.${end}.${last}/24`, `fd09:${end + 1}::${last}/64`]);
    await namespaces.join(host, "r", link, [own!, gateway!]);
    for (const [i, family] of FAMILIES.entries())
      await namespaces.ip(host, "route", "add", RELAY[family], "via", gateway![i]!.split("/")[0]!);
    const datapath = new WeftDatapath();
    this.datapaths.push(datapath);
    await this.#open(
      datapath,
      host,
      FAMILIES.map((family) => this.#address(end, family)),
      0,
    );
    await datapath.declare("network", this.#network(end));
    await namespaces.ip(sandbox, "address", "add", `${this.inner(end)}/24`, "dev", "eth0");
    await namespaces.ip(sandbox, "link", "set", "eth0", "up");
    const both = (at: Who): AssociationDeclaration[] => [this.#association(at, end, "relay"), this.#association(at, "relay", end)];
    await relay.declare(`end/${end}`, { associations: both("relay") });
    await datapath.declare("relay", { associations: both(end) });
  }

  #open(datapath: WeftDatapath, namespace: string, underlayAddresses: readonly string[], relayMbit: number): Promise<void> {
    const underlayNamespacePath = this.namespaces.path(namespace);
    const stateDir = this.#stateDir;
    return datapath.start({ stateDir, auditIntervalS: 0, underlayAddresses, underlayNamespacePath, workers: WORKERS, relayMbit });
  }

  /** The association for traffic from `from` to `to`, as declared on `at`. */
  #association(at: Who, from: Who, to: Who): AssociationDeclaration {
    const isOutbound = at === from;
    const spi = this.spi(from, to);
    return {
      id: `${isOutbound ? "out" : "in"}/${spi}`,
      direction: isOutbound ? "out" : "in",
      peer: this.name(at, isOutbound ? to : from),
      vxlanPort: VXLAN_PORT,
      spi,
      algorithm: "aes-256-gcm",
      icvBytes: 16,
      esn: true,
      udpPort: ESP_UDP_PORT,
      // Traffic between ends goes to the relay.
      ...(isOutbound && { remote: at === "relay" ? this.#address(to as number, this.#ends[to as number]!.by) : this.relayFor(at) }),
      innerChecksum: false,
      marksChecksums: true,
      packetLimit: 2 ** 40,
      byteLimit: 2 ** 50,
      firstSequence: 0,
      notify: false,
      current: isOutbound,
      key: new KeyMaterial(new Uint8Array(36).fill(spi & 255).fill(spi >> 8, 18)),
    };
  }

  #network(end: number): Declaration {
    const domain = {
      id: "n1",
      vni: 4097,
      mtuBytes: MTU,
      learning: true,
      proxyNeighbors: false,
      clampMss: true,
      fdbLimit: 100,
      fdbAgeS: 300,
    };
    const place = { namespacePath: this.namespaces.path(`s${end}`), interfaceName: "eth0" };
    const mac = `02:42:0a:00:00:0${end + 1}`;
    const others = [...this.#ends.keys()].filter((other) => other !== end);
    return {
      domains: [{ ...domain, encrypted: true }],
      ports: [{ kind: "tap", id: `e${end}`, domain: "n1", ...place, mac, mtuBytes: MTU, isolated: false }],
      vteps: others.map((other) => ({ domain: "n1", address: this.name(end, other), port: VXLAN_PORT })),
    };
  }

  async stop(): Promise<void> {
    for (const datapath of [...this.datapaths, this.relay]) await datapath.stop({ keepInterfaces: false });
    await this.namespaces.removeAll();
    rmSync(this.#stateDir, { recursive: true });
  }
}
