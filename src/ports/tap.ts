// A TAP in a network namespace. For the sandbox it is an ordinary interface; the daemon has a file descriptor that carries Ethernet frames
// after a virtio-net header. TAPs are persistent: they survive the daemon (after a crash, or during an upgrade) together with their
// addresses, routes and the sockets bound to them, and the next daemon attaches to them by name.
//
// This file sets the MAC, MTU and queue length. Addresses, routes and the state "up" are configured elsewhere: an interface that is up
// before it has its addresses would send packets without a source.
import { existsSync } from "node:fs";
import { unavailable } from "../base/errors.ts";
import { TO_GET_TUN } from "../base/platform.ts";
import { native } from "./native.ts";
import { closeFds, errnoOf, portError } from "./port.ts";
import { connectGateway, openVeth, openVeths, type VethRequest, type Veths } from "./veths.ts";

/**
 * How many frames the kernel queues for the daemon. A TAP has no back pressure: any more frames are lost and counted as the interface's
 * tx_dropped. 4000 frames last for 10 ms at 400,000 frames a second, the time that the worker may wait for a CPU on a busy machine. They
 * cost 32 KiB of kernel memory per TAP. A TCP sender reaches its own limits long before that.
 */
const TX_QUEUE_LENGTH = 4000;

const TUN = "/dev/net/tun";

export interface TapSettings {
  /** Path of the namespace, or null for the daemon's own. */
  readonly namespacePath: string | null;
  readonly interfaceName: string;
  readonly mac: string;
  readonly mtuBytes: number;
  /** Whether a veth would be of use (veths.ts). */
  readonly veth?: true;
  /** Whether it is the gateway of a network. */
  readonly isHost?: true;
  /** Whether the host routes to other hosts through it. */
  readonly isTransit?: true;
  /** Set if a container engine has moved it into its sandbox, and configured it. */
  readonly movedFrom?: string;
  /** Whether it is created after the sandbox's other interfaces. */
  readonly isLast?: true;
}

export interface OpenTap {
  readonly fd: number;
  /** The index of the veth that connects it with its sandbox, or 0 if it is in the sandbox. */
  readonly veth: number;
  /** Why a gateway has no veth although it should. */
  readonly whyNoVeth?: string;
}

function where(tap: { readonly namespacePath: string | null; readonly interfaceName: string }): string {
  return `interface ${tap.interfaceName} in ${tap.namespacePath ?? "the host's namespace"}`;
}

function remedies(tap: TapSettings): Record<string, string> {
  const inUse = `${tap.interfaceName} already exists there: remove it, or stop the process that uses it`;
  return {
    EBUSY: inUse,
    EEXIST: inUse,
    EINVAL: `an interface with this name exists that isn't a TAP of Weft, or the kernel doesn't accept an MTU of ${tap.mtuBytes}`,
    ENOENT: "does the namespace exist?",
    EPERM: "the daemon needs root, or CAP_NET_ADMIN and CAP_SYS_ADMIN",
    EACCES: "the daemon needs root, or CAP_NET_ADMIN and access to /dev/net/tun",
  };
}

const requestOf = ({ namespacePath: namespace, interfaceName: name, mac, mtuBytes }: TapSettings) => ({
  options: { namespace, name, persist: true, offloads: true },
  settings: { mac, mtuBytes, txQueueLength: TX_QUEUE_LENGTH },
});

export function vethRequestOf(tap: TapSettings): VethRequest {
  const { options, settings } = requestOf(tap);
  return {
    options: { namespace: options.namespace, name: options.name },
    settings,
    isUseful: tap.veth === true,
    mayReplace: tap.movedFrom === undefined,
  };
}

/** Reports whether the interface is the host's own. It stays a TAP, and its veth lies beside it. */
export const isOfHost = (tap: TapSettings): boolean => tap.isHost === true || tap.isTransit === true;

/** Completes an open TAP that has no veth to a sandbox. A gateway's veth is only for speed, so the gateway works without. */
export async function withVethBeside(fd: number, tap: TapSettings, veths: Veths | null): Promise<OpenTap> {
  if (veths === null || !isOfHost(tap) || tap.veth !== true) return { fd, veth: 0 };
  return await connectGateway(veths, tap.interfaceName).then(
    (veth) => ({ fd, veth }),
    (error: Error) => ({ fd, veth: 0, whyNoVeth: error.message }),
  );
}

