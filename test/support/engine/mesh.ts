// Hosts of a cluster that all have one VIP, each an engine. What one host sends to another by VXLAN is the other's input.
//
//   domain I, with VNI 7 and an MTU of 1450: the VIP, and the gateway TAP of each host's kernel
//   domain G, with an MTU of 1500: members of the service, and the TAP of their default gateway
import { gatewayMac, hostBackend, VIP_MAC } from "../../../src/datapath/declarations.ts";
import { BACKEND_ON_HOST, DOMAIN_FLAG_CLAMP_MSS } from "../../../wasm/shared/abi.ts";
import { ethernet, ipv4, ipv6, type L4, type Layer3, mappedAddress } from "./packet-builder.ts";
import { type Build, Engine, type Input, type Sent, type TapInput, type VnetHeader } from "./wasm.ts";

export type Family = 4 | 6;
export const G = 1;
export const I = 2;
export const MTU = 1450;
/** The gateway of the host's kernel in I, and that of the members in G. */
export const GATEWAY = 1;
const BRIDGE = 2;
const UNDERLAY = 3;
const BRIDGE_MAC = "02:00:00:00:00:fe";

export const VIP = { 4: "10.8.0.100", 6: "fd08::100" } as const;
export const CLIENT = { 4: "198.51.100.7", 6: "2001:db8::7" } as const;
export const memberAddress = (family: Family, port: number): string => (family === 4 ? `172.18.0.${port}` : `fd18::${port}`);
export const memberMac = (port: number): string => `02:00:00:00:01:${port.toString(16).padStart(2, "0")}`;
const underlayAddress = (host: number): string => `192.0.2.${host}`;

export function packet(family: Family, source: string, destination: string, payload: L4, rest: object = {}): Layer3 {
  const fields = { source, destination, ...rest };
  return family === 4 ? ipv4(fields, payload) : ipv6(fields, payload);
}

/** A frame that reached a TAP. */
export interface Arrived {
  readonly host: number;
  readonly port: number;
  readonly frame: string;
  readonly vnet: VnetHeader;
}

export const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

export class Mesh {
  readonly hosts: ReadonlyMap<number, Engine>;

  /** `members`: the ports of each host's members. Each host knows how many members the others have. */
  constructor(build: Build, members: Readonly<Record<number, readonly number[]>>) {
    const numbers = Object.keys(members).map(Number);
    this.hosts = new Map(numbers.map((host) => [host, new Engine(build)]));
    for (const [host, engine] of this.hosts) {
      engine.domain(G, { flags: 1 | DOMAIN_FLAG_CLAMP_MSS, mtuBytes: 1500 });
      engine.domain(I, { vni: 7, flags: DOMAIN_FLAG_CLAMP_MSS, mtuBytes: MTU });
      engine.tap(GATEWAY, I);
      engine.pin(I, gatewayMac(host), { port: GATEWAY });
      engine.tap(BRIDGE, G);
      engine.pin(G, BRIDGE_MAC, { port: BRIDGE });
      engine.underlay(UNDERLAY);
      for (const family of [4, 6] as const) {
        engine.vip(family, I, VIP[family]);
        engine.neighbor(I, VIP[family], VIP_MAC);
      }
      for (const port of members[host]!) {
        engine.tap(port, G);
        engine.pin(G, memberMac(port), { port });
        this.member(host, port);
      }
      for (const other of numbers) {
        if (other === host) continue;
        engine.vtep(other, underlayAddress(other), UNDERLAY, [I]);
        engine.pin(I, gatewayMac(other), { vtep: other });
        if (members[other]!.length > 0) this.setOther(host, other, members[other]!.length);
      }
    }
  }

  /** Adds a member of `host`, or changes its weight. */
  member(host: number, port: number, weight = 1): void {
    for (const family of [4, 6] as const)
      this.engine(host).backend(this.backendOf(family, port), family, memberAddress(family, port), memberMac(port), weight, G);
  }

  /** Tells `host` the weight of another host's members. */
  setOther(host: number, other: number, weight: number): void {
    for (const family of [4, 6] as const) {
      const { address, mac } = hostBackend(other, VIP[family]);
      this.engine(host).backend(this.backendOf(family, 100 + other), family, address, mac, weight, BACKEND_ON_HOST);
    }
  }

  backendOf = (family: Family, port: number): number => (family === 4 ? port : port + 200);

  engine(host: number): Engine {
    return this.hosts.get(host)!;
  }

  tick(ms: number): void {
    for (const engine of this.hosts.values()) engine.exports.tick(ms);
  }

  /** Sends frames from a port of `host`. Returns what reaches TAPs on all hosts. */
  send(host: number, inputs: readonly Input[]): Arrived[] {
    const arrived: Arrived[] = [];
    for (const sent of this.engine(host).run(inputs)) {
      if (sent.port === UNDERLAY) arrived.push(...this.#carry(host, sent));
      else arrived.push({ host, port: sent.port, frame: hex(sent.frame), vnet: sent.vnet });
    }
    return arrived;
  }

  #carry(host: number, { destination, datagrams }: Sent): Arrived[] {
    const to = [...this.hosts.keys()].find((one) => hex(mappedAddress(underlayAddress(one))) === destination);
    if (to === undefined) throw new Error(`host ${host} sends to ${destination}, where no host is`);
    return this.send(to, [{ port: UNDERLAY, datagrams: datagrams.map((one) => one.slice()), from: underlayAddress(host) }]);
  }

  /** What the client sends to the VIP through this host. */
  fromClient(host: number, family: Family, payload: L4, rest: Partial<TapInput> = {}, fields: object = {}): Arrived[] {
    const frame = ethernet(
      { source: gatewayMac(host), destination: VIP_MAC },
      packet(family, CLIENT[family], VIP[family], payload, fields),
    );
    return this.send(host, [{ port: GATEWAY, frame, ...rest }]);
  }

  /** What a member sends to the client. */
  fromMember(host: number, port: number, family: Family, payload: L4, rest: Partial<TapInput> = {}, fields: object = {}): Arrived[] {
    const from = memberAddress(family, port);
    const frame = ethernet({ source: memberMac(port), destination: BRIDGE_MAC }, packet(family, from, CLIENT[family], payload, fields));
    return this.send(host, [{ port, frame, ...rest }]);
  }
}

/** A client's frame as the member receives it. The client came through `entry`. */
export const atMember = (entry: number, port: number, family: Family, payload: L4, fields: object = {}): string =>
  hex(
    ethernet(
      { source: gatewayMac(entry), destination: memberMac(port) },
      packet(family, CLIENT[family], memberAddress(family, port), payload, fields),
    ),
  );

/** A frame to the client as the kernel of `entry` receives it. */
export const atGateway = (entry: number, family: Family, payload: L4, fields: object = {}, source: string = VIP[family]): string =>
  hex(ethernet({ source: VIP_MAC, destination: gatewayMac(entry) }, packet(family, source, CLIENT[family], payload, fields)));

/** An ICMP error about a packet, from a member to its default gateway. */
export const toBridge = (port: number, content: Layer3): Uint8Array =>
  ethernet({ source: memberMac(port), destination: BRIDGE_MAC }, content);
/** The engine's own ICMP error to a member about a packet to its default gateway. */
export const toldMember = (port: number, content: Layer3): string =>
  hex(ethernet({ source: BRIDGE_MAC, destination: memberMac(port) }, content));
