// The connections of the TCP fallback (src/cluster/tcp-fallback). They have the same port and mutual TLS as gRPC, and their own names in
// ALPN. As gRPC streams they would wait for HTTP/2's flow control, and each packet would be copied three more times.
import { connect as connectTcp, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { createServer, type Server, type TLSSocket } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import { managerAt } from "../../cluster/manager-place.ts";
import type { StreamKind } from "../../cluster/wire.ts";
import { connectMember, dialMember, fingerprintOf, type Identity, serverOptions } from "../../trust/credentials.ts";
import { proxyTowards } from "../../trust/http-proxy.ts";
import { DeferredSocket } from "./deferred-socket.ts";

const PROTOCOLS: Readonly<Record<StreamKind, string>> = { esp: "weft-esp/1", gossip: "weft-gossip/1" };
const KINDS = Object.keys(PROTOCOLS) as StreamKind[];
const TLS_HANDSHAKE = 22;
const TLS_HEADER_BYTES = 5;
const TLS_RECORD_MAX_BYTES = 16_384;

/** `place`: "192.0.2.1:7946". Writes wait until the server has proven that it is `node`. */
export function connectStream(place: string, identity: Identity, node: string, kind: StreamKind): Duplex {
  const address = managerAt(place, 0);
  const proxy = proxyTowards(address.host);
  if (proxy === null) return connectMember(connectTcp({ ...address, noDelay: true }), identity, { node }, PROTOCOLS[kind]);
  return new DeferredSocket((signal) => dialMember({ ...address, proxy, signal }, identity, { node }, PROTOCOLS[kind]));
}

/**
 * Reads the client's first TLS record, puts it back, and reports whether it asks for a stream. gRPC's server has no way to pass on a
 * connection after the handshake.
 */
export function peekAtHello(socket: Socket, done: (isStream: boolean) => void): void {
  let hello = Buffer.alloc(0);
  const read = (): void => {
    for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) hello = Buffer.concat([hello, chunk]);
    if (hello.length < TLS_HEADER_BYTES) return;
    const length = hello[0] === TLS_HANDSHAKE ? Math.min(hello.readUInt16BE(3), TLS_RECORD_MAX_BYTES) : 0;
    if (hello.length < TLS_HEADER_BYTES + length) return;
    socket.off("readable", read);
    socket.unshift(hello);
    done(KINDS.some((kind) => hello.includes(PROTOCOLS[kind])));
  };
  socket.on("readable", read);
}

/** Gets a connection whose client has a certificate of the cluster's CA. It has to check that the client is still a member. */
export type AcceptStream = (fingerprint: string, kind: StreamKind, socket: TLSSocket) => void;

export class StreamServer {
  readonly #identity: () => Identity;
  readonly #accept: AcceptStream;
  #latest: { readonly identity: Identity; readonly server: Server } | null = null;

  constructor(identity: () => Identity, accept: AcceptStream) {
    this.#identity = identity;
    this.#accept = accept;
  }

  /** Takes a connection whose client has asked for a stream. */
  inject(socket: Socket): void {
    const identity = this.#identity();
    if (this.#latest === null || !isDeepStrictEqual(identity, this.#latest.identity))
      this.#latest = { identity, server: this.#serverFor(identity) };
    this.#latest.server.emit("connection", socket);
  }

  #serverFor(identity: Identity): Server {
    const options = { ...serverOptions(identity), requestCert: true, rejectUnauthorized: true, ALPNProtocols: Object.values(PROTOCOLS) };
    return createServer(options, (socket) => {
      const kind = KINDS.find((one) => PROTOCOLS[one] === socket.alpnProtocol);
      const fingerprint = socket.authorized ? fingerprintOf(socket.getPeerCertificate()) : null;
      if (kind === undefined || fingerprint === null) socket.destroy();
      else this.#accept(fingerprint, kind, socket);
    }).on("tlsClientError", (_, socket) => socket.destroy());
  }
}
