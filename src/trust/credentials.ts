// Credentials for gRPC between the hosts of a cluster, with TLS 1.3. A server asks callers for a certificate and also serves those without
// one, because a joining host has none yet: each method decides with `callerOf`. A client verifies the role that the server's certificate
// names, whatever address was dialled, because addresses of hosts change. Both sides read the identity at each new connection, so a renewed
// certificate needs no restart.
import { constants, X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import {
  type ConnectionOptions,
  checkServerIdentity,
  connect,
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
  TLSSocket,
} from "node:tls";
import { isDeepStrictEqual } from "node:util";
import { ChannelCredentials, credentials, ServerCredentials, type ServerUnaryCall } from "@grpc/grpc-js";
import { PEER_NAMES, type PeerRole } from "./authority.ts";
import { DialError, type DialRequest, hostDialer } from "./dialer.ts";

export interface Identity {
  /** PEM: the certificates of the trusted authorities, at least one */
  readonly authority: string;
  /** PEM */
  readonly certificate: string;
  /** PEM, PKCS#8 */
  readonly key: string;
}

/** What a joining host has: the authority, but no certificate. */
export type Trust = Pick<Identity, "authority"> & Partial<Identity>;

const MIN_VERSION = "TLSv1.3";

// ── servers ──

/** The authority's certificate is sent too, because a joining host only knows its hash. */
export const serverOptions = ({ authority, certificate, key }: Identity) =>
  ({
    ca: authority,
    cert: `${certificate}\n${authority}`,
    key,
    minVersion: MIN_VERSION,
    // A resumed session would keep the identity of its first connection. Without tickets, no session can be resumed.
    secureOptions: constants.SSL_OP_NO_TICKET,
  }) as const;

/** Deno lacks this method of a TLS socket. */
interface ServerSocket {
  setKeyCert?(context: SecureContext): void;
}

class ClusterServerCredentials extends ServerCredentials {
  constructor(current: () => Identity) {
    let latest = current();
    let context = createSecureContext(serverOptions(latest));
    // Node calls this function for each connection whose client names a server. All Weft clients do.
    function SNICallback(
      this: ServerSocket | undefined,
      _name: string,
      answer: (error: Error | null, context?: SecureContext) => void,
    ): void {
      try {
        const identity = current();
        if (!isDeepStrictEqual(identity, latest)) context = createSecureContext(serverOptions(identity));
        latest = identity;
        // With a context in the answer, Node forgets ALPN after a HelloRetryRequest, which hosts with different key groups need.
        this?.setKeyCert?.(context);
      } catch (error) {
        answer(error as Error);
        return;
      }
      answer(null, this?.setKeyCert === undefined ? context : undefined);
    }
    // A client that names no server gets this context as long as the server runs. It trusts nobody, because an authority may be replaced in
    // the meantime.
    super({ requestCert: true, rejectUnauthorized: false, SNICallback }, { ...serverOptions(latest), ca: [] });
  }

  override _equals(other: ServerCredentials): boolean {
    return this === other;
  }
}

/** `current` is called for each new connection. Existing connections keep the certificate that they started with. */
export const serverCredentials = (current: () => Identity): ServerCredentials => new ClusterServerCredentials(current);

/**
 * Returns the fingerprint of the client's certificate, as `fingerprint` does, or null if it has no certificate signed by a trusted
 * authority. The caller of this function has to check each time whether the host is still a member.
 */
export function callerOf(call: Pick<ServerUnaryCall<unknown, unknown>, "getAuthContext">): string | null {
  return fingerprintOf(call.getAuthContext().sslPeerCertificate);
}

export const fingerprintOf = (certificate: PeerCertificate | undefined): string | null =>
  certificate?.fingerprint256?.replaceAll(":", "").toLowerCase() ?? null;

/** The host that a certificate was issued for. */
export interface Holder {
  /** The node's id. */
  readonly node: string;
  /** PEM */
  readonly publicKey: string;
}

/** Null: as for `callerOf`. The client has proven that it has the key. */
export function holderOf(call: Pick<ServerUnaryCall<unknown, unknown>, "getAuthContext">): Holder | null {
  const certificate = call.getAuthContext().sslPeerCertificate;
  return certificate === undefined ? null : holderIn(certificate.raw);
}

/** `certificate`: PEM or DER */
export function holderIn(certificate: string | Uint8Array): Holder {
  const { subject, publicKey } = new X509Certificate(certificate);
  return { node: subject.replace(/^CN=/, ""), publicKey: publicKey.export({ type: "spki", format: "pem" }).toString() };
}

/** Reports whether the client's certificate is a manager's. */
export function isManager(call: Pick<ServerUnaryCall<unknown, unknown>, "getAuthContext">): boolean {
  const certificate = call.getAuthContext().sslPeerCertificate;
  return certificate?.subject !== undefined && checkServerIdentity(PEER_NAMES.manager, certificate) === undefined;
}

// ── clients ──

/** OpenSSL's errors for a certificate that no trusted authority signed. */
const FOREIGN: ReadonlySet<string> = new Set([
  "CERT_SIGNATURE_FAILURE",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
]);
const foreign = (cause: Error): Error =>
  new Error(`the server's certificate is from another cluster (${cause.message}): check the address`, { cause });

let latestClient: { readonly trust: Trust; readonly context: SecureContext } | null = null;

/** Reading certificates and keys takes as long as the handshake, and a host uses the same ones for months. */
function clientContext({ authority, certificate, key }: Trust): SecureContext {
  const trust = { authority, ...(certificate !== undefined && key !== undefined && { certificate, key }) };
  if (latestClient === null || !isDeepStrictEqual(trust, latestClient.trust))
    latestClient = {
      trust,
      context: createSecureContext({ ca: authority, cert: trust.certificate, key: trust.key, minVersion: MIN_VERSION }),
    };
  return latestClient.context;
}

type Connector = ReturnType<ChannelCredentials["_createSecureConnector"]>;
type ConnectorArguments = Parameters<ChannelCredentials["_createSecureConnector"]>;

/** A particular host of the cluster. */
export interface ExactPeer {
  /** Its id. */
  readonly node: string;
}

const roleOf = (peer: PeerRole | ExactPeer): PeerRole => (typeof peer === "string" ? peer : "node");

function memberOptions(trust: Trust, peer: PeerRole | ExactPeer, protocol: string): ConnectionOptions {
  return {
    secureContext: clientContext(trust),
    ALPNProtocols: [protocol],
    servername: PEER_NAMES[roleOf(peer)],
    checkServerIdentity: (_name, other) => refuseServer(other, peer),
    rejectUnauthorized: true,
  };
}

/** Starts TLS on the socket. It fails unless the server is this peer. `protocol`: for ALPN. */
export const connectMember = (socket: Socket, trust: Trust, peer: PeerRole | ExactPeer, protocol: string): TLSSocket =>
  connect({ socket, ...memberOptions(trust, peer, protocol) });

/** The same on a host with an HTTP proxy, where the dialer opens the socket. */
export async function dialMember(
  place: Omit<DialRequest, "tls" | "node">,
  trust: Trust,
  peer: PeerRole | ExactPeer,
  protocol: string,
): Promise<TLSSocket> {
  const node = typeof peer === "string" ? undefined : peer.node;
  try {
    return await hostDialer.dial({ ...place, node, tls: memberOptions(trust, peer, protocol) });
  } catch (error) {
    if (!(error instanceof DialError) || !FOREIGN.has(error.direct.error.code ?? "")) throw error;
    throw new Error(`${foreign(error.direct.error).message}${error.ofProxy}`, { cause: error });
  }
}

/** At this point, Node has verified that a trusted authority signed the certificate. */
function refuseServer(other: PeerCertificate, peer: PeerRole | ExactPeer): Error | undefined {
  const role = roleOf(peer);
  if (checkServerIdentity(PEER_NAMES[role], other) !== undefined)
    return new Error(`the certificate of node ${other.subject.CN} isn't that of a ${role}: connect to a ${role} of the cluster`);
  if (typeof peer === "string" || other.subject.CN === peer.node) return undefined;
  return new Error(`node ${other.subject.CN} answers there, not ${peer.node}, which has another address`);
}

class ClusterChannelCredentials extends ChannelCredentials {
  readonly #current: () => Trust;
  readonly #peer: PeerRole | ExactPeer;
  readonly #timeoutMs: number;

  constructor(current: () => Trust, peer: PeerRole | ExactPeer, timeoutMs: number) {
    super();
    this.#current = current;
    this.#peer = peer;
    this.#timeoutMs = timeoutMs;
  }

  override _isSecure(): boolean {
    return true;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(
    _target: ConnectorArguments[0],
    _options: ConnectorArguments[1],
    perCall?: ConnectorArguments[2],
  ): Connector {
    // If a client is closed after a failure, grpc-js connects once more a second later, and never closes that connection. The server would
    // count it among those of strangers (api/hosts/strangers.ts), which all hosts behind one address share.
    let isClosed = false;
    return {
      connect: (socket) => this.#connect(socket),
      waitForReady: () => (isClosed ? Promise.reject(new Error("the client is closed")) : Promise.resolve()),
      getCallCredentials: () => perCall ?? credentials.createEmpty(),
      destroy: () => {
        isClosed = true;
      },
    };
  }

  #connect(socket: Parameters<Connector["connect"]>[0]): ReturnType<Connector["connect"]> {
    // It comes from `dialMember`.
    if (socket instanceof TLSSocket && socket.authorized) return Promise.resolve({ socket, secure: true });
    return new Promise((resolve, reject) => {
      const secure = connectMember(socket, this.#current(), this.#peer, "h2");
      const silent = new Error(
        `the server accepts connections, but didn't answer within ${this.#timeoutMs} ms: check that weft is running there`,
      );
      const timer = setTimeout(() => secure.destroy(silent), this.#timeoutMs);
      secure.once("secureConnect", () => {
        clearTimeout(timer);
        resolve({ socket: secure, secure: true });
      });
      secure.once("close", () => {
        clearTimeout(timer);
        reject(new Error("the server closed the connection before it showed its certificate"));
      });
      secure.on("error", (error: NodeJS.ErrnoException) => reject(FOREIGN.has(error.code ?? "") ? foreign(error) : error));
    });
  }
}

/**
 * `trust` may be a function, which is called for each new connection. grpc-js has no time limit for the TLS handshake, and would wait
 * forever for a stopped server, so there is one here.
 */
export function channelCredentials(
  trust: Trust | (() => Trust),
  peer: PeerRole | ExactPeer,
  handshakeTimeoutMs = 10_000,
): ChannelCredentials {
  return new ClusterChannelCredentials(typeof trust === "function" ? trust : () => trust, peer, handshakeTimeoutMs);
}
