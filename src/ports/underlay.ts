// Opens the sockets of one underlay address, which carry VXLAN datagrams over the physical network.
//
// One socket, bound to the address and the VXLAN port, receives. ENTROPY_SOCKETS others send, each from its own source port in 49152-65535.
// The engine chooses one by the hash of the inner flow. This lets routers and NICs spread flows over paths and queues, as RFC 7348
// section 5 recommends, while the frames of one flow stay in order.
//
// If the host has several workers, each has its own receiving socket. The kernel gives all datagrams of one source port to the same one, so
// the frames of a flow stay in order. The first socket is bound before the others share the port, which shows whether another program uses
// it.
//
// One more socket receives routers' messages about small path MTUs. The senders then ignore the kernel's path MTUs, because the kernel
// believes anyone who names two addresses and ports. If that socket can't be opened, the kernel's path MTUs are used.
import { ENTROPY_SOCKETS } from "../../wasm/shared/limits.ts";
import { ENTROPY_PORT_MIN } from "../../wasm/shared/protocol.ts";
import { addressInUse, WeftError } from "../base/errors.ts";
import { ENTROPY_PORT_MAX, sourcePorts as sourcePortCandidates } from "../net/source-ports.ts";
import { isIpv6 } from "../net/text.ts";
import { native } from "./native.ts";
import { closeFds, errnoOf, portError } from "./port.ts";

/** Large enough for 16 receives of 64 KB. The kernel doubles it for its own bookkeeping. */
const BUFFER_BYTES = 8 * 1024 * 1024;

export interface UnderlaySockets {
  readonly address: string;
  readonly port: number;
  /** [0] receives, the others send. */
  readonly fds: readonly number[];
  readonly sourcePorts: readonly number[];
  /** Receives messages about small path MTUs; null if it couldn't be opened. */
  readonly errorsFd: number | null;
  /** The receiving sockets of the other workers. All workers share the sending sockets. */
  readonly others: readonly WorkerSockets[];
}

export interface WorkerSockets {
  readonly fd: number;
  readonly errorsFd: number | null;
}

/** What one worker polls. */
export function socketsOf({ fds, errorsFd, others }: UnderlaySockets, worker: number): Pick<UnderlaySockets, "fds" | "errorsFd"> {
  const other = others[worker - 1];
  return other === undefined ? { fds, errorsFd } : { fds: [other.fd, ...fds.slice(1)], errorsFd: other.errorsFd };
}

/** Opens the socket that the first worker reads, and the socket with which others pass datagrams on to it. */
export const openHandover = (): readonly number[] => native().openHandover();

/** All descriptors of the port. */
export function descriptorsOf({ fds, errorsFd, others }: UnderlaySockets): number[] {
  return [...fds, errorsFd, ...others.flatMap((other) => [other.fd, other.errorsFd])].filter((fd) => fd !== null);
}

function open(namespace: string | null, address: string, port: number, receives: boolean, reusePort = false): Promise<number> {
  return native().openUdp({
    namespace,
    address,
    port,
    gro: receives,
    packetInfo: receives, // the engine recognises nested tunnels by the address that a datagram was sent to
    reusePort,
    receiveBufferBytes: receives ? BUFFER_BYTES : 4096,
    sendBufferBytes: BUFFER_BYTES,
  });
}

/** The kernel only forwards to hosts to which the engine's datagrams leave unchanged (native/src/fast_path/paths.rs). */
function tryDepartures(address: string, senders: readonly number[], warn: (message: string) => void): void {
  try {
    for (const fd of senders) native().reportDepartures(fd);
  } catch (error) {
    warn(`the packet engine forwards all traffic from ${address} to other hosts: ${(error as Error).message}`);
  }
}

/**
 * Opens all sockets of one underlay address. `seed` determines the first source port. `warn` is called if the host lacks an optional
 * feature. `workers`: how many share the address.
 */
export async function openUnderlay(
  namespace: string | null,
  address: string,
  port: number,
  seed: number,
  warn: (message: string) => void,
  workers = 1,
): Promise<UnderlaySockets> {
  const fds: number[] = [];
  const others: { fd: number; errorsFd: number | null }[] = [];
  const sourcePorts: number[] = [];
  let errorsFd: number | null = null;
  try {
    fds.push(await open(namespace, address, port, true));
    const candidates = sourcePortCandidates(seed);
    while (sourcePorts.length < ENTROPY_SOCKETS) {
      const { value: candidate, done } = candidates.next();
      if (done)
        throw addressInUse(
          `${address}: fewer than ${ENTROPY_SOCKETS} UDP ports are free in ${ENTROPY_PORT_MIN}-${ENTROPY_PORT_MAX} to send VXLAN from: stop the programs that use them`,
        );
      if (candidate === port) continue;
      try {
        fds.push(await open(namespace, address, candidate, false));
        sourcePorts.push(candidate);
      } catch (error) {
        if (errnoOf(error) !== "EADDRINUSE") throw error;
      }
    }
    errorsFd = await tryPathErrors(namespace, address, warn);
    if (errorsFd !== null) for (const fd of fds) native().ignorePathMtu(fd);
    if (!isIpv6(address)) tryDepartures(address, fds.slice(1), warn);
    if (workers > 1) native().sharePort(fds[0]!);
    while (others.length < workers - 1) {
      const other = { fd: await open(namespace, address, port, true, true), errorsFd: null as number | null };
      others.push(other);
      if (errorsFd !== null) other.errorsFd = await tryPathErrors(namespace, address, warn);
    }
    return { address, port, fds, sourcePorts, errorsFd, others };
  } catch (error) {
    await closeFds(descriptorsOf({ address, port, fds, sourcePorts, errorsFd, others }));
    throw underlayError(address, port, error);
  }
}

/** "Too big" messages are rare. A flood of them must not fill the memory. */
const ERRORS_BYTES = 64 * 1024;

/**
 * Opens the socket that receives routers' "too big" messages for an underlay address. The engine compares them with what it sent (node
 * path-mtu).
 */
async function openPathErrors(namespace: string | null, address: string): Promise<number> {
  try {
    return await native().openTooBig({ namespace, address, receiveBufferBytes: ERRORS_BYTES });
  } catch (error) {
    throw portError(
      `cannot open a raw socket for ICMP on ${address}: Weft uses the kernel's path MTUs instead, which anybody can forge`,
      error,
      {
        EPERM: "the daemon needs root, or CAP_NET_RAW",
      },
    );
  }
}

async function tryPathErrors(namespace: string | null, address: string, warn: (message: string) => void): Promise<number | null> {
  try {
    return await openPathErrors(namespace, address);
  } catch (error) {
    warn((error as Error).message);
    return null;
  }
}

function underlayError(address: string, port: number, error: unknown): WeftError {
  if (error instanceof WeftError) return error;
  switch (errnoOf(error)) {
    case "EADDRINUSE":
      return new WeftError(
        "ADDRESS_IN_USE",
        `UDP port ${port} on ${address} is in use by another process (another daemon, or a kernel VXLAN device): stop it, or choose another --vxlan-port`,
        { cause: error },
      );
    case "EADDRNOTAVAIL":
      return new WeftError(
        "INVALID_ARGUMENT",
        `underlay address ${address} isn't an address of this host: list its addresses with \`ip address\`, and choose one with --underlay-address`,
        { cause: error },
      );
    default:
      return portError(`cannot open VXLAN sockets on ${address} port ${port}`, error);
  }
}
