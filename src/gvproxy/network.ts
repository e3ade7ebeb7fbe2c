// The network that gvproxy's machines expect, built from Weft's parts: a bridge network, a machine for each MAC address, and three rules.
//
//   192.168.127.1      the gateway, with DNS (port 53) and the API for machines (port 80)
//   192.168.127.2      the machine with the MAC address that podman and others assign
//   192.168.127.254    127.0.0.1 of the host
//
// Machines that connect through /connect or standard input are identified by the first frame that they send.
import { symlinkSync, unlinkSync } from "node:fs";
import { connect } from "node:net";
import type { Readable, Writable } from "node:stream";
import type { GvproxySettings } from "../config/gvproxy.ts";
import type { SandboxView } from "../controller/types.ts";
import { chain } from "../nat/table.ts";
import { machineSockets } from "../net/machine-sockets.ts";
import { bareAddress } from "../net/text.ts";
import { type Framing, firstSender, Reframe } from "./frames.ts";
import { failed, type GvproxyHost } from "./host.ts";
import { requireFree } from "./listener.ts";

export const NETWORK = "gvproxy";
/** The name of the first machine. */
const MACHINE = "guest";
const MACHINE_MAC = "5a:94:ef:e4:0c:ee";
const TABLE = "ip weft_gvproxy";

export interface Surroundings {
  /** The address that leads from this namespace to 127.0.0.1 on the host. */
  readonly hostLoopback: string;
  readonly hasIpv6: boolean;
}

export class MachineNetwork {
  readonly #host: GvproxyHost;
  readonly #settings: GvproxySettings;
  readonly #surroundings: Surroundings;
  readonly #links: string[] = [];
  #machines = 0;

  private constructor(host: GvproxyHost, settings: GvproxySettings, surroundings: Surroundings) {
    this.#host = host;
    this.#settings = settings;
    this.#surroundings = surroundings;
  }

  static async create(host: GvproxyHost, settings: GvproxySettings, surroundings: Surroundings): Promise<MachineNetwork> {
    const network = new MachineNetwork(host, settings, surroundings);
    const { subnet, gateway, mtuBytes } = settings;
    await host.controller.networks.create({
      name: NETWORK,
      ipam: [{ subnet, gateway, auxAddresses: { host: settings.host } }],
      enableIpv6: surroundings.hasIpv6,
      options: { "com.docker.network.driver.mtu": String(mtuBytes) },
    });
    await network.#leadToHost();
    const first = await network.#add(MACHINE, MACHINE_MAC, settings.machine);
    await host.names.answerAt(gateway, first.sandbox.id);
    await network.#offerSockets(first);
    return network;
  }

