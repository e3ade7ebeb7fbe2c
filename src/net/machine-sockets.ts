// The names of the sockets of NICs, and of QEMU's monitor. Each virtual machine has one folder for them.
import { shellWord } from "../base/shell-word.ts";

const EXTENSION = ".datagram";

export interface MachineSockets {
  /** One Ethernet frame per datagram. */
  readonly datagram: string;
  /** The frame's length in four bytes, big-endian, then the frame. */
  readonly stream: string;
  /** The machine's own socket, for datagrams. */
  readonly machine: string;
}

/** `path`: the socket for datagrams. */
export function machineSockets(path: string): MachineSockets {
  const base = path.slice(0, -EXTENSION.length);
  return { datagram: path, stream: `${base}.stream`, machine: `${base}.machine` };
}

/** Where QEMU has to listen for QMP, so that the machine can sleep. */
export const monitorPath = (folder: string): string => `${folder}/qmp`;

/** QEMU's options for that. */
export const monitorWords = (path: string): string => `-qmp unix:${qemuPath(path)},server=on,wait=off`;

/** Returns a path as a part of QEMU's options on a shell's command line. There, a comma in a value is written twice. */
export const qemuPath = (path: string): string => shellWord(path.replaceAll(",", ",,"));
