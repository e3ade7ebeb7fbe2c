// The data path's I/O for a portable daemon (src/datapath/io.ts has the contract): Node's sockets for other hosts and for virtual machines,
// and interfaces in memory where Linux has TAPs.
import { readFileSync } from "node:fs";
import type { MessagePort } from "node:worker_threads";
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import { forbidden, WeftError } from "../base/errors.ts";
import { ENGINE_RELEASE_PATH } from "../base/paths.ts";
import type { OpenPortDeclaration, TapPortDeclaration } from "../datapath/declarations.ts";
import type { DatapathIo, ShardLoop } from "../datapath/io.ts";
import type { RecordsNotice, WorkerStart } from "../datapath/messages.ts";
import { machineSockets } from "../net/machine-sockets.ts";
import type { EspTransport } from "../ports/esp.ts";
import { portError } from "../ports/port.ts";
import type { OpenTap } from "../ports/tap.ts";
import type { UnderlaySockets } from "../ports/underlay.ts";
import type { Channel } from "./io/channel.ts";
import { EventLoopShard } from "./io/loop.ts";
import { MachineChannel } from "./io/machine-channel.ts";
import { UdpChannel } from "./io/udp-channel.ts";
import type { MemoryNamespaces } from "./stations/namespaces.ts";
import type { UdpPorts } from "./underlay/udp-ports.ts";

/** All hosts of a process share it. */
let engine: WebAssembly.Module | undefined;

export class PortableIo implements DatapathIo {
  readonly hasFastPath = false;
  readonly #udp: UdpPorts;
  readonly #namespaces: MemoryNamespaces;
  readonly #channels = new Map<number, Channel>();
  /** By the paths of their stream sockets. */
  readonly #machines = new Map<string, MachineChannel>();
  readonly #hasFolder: boolean;
  #lastNumber = 0;
  #shard: EventLoopShard | undefined;

  /** Without a folder, NICs have no sockets, and only this process can attach to them. */
  constructor(udp: UdpPorts, namespaces: MemoryNamespaces, hasFolder = true) {
    this.#hasFolder = hasFolder;
    this.#udp = udp;
    this.#namespaces = namespaces;
  }

  /** Unlike the Linux daemon, it doesn't change V8's flags: the process may be somebody else's program. */
  async compileEngine(): Promise<WebAssembly.Module> {
    try {
      engine ??= new WebAssembly.Module(readFileSync(ENGINE_RELEASE_PATH));
      return engine;
    } catch (cause) {
      const reason = (cause as Error).message;
      throw new WeftError("UNAVAILABLE", `cannot load the engine ${ENGINE_RELEASE_PATH}: ${reason}; build it with \`npm run build\``, {
        cause,
      });
    }
  }

  startShard(start: WorkerStart, messages: MessagePort, onRecords: (notice: RecordsNotice) => void): ShardLoop {
    this.#shard = new EventLoopShard(start, messages, this.#channels, onRecords);
    return this.#shard;
  }

  /** Forwards what is waiting, for a process whose event loop won't turn again. */
  forwardNow(): void {
    this.#shard?.forwardNow();
  }

  #add(channel: Channel): number {
    this.#channels.set(++this.#lastNumber, channel);
    return this.#lastNumber;
  }

  /** One socket sends all VXLAN, so its source port doesn't vary by flow. */
  async openUnderlay(_namespace: string | null, address: string, port: number): Promise<UnderlaySockets> {
    const fd = await this.#openUdp(address, port, "VXLAN", "stop the program that uses it, or choose another --vxlan-port");
    return { address, port, fds: [fd], sourcePorts: [port], errorsFd: null, others: [] };
  }

  async openEsp(_namespace: string | null, address: string, transport: EspTransport): Promise<number> {
    if (transport === "raw") throw forbidden("a portable daemon can't use raw ESP, which needs a raw socket: use --esp-transport udp");
    return await this.#openUdp(address, ESP_UDP_PORT, "ESP", "stop the program that uses it, because encrypted networks need this port");
  }

  async #openUdp(address: string, port: number, what: string, ifTaken: string): Promise<number> {
    try {
      return this.#add(await UdpChannel.open(this.#udp, address, port));
    } catch (error) {
      const remedies = { EADDRINUSE: ifTaken, EADDRNOTAVAIL: "choose an address of this host with --underlay-address" };
      throw portError(`cannot open UDP port ${port} on ${address} for ${what}`, error, remedies);
    }
  }

  async openPort(port: OpenPortDeclaration): Promise<OpenTap> {
    if (port.kind === "tap") return { fd: this.#add(this.#namespaces.addInterface(port)), veth: 0 };
    if (port.kind === "packet" || port.tap !== undefined) throw forbidden(`port ${port.id} needs the Linux daemon`);
    const path = machineSockets(port.path).stream;
    const channel = new MachineChannel(path, port.hasOffloads ?? false);
    try {
      if (this.#hasFolder) await channel.listen();
    } catch (error) {
      throw portError(`cannot open socket ${path} for a virtual machine`, error, { EADDRINUSE: "it exists and isn't a socket: remove it" });
    }
    this.#machines.set(path, channel);
    return { fd: this.#add(channel), veth: 0 };
  }

  /** Returns the NIC with this stream socket. */
  machineAt(path: string): MachineChannel | undefined {
    return this.#machines.get(path);
  }

  async configureTap({ namespacePath, interfaceName, mac, mtuBytes }: TapPortDeclaration): Promise<void> {
    await this.#namespaces.configure(namespacePath, { name: interfaceName, mac, mtuBytes });
  }

  deletePort(_port: OpenPortDeclaration, fds: readonly number[]): Promise<void> {
    return this.close(fds);
  }

  /** No interface outlasts the daemon. */
  async close(fds: readonly number[]): Promise<void> {
    const closing = fds.flatMap((fd) => this.#channels.get(fd) ?? []);
    for (const fd of fds) this.#channels.delete(fd);
    for (const [path, channel] of this.#machines) if (closing.includes(channel)) this.#machines.delete(path);
    await Promise.all(closing.map((channel) => channel.close()));
  }
}