/** eth2 comes before eth10. */
const inOrder = (a: TapSettings, b: TapSettings): number =>
  Number(a.isLast ?? false) - Number(b.isLast ?? false) ||
  a.interfaceName.length - b.interfaceName.length ||
  (a.interfaceName < b.interfaceName ? -1 : 1);

/**
 * Does `openTapPort` for many TAPs in few steps. Null where it failed: `openTapPort` returns the reason. The interfaces of one sandbox are
 * created in the order of their names, because programs take the one with the lowest index for the first.
 */
export async function openTapPorts(taps: readonly TapSettings[], veths: Veths | null): Promise<(OpenTap | null)[]> {
  const rounds: TapSettings[][] = [];
  const counts = new Map<string | null, number>();
  for (const tap of [...taps].sort(inOrder)) {
    const round = tap.namespacePath === null ? 0 : (counts.get(tap.namespacePath) ?? 0);
    counts.set(tap.namespacePath, round + 1);
    if (round === rounds.length) rounds.push([]);
    rounds[round]!.push(tap);
  }
  const opened = new Map<TapSettings, OpenTap | null>();
  for (const round of rounds) for (const [i, tap] of (await openTogether(round, veths)).entries()) opened.set(round[i]!, tap);
  return taps.map((tap) => opened.get(tap) ?? null);
}

async function openTogether(taps: readonly TapSettings[], veths: Veths | null): Promise<(OpenTap | null)[]> {
  const sandboxes = veths === null ? [] : taps.filter((tap) => !isOfHost(tap));
  const plugged = veths === null ? [] : await openVeths(veths, sandboxes.map(vethRequestOf));
  const opened = new Map(sandboxes.map((tap, i) => [tap, plugged[i] ?? null]));
  const others = taps.filter((tap) => (opened.get(tap) ?? null) === null);
  const fds = others.length === 0 ? [] : await native().openTaps(others.map(requestOf));
  const rest = new Map(others.map((tap, i) => [tap, fds[i] ?? null]));
  return await Promise.all(
    taps.map(async (tap) => {
      const veth = opened.get(tap) ?? null;
      if (veth !== null) return { fd: veth.fd!, veth: veth.index };
      const fd = rest.get(tap) ?? null;
      return fd === null ? null : await withVethBeside(fd, tap, veths);
    }),
  );
}

/** Creates the TAP or attaches to an existing one, and sets MAC, MTU and queue length. */
export async function openTapPort(tap: TapSettings, veths: Veths | null): Promise<OpenTap> {
  try {
    const veth = veths === null || isOfHost(tap) ? null : await openVeth(veths, vethRequestOf(tap));
    if (veth !== null) return { fd: veth.fd!, veth: veth.index };
    const { options, settings } = requestOf(tap);
    return await withVethBeside(await native().openTap(options, settings), tap, veths);
  } catch (error) {
    if (errnoOf(error) === "ENOENT" && !existsSync(TUN)) throw unavailable(`cannot open ${where(tap)}: ${TUN} is missing: ${TO_GET_TUN}`);
    throw portError(`cannot open ${where(tap)}`, error, remedies(tap));
  }
}

/** Corrects the MAC, MTU and queue length of an existing TAP. */
export async function configureTapPort(tap: TapSettings): Promise<void> {
  try {
    await native().configureInterface(tap.namespacePath, {
      name: tap.interfaceName,
      mac: tap.mac,
      mtuBytes: tap.mtuBytes,
      txQueueLength: TX_QUEUE_LENGTH,
    });
  } catch (error) {
    throw portError(`cannot configure ${where(tap)}`, error, remedies(tap));
  }
}

/** Deletes the interface and closes its descriptors. If the namespace is gone, so are its interfaces, which isn't an error. */
export async function deleteTapPort(namespacePath: string | null, interfaceName: string, fds: readonly number[]): Promise<void> {
  try {
    await native().deleteLink(namespacePath, interfaceName);
  } catch (error) {
    const errno = errnoOf(error);
    const gone = namespacePath !== null && (errno === "ENOENT" || errno === "EINVAL");
    if (!gone) throw portError(`cannot delete ${where({ namespacePath, interfaceName })}`, error);
  } finally {
    await closeFds(fds);
  }
}

/** Rejects before Linux 5.0. */
export const setTapCarrier = (fd: number, isOn: boolean): Promise<void> => native().setTapCarrier(fd, isOn);
