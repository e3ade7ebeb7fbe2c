// Machines with TCP and UDP in both IP versions, on any daemon: a stack of src/tcp on the stream socket of a NIC. They use no DHCP.
// @needs tcp
import dnsPacket from "dns-packet";
import { onTestFinished } from "vitest";
import { connectNic } from "../../../scripts/demo/nic-socket.ts";
import { withLength } from "../../../scripts/demo/packets.ts";
import { LengthReader, lengthFramed } from "../../../src/dns/message.ts";
import { SERVICE_IPV4, SERVICE_RESOLVER_IPV6 } from "../../../src/net/service-addresses.ts";
import { bareAddress } from "../../../src/net/text.ts";
import type { Place } from "../../../src/tcp/errors.ts";
import type { Route } from "../../../src/tcp/routes.ts";
import { Stack } from "../../../src/tcp/stack.ts";
import { readAll } from "../tcp/wire.ts";
import { type Api, boot } from "./hosts.ts";

type SandboxRequest = NonNullable<Parameters<Api["sandbox"]["create"]>[0]>;

export const RESOLVERS = { 4: SERVICE_IPV4, 6: SERVICE_RESOLVER_IPV6 } as const;
const TO_RESOLVERS: readonly Route[] = [{ destination: `${RESOLVERS[4]}/32` }, { destination: `${RESOLVERS[6]}/128` }];

export class TcpGuest {
  readonly stack: Stack;
  readonly address: { readonly 4: string; readonly 6: string };

  readonly mac: string;
  /** Sends a frame as it is. */
  readonly send: (frame: Buffer) => void;
  /** The source of the latest frame that it has received. */
  lastMac: Buffer = Buffer.alloc(6);

  constructor(stack: Stack, { mac, ipv4, ipv6 }: Readonly<Record<"mac" | "ipv4" | "ipv6", string>>, send: (frame: Buffer) => void) {
    this.stack = stack;
    this.mac = mac;
    this.send = send;
    this.address = { 4: bareAddress(ipv4), 6: bareAddress(ipv6) };
  }

  /** Sets its default routes. */
  routeBy(...routers: readonly string[]): this {
    const defaults = routers.map((gateway) => ({ destination: gateway.includes(":") ? "::/0" : "0.0.0.0/0", gateway }));
    this.stack.configure({ routes: [...TO_RESOLVERS, ...defaults] });
    return this;
  }

  /** Answers each client on the port with the client's address. */
  tellAddress(port: number): this {
    this.stack.listen({ port }).on("connection", (socket) =>
      socket
        .on("error", () => {})
        .end(socket.remoteAddress!)
        .resume(),
    );
    return this;
  }

  echo(port: number): this {
    this.stack.listen({ port, allowHalfOpen: true }).on("connection", (socket) => socket.on("error", () => {}).pipe(socket));
    return this;
  }

  /** Sends the text and ends its side. Returns all that the server sends, or the code of the error. */
  async fetch(address: string, port: number, text = ""): Promise<string> {
    const socket = this.stack.connect({ address, port, allowHalfOpen: true }).end(text);
    return await readAll(socket).then(String, (error) => error.code);
  }

  /** Sends a datagram, and returns the answer. Rejects for an ICMP error. */
  exchange(destination: Place, data: Uint8Array): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      this.stack.bindUdp({ port: 0, receive: (answer) => resolve(answer.data), error: reject }).send(data, destination);
    });
  }

  /** Returns the answer to a datagram, or the code of the error. */
  ask(address: string, port: number, text = "?"): Promise<string> {
    return this.exchange({ address, port }, Buffer.from(text)).then(String, (error) => error.code);
  }

  async lookUp(name: string, type: "A" | "AAAA" | "TXT", over: "udp" | "tcp", family: 4 | 6 = 4): Promise<dnsPacket.DecodedPacket> {
    const query = dnsPacket.encode({ type: "query", id: 7, flags: dnsPacket.RECURSION_DESIRED, questions: [{ name, type }] });
    const resolver = { address: RESOLVERS[family], port: 53 };
    if (over === "udp") return dnsPacket.decode(await this.exchange(resolver, query));
    const bytes = await readAll(this.stack.connect({ ...resolver, allowHalfOpen: true }).end(lengthFramed(query)));
    return dnsPacket.decode(Buffer.from(new LengthReader().push(bytes)[0]!));
  }
}

/** Connects to the first NIC of an existing machine. */
export async function bootTcp(api: Api, name: string): Promise<TcpGuest> {
  const { endpoints } = (await api.sandbox.inspect({ sandbox: name })).sandbox!;
  const { mac, card, ipv4, ipv6 } = endpoints.find(({ endpoint }) => endpoint!.card)!.endpoint!;
  const nic = (await connectNic(card!.streamPath)).on("error", () => {});
  const addresses = [ipv4, ipv6].filter((address) => address !== "");
  const send = (frame: Buffer): void => void nic.write(withLength(frame));
  const stack = new Stack({ mac, mtuBytes: card!.mtuBytes, addresses, routes: TO_RESOLVERS, send });
  const guest = new TcpGuest(stack, { mac, ipv4, ipv6 }, send);
  let rest = Buffer.alloc(0);
  nic.on("data", (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32BE()) {
      const end = 4 + rest.readUInt32BE();
      guest.lastMac = rest.subarray(10, 16);
      stack.receive(rest.subarray(4, end));
      rest = rest.subarray(end);
    }
  });
  onTestFinished(() => {
    stack.close();
    nic.destroy();
  });
  return guest;
}

/** Returns the router that DHCP gives a machine in IPv4. Call this before `bootTcp`. */
export async function routerOf(api: Api, name: string): Promise<string> {
  const guest = await boot(api, name);
  guest.close();
  return guest.lease.router;
}

/** Creates a machine with the default route that DHCP gives it. */
export async function routedGuest(api: Api, name: string, request: SandboxRequest): Promise<TcpGuest> {
  await api.sandbox.create({ name, machine: {}, ...request });
  const router = await routerOf(api, name);
  return (await bootTcp(api, name)).routeBy(router);
}

/** Creates a machine on the network, and connects to it. */
export async function tcpGuest(api: Api, name: string, network: string, more: SandboxRequest = {}): Promise<TcpGuest> {
  await api.sandbox.create({ name, attachments: [{ network }], machine: {}, ...more });
  return await bootTcp(api, name);
}
