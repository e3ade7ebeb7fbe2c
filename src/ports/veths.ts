// Veths connect sandboxes with the engine, so that the kernel can forward flows that the engine has judged (native/src/fast_path). eth0 of
// a sandbox is one end. The other end and the TAP that the engine reads are in a namespace of their own, where neither the sandbox nor the
// host's programs see them.
//
// Nothing is stored about them: the kernel says where the other end of an interface is. So a daemon handles both kinds of sandboxes: those
// with veths, and those with a TAP inside, whatever its own settings are.
import { mkdirSync, writeFileSync } from "node:fs";
import { totalmem } from "node:os";
import { dirname } from "node:path";
import { type LinkSettings, native, type VethOptions } from "./native.ts";

export interface Veths {
  /** The namespace of all veths. */
  readonly namespacePath: string;
  /** Whether new sandboxes get one. */
  readonly areWanted: boolean;
}

/** A veth's index, and the TAP's descriptor unless it was left to the caller. */
export interface OpenVeth {
  readonly index: number;
  readonly fd: number | null;
}

export interface VethRequest {
  readonly options: Omit<VethOptions, "veths" | "create" | "replace" | "open">;
  readonly settings: LinkSettings;
  /** Whether the port benefits from one. */
  readonly isUseful: boolean;
  /** Whether a veth that a daemon with another state directory has left may be replaced, because the caller configures the new one. */
  readonly mayReplace?: boolean;
}

/** IPv6 would send packets by itself. */
const SYSCTLS = { "net.ipv6.conf.default.disable_ipv6": "1", "net.ipv6.conf.all.disable_ipv6": "1" };

const [FLOWS_MIN, FLOWS_MAX] = [8192, 65_536];
const MEMORY_FOR_FLOW = 512 << 10;

/**
 * How many flows the kernel can know on a host with this much memory: a power of two. Each takes 280 bytes from the start, and twice that
 * during a restart. Flows that don't fit pass the engine again.
 */
export const flowTableSize = (memoryBytes: number): number =>
  Math.min(Math.max(2 ** Math.floor(Math.log2(memoryBytes / MEMORY_FOR_FLOW)), FLOWS_MIN), FLOWS_MAX);

/** Creates the namespace unless it exists, and loads the kernel's programs. Throws if the kernel refuses them. */
export async function prepareVeths(namespacePath: string): Promise<void> {
  if (native().namespaceInode(namespacePath) === null) {
    mkdirSync(dirname(namespacePath), { recursive: true });
    await native().createNamespace(namespacePath, SYSCTLS);
  }
  await native().loadFastPath(namespacePath, flowTableSize(Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)));
}

const optionsOf = ({ namespacePath, areWanted }: Veths, { options, isUseful, mayReplace }: VethRequest, open: boolean): VethOptions => ({
  ...options,
  veths: namespacePath,
  create: areWanted && isUseful,
  replace: open && mayReplace === true,
  open,
});

/** Opens the veth of a sandbox's interface, or creates it. Null: the interface has to be opened as a TAP. */
export async function openVeth(veths: Veths, request: VethRequest): Promise<OpenVeth | null> {
  return await native().openVeth(optionsOf(veths, request, true), request.settings);
}

/** The same for many in one call. Null also means a failure: `openVeth` throws the reason. */
export async function openVeths(veths: Veths, requests: readonly VethRequest[]): Promise<(OpenVeth | null)[]> {
  return await native().openVeths(requests.map((one) => ({ options: optionsOf(veths, one, true), settings: one.settings })));
}

/** Connects the gateway of a network, which stays a TAP of the host. Returns the veth's index, or 0 if it has none. */
export async function connectGateway({ namespacePath, areWanted }: Veths, name: string): Promise<number> {
  const index = (await native().connectGateway(name, namespacePath, areWanted)) ?? 0;
  if (index !== 0) keepNeighbors(name);
  return index;
}

/**
 * Without a daemon, a TAP has no carrier, and the kernel forgets all neighbours there. Known flows need them, and nobody would answer the
 * host's question for their MACs. Before Linux 5.16 this can't be changed.
 */
function keepNeighbors(gateway: string): void {
  for (const name of [`ipv4/conf/${gateway}/arp_evict_nocarrier`, `ipv6/conf/${gateway}/ndisc_evict_nocarrier`]) {
    try {
      writeFileSync(`/proc/sys/net/${name}`, "0");
    } catch {
      // an earlier kernel, or one without IPv6
    }
  }
}

/** Connects the kernel's programs with a veth whose TAP another daemon still has open. Null: there is no veth. */
export async function findVeth(veths: Veths, request: VethRequest): Promise<{ readonly index: number; readonly tap: string } | null> {
  const found = await native().openVeth({ ...optionsOf(veths, request, false), create: false }, request.settings);
  return found === null ? null : { index: found.index, tap: `t${found.index}` };
}
