// The sockets of a virtual machine's NIC. The program that runs the machine uses whichever it supports:
//
//   eth0.datagram   one Ethernet frame per datagram; the answers go to eth0.machine, or to where the machine sends from
//   eth0.stream     the frame's length in four bytes, big-endian, then the frame
//
// They are in a folder that belongs to the machine's owner. Programs that support neither get a TAP on the host, and only need the folder
// for the socket of QEMU's monitor.
import { chownSync, lstatSync, mkdirSync, readdirSync, rmdirSync, unlinkSync } from "node:fs";
import { dirname } from "node:path";
import { forbidden } from "../base/errors.ts";
import { machineSockets } from "../net/machine-sockets.ts";
import { native } from "./native.ts";
import { closeFds, portError } from "./port.ts";
import { deleteTapPort } from "./tap.ts";

export interface MachineAttachment {
  /** Path of the socket for datagrams. */
  readonly path: string;
  /** The host's TAP that the machine uses instead of sockets. */
  readonly tap?: string;
  readonly mtuBytes: number;
  readonly ownerUid: number;
  readonly namespacePath: string;
}

export async function openMachinePort({ path, tap, ownerUid, namespacePath, mtuBytes }: MachineAttachment): Promise<number> {
  try {
    makeOwnedFolder(dirname(path), ownerUid);
    if (tap !== undefined) return await native().openMachineTap({ name: tap, ownerUid, mtuBytes });
    return await native().openMachine({ namespace: namespacePath, path, ownerUid });
  } catch (error) {
    if (tap !== undefined) throw portError(`cannot open interface ${tap} for a virtual machine`, error);
    throw portError(`cannot open socket ${path} for a virtual machine`, error, {
      ENAMETOOLONG: "its path has more than 107 bytes: use a shorter name for the machine",
      EADDRINUSE: "it exists and isn't a socket: remove it",
      EACCES: `user ${ownerUid} can't reach its folder: make the folders above it accessible to everyone (chmod a+x)`,
    });
  }
}

/** Closes the descriptors, and removes the TAP, or else the sockets, and their folder if that leaves it empty. */
export async function closeMachinePort({ path, tap }: Pick<MachineAttachment, "path" | "tap">, fds: readonly number[]): Promise<void> {
  if (tap !== undefined) return await deleteTapPort(null, tap, fds);
  await closeFds(fds);
  for (const socket of Object.values(machineSockets(path))) {
    if (lstatSync(socket, { throwIfNoEntry: false })?.isSocket()) unlinkSync(socket);
  }
  const folder = dirname(path);
  if (readdirSync(folder).length === 0) rmdirSync(folder);
}

/** Creates the folder. An existing folder must belong to the owner or to the daemon's user. */
function makeOwnedFolder(folder: string, ownerUid: number): void {
  mkdirSync(dirname(folder), { recursive: true, mode: 0o755 });
  const existing = lstatSync(folder, { throwIfNoEntry: false });
  if (existing === undefined) mkdirSync(folder, { mode: 0o750 });
  else if (!existing.isDirectory() || (existing.uid !== ownerUid && existing.uid !== process.getuid?.())) {
    throw forbidden(`${folder} isn't a folder of user ${ownerUid}: remove it`);
  }
  if (existing?.uid !== ownerUid) chownSync(folder, ownerUid, -1);
}
