// Checks a request for a virtual machine, and chooses the paths of its NICs' sockets.
import { join } from "node:path";
import { MTU_MIN } from "../../../wasm/shared/limits.ts";
import { invalidArgument, unavailable } from "../../base/errors.ts";
import { shortId } from "../../base/text.ts";
import type { Machine, SandboxRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import type { CreateSandboxRequest } from "../types.ts";

/** What NICs accept by default. */
export const MACHINE_MTU_BYTES = 1500;
/** QEMU closes a stream that has longer frames. */
const MTU_MAX_BYTES = 65_520;
/** Linux accepts no longer host names, nor longer labels. */
const HOSTNAME_BYTES = 63;
/** The kernel's limit for a socket's path (unix(7)), minus the terminating zero. */
const PATH_BYTES = 107;
/** The longest interface name, followed by a socket's suffix. */
const CARD_BYTES = "/123456789012345.datagram".length;

/** Returns the settings that make the new sandbox a virtual machine; undefined if the request doesn't ask for one. */
export function requestedMachine(
  context: Pick<ViewContext, "state" | "machines">,
  { machine, ...request }: CreateSandboxRequest,
  { id, name }: Pick<SandboxRecord, "id" | "name">,
): Machine | undefined {
  if (machine === undefined) return undefined;
  if (context.machines === undefined) {
    throw unavailable("virtual machines need a folder for their sockets: start the daemon with a --socket that is a file");
  }
  const useless = (["namespacePath", "program", "removeOnExit", "extraHosts", "sysctls", "environment"] as const).find((key) => {
    const value = request[key];
    return value !== undefined && value !== false && (typeof value !== "object" || Object.keys(value).length > 0);
  });
  if (useless !== undefined) throw invalidArgument(`${useless} only works for sandboxes with programs, not for a virtual machine`);
  const { ownerUid = 0, mtuBytes = MACHINE_MTU_BYTES, taps = false } = machine;
  if (mtuBytes < MTU_MIN || mtuBytes > MTU_MAX_BYTES) {
    throw invalidArgument(`invalid MTU ${mtuBytes}: use ${MTU_MIN} to ${MTU_MAX_BYTES} bytes for a virtual machine's NIC`);
  }
  const folder = freeFolder(context.machines.folder, context, { id, name });
  return { folder, ownerUid: context.machines.userOf(ownerUid), mtuBytes, ...(taps ? { hasTaps: true } : {}) };
}

/** A machine's default host name: its name, or its id if the name isn't a valid host name (RFC 952 and 1123). */
export const machineHostname = (name: string, id: string): string =>
  name.length <= HOSTNAME_BYTES && name.split(".").every((label) => /^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/i.test(label)) ? name : shortId(id);

/** The machine's name, or its id if the name is too long or if a renamed machine still has the folder. */
function freeFolder(parent: string, { state }: Pick<ViewContext, "state">, { id, name }: Pick<SandboxRecord, "id" | "name">): string {
  const folder = join(parent, name);
  const isTaken = [...state.sandboxes.values()].some(({ machine }) => machine?.folder === folder);
  return isTaken || Buffer.byteLength(folder) + CARD_BYTES > PATH_BYTES ? join(parent, shortId(id)) : folder;
}
