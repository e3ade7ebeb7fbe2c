// Known flows in the kernel (native/src/kernel), for the data path.
import { prepareCables } from "./cables.ts";
import { type Native, native } from "./native.ts";

/** Ports and bridge domains have the engine's numbers. */
export type KernelFlows = Pick<Native, "raiseGenerations" | "kernelCounts" | "forgetKernelCounts" | "knownFlowFigures" | "refusedPaths">;

/** Loads the kernel's programs, and creates the namespace of all cables unless it exists. Rejects with the kernel's reason. */
export async function loadKernelFlows(cables: string): Promise<KernelFlows> {
  await prepareCables(cables);
  return native();
}

/** The kernel's way to other hosts. */
export interface Uplinks {
  /**
   * `isWanted`: whether the kernel forwards flows to and from other hosts. Otherwise only removes what a daemon that crashed has left.
   * Resolves with the reason why it doesn't although that is wanted, or with "".
   */
  connect(cables: string, isWanted: boolean): Promise<string>;
  /** Reports whether the cable for these flows exists and is up. */
  areConnected(): Promise<boolean>;
  release(): Promise<void>;
}

/** Of the cable's end on the host (native/src/kernel/uplinks.rs). */
const TRUNK = "wftrunk";

export const uplinks: Uplinks = {
  async connect(cables, isWanted) {
    if (isWanted) return await native().connectUplinks(cables);
    await native().releaseUplinks();
    return "";
  },
  areConnected: async () => (await native().links(null)).some(({ name, up }) => name === TRUNK && up),
  release: () => native().releaseUplinks(),
};

/** From the index of a gateway's cable to that of its end on the host (native/bpf/forward.c). */
const ON_HOST = 0x20000000;

/** Reports whether the cables that `connectGateway` has returned still exist, and are up. */
export async function areGatewaysConnected(cables: readonly number[]): Promise<boolean> {
  if (cables.length === 0) return true;
  const links = await native().links(null);
  const up = new Set(links.filter((link) => link.up).map(({ index }) => index));
  return cables.every((cable) => up.has(cable + ON_HOST));
}

/** Deletes the namespace, with all cables. */
export const removeCables = (cables: string): Promise<void> => native().deleteNamespace(cables);

/** From the index of a sandbox's cable to that of its TAP. */
const TAPS = 0x40000000;

/** Deletes the namespace if no sandbox has a cable. */
export async function removeUnusedCables(cables: string): Promise<void> {
  const links = await native().links(cables);
  if (links.every(({ index }) => index < TAPS)) await removeCables(cables);
}

/** Reports whether an earlier daemon has used cables, which sandboxes may still have. */
export const haveCables = (cables: string): boolean => native().namespaceInode(cables) !== null;
