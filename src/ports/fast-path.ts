// The fast path (native/src/fast_path), for the data path.

import type { SecondPort } from "../net/second-port.ts";
import { type Native, native } from "./native.ts";
import { prepareVeths } from "./veths.ts";

/** Ports and bridge domains have the engine's numbers. */
export type Programs = Pick<
  Native,
  | "allowOutages"
  | "beginOutage"
  | "bridgedConnections"
  | "completeDomain"
  | "forgetPeers"
  | "writeStationTable"
  | "raiseGenerations"
  | "setPlainDomains"
  | "kernelCounts"
  | "forgetKernelCounts"
  | "fastPathFigures"
  | "refusedPaths"
  | "unansweredPaths"
>;

/** Loads the kernel's programs, and creates the namespace of all veths unless it exists. Rejects with the kernel's reason. */
export async function loadPrograms(veths: string): Promise<Programs> {
  await prepareVeths(veths);
  return native();
}

/** Leaves an earlier daemon's programs on existing veths until `replacePrograms`. */
export const keepPrograms = (): void => native().keepPrograms();

export const replacePrograms = (veths: string): Promise<void> => native().replacePrograms(veths);

/** The kernel's way to other hosts. */
export interface Uplinks {
  /**
   * `isWanted`: whether the kernel forwards flows to and from other hosts. Otherwise only removes what a daemon that crashed has left.
   * Resolves with the reason why it doesn't although that is wanted, or with "".
   */
  connect(veths: string, isWanted: boolean, secondPort: SecondPort | null): Promise<string>;
  /** Reports whether the veth for these flows exists and is up. */
  areConnected(): Promise<boolean>;
  release(): Promise<void>;
  /** Ends this daemon's use of it, and lets the kernel go on forwarding. */
  leave(): Promise<void>;
}

/** Of the veth's end on the host (native/src/fast_path/uplinks.rs). */
const TRUNK = "wftrunk";

export const uplinks: Uplinks = {
  async connect(veths, isWanted, secondPort) {
    if (isWanted) return await native().connectUplinks(veths, secondPort?.port ?? 0, secondPort?.cookie ?? 0);
    await native().releaseUplinks();
    return "";
  },
  areConnected: async () => (await native().links(null)).some(({ name, up }) => name === TRUNK && up),
  release: () => native().releaseUplinks(),
  leave: () => native().leaveUplinks(),
};

/** From the index of a gateway's veth to that of its end on the host (native/bpf/forward.c). */
const ON_HOST = 0x20000000;

/** Reports whether the veths that `connectGateway` has returned still exist, and are up. */
export async function areGatewaysConnected(veths: readonly number[]): Promise<boolean> {
  if (veths.length === 0) return true;
  const links = await native().links(null);
  const up = new Set(links.filter((link) => link.up).map(({ index }) => index));
  return veths.every((veth) => up.has(veth + ON_HOST));
}

/** Deletes the namespace, with all veths. */
export const removeVeths = (veths: string): Promise<void> => native().deleteNamespace(veths);

/** From the index of a sandbox's veth to that of its TAP. */
const TAPS = 0x40000000;

/** Deletes the namespace if no sandbox has a veth, and reports whether it did. */
export async function removeUnusedVeths(veths: string): Promise<boolean> {
  const isUnused = (await native().links(veths)).every(({ index }) => index < TAPS);
  if (isUnused) await removeVeths(veths);
  return isUnused;
}

/** Reports whether an earlier daemon has used veths, which sandboxes may still have. */
export const haveVeths = (veths: string): boolean => native().namespaceInode(veths) !== null;