  /** The machines' DHCP leases as gvproxy lists them: MAC addresses by IP address. */
  async leases(): Promise<Record<string, string>> {
    const { network } = this.#host.controller.networks.inspect(NETWORK);
    const gateway = (await this.#host.native.links(null)).find(({ name }) => name === network.driverState.interfaceName);
    const machines = this.#cards().map(({ ipv4, mac }) => [bareAddress(ipv4!), mac!]);
    return Object.fromEntries([[this.#settings.gateway, gateway?.mac ?? ""], ...machines]);
  }

  /** The MAC addresses of machines that have sent something, with a number for each machine. */
  async senders(): Promise<Record<string, number>> {
    const traffic = await this.#host.traffic();
    const sent = this.#cards().map(({ id, mac }, n) => ({ mac: mac!, n, rx: traffic.find(({ port }) => port === id)?.rxPackets ?? 0n }));
    return Object.fromEntries(sent.filter(({ rx }) => rx > 0n).map(({ mac, n }) => [mac, n]));
  }

  /** From gvproxy's point of view: what the machines received, and what they sent. */
  async traffic(): Promise<{ BytesSent: number; BytesReceived: number }> {
    const cards = new Set(this.#cards().map(({ id }) => id));
    const ports = (await this.#host.traffic()).filter(({ port }) => cards.has(port));
    const sum = (key: "txBytes" | "rxBytes"): number => Number(ports.reduce((total, port) => total + port[key], 0n));
    return { BytesSent: sum("txBytes"), BytesReceived: sum("rxBytes") };
  }

  #cards() {
    const all = this.#host.controller.sandboxes.list().flatMap(({ endpoints }) => endpoints);
    return all.filter(({ endpoint, network }) => endpoint.card !== undefined && network.name === NETWORK).map(({ endpoint }) => endpoint);
  }

  /**
   * Connects a machine that sends its frames over a stream, until either side ends. A new MAC address gets its own machine, which keeps its
   * address for the next connection.
   */
  async connect(input: Readable, output: Writable, framing: Framing): Promise<void> {
    const frames = input.pipe(new Reframe(framing, "qemu"));
    for (const event of ["error", "close"]) input.on(event, () => frames.destroy());
    const start = await firstFrames(frames);
    const mac = start && firstSender(start);
    if (mac === null) return void input.destroy();
    const path = await this.#socketOf(mac).catch((error: Error) => {
      this.#host.log.warn({ mac, reason: error.message }, "cannot connect a machine");
      return null;
    });
    if (path === null) return void input.destroy();
    const socket = connect(path);
    const ended = new Promise<void>((done) => {
      for (const one of [frames, socket]) one.on("error", () => socket.destroy()).on("close", () => socket.destroy());
      socket.on("close", done);
    });
    socket.write(start!);
    frames.pipe(socket);
    socket.pipe(new Reframe("qemu", framing)).pipe(output);
    await ended;
    input.destroy();
  }

  async #socketOf(mac: string): Promise<string> {
    const known = this.#cards().find((card) => card.mac === mac);
    const card = known ?? (await this.#add(`${MACHINE}-${++this.#machines}`, mac)).endpoints[0]!.endpoint;
    return machineSockets(card.card!.path).stream;
  }

  close(): void {
    for (const path of this.#links) {
      try {
        unlinkSync(path);
      } catch {
        // The program that used it has already removed it.
      }
    }
  }

  async #add(name: string, mac: string, ipv4?: string): Promise<SandboxView> {
    return await this.#host.controller.sandboxes.create({
      name,
      networks: [{ network: NETWORK, mac, ...(ipv4 === undefined ? {} : { ipv4 }) }],
      machine: { mtuBytes: this.#settings.mtuBytes },
    });
  }

  /**
   * The sockets of a machine's NIC are in the daemon's folder. Links lead to them from where the machine's program looks for them.
   */
  async #offerSockets({ endpoints }: SandboxView): Promise<void> {
    const { datagram, stream } = machineSockets(endpoints[0]!.endpoint.card!.path);
    const { qemuSocket, vfkitSocket } = this.#settings;
    for (const [path, socket] of [
      [qemuSocket, stream],
      [vfkitSocket, datagram],
    ] as const) {
      if (path === null) continue;
      await requireFree(path);
      try {
        symlinkSync(socket, path);
      } catch (error) {
        throw failed(`cannot listen at ${path}: ${(error as Error).message}`);
      }
      this.#links.push(path);
    }
  }

  /** Adds the host's address to this namespace, so it can be reached, and translates what arrives there. */
  async #leadToHost(): Promise<void> {
    const { host, linkLocal } = this.#settings;
    await this.#host.native.configureInterface(null, { name: "lo", addresses: [`${host}/32`] });
    const { code, error } = await this.#host.native.runNftables(gvproxyRules(host, this.#surroundings.hostLoopback, linkLocal));
    if (code !== 0) this.#host.log.warn({ error }, `machines can't reach the host at ${host}`);
  }
}

/** The table that translates the host's address to `loopback`. `linkLocal`: whether machines may reach link-local addresses. */
export function gvproxyRules(host: string, loopback: string, linkLocal: boolean): string {
  return [
    `table ${TABLE} {`,
    ...chain("host", [`ip daddr ${host} ip protocol { tcp, udp } dnat to ${loopback}`], "type nat hook prerouting priority -100"),
    // Some systems ask there for settings when they start, and must not get the settings of the machine that Weft runs on.
    ...(linkLocal ? [] : chain("metadata", ["ip daddr 169.254.0.0/16 reject"], "type filter hook forward priority 0")),
    "}",
  ].join("\n");
}

/** Returns the first complete frames; null: the stream ended first. */
function firstFrames(frames: Readable): Promise<Buffer | null> {
  return new Promise((resolve) => {
    frames.once("data", (chunk: Buffer) => {
      frames.pause();
      resolve(chunk);
    });
    frames.once("close", () => resolve(null));
    frames.once("error", () => resolve(null));
  });
}
