// Finds out whether a client is attached to one of podman's containers, as `podman run` without -d and `podman start -a` are. The
// container's monitor, conmon, has a connection on its socket "attach" for each of them.
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { orNull } from "../base/errors.ts";

/**
 * A row of /proc/net/unix: the number of references, SOCK_SEQPACKET, SS_CONNECTED, the inode and the path. conmon keeps the connection of a
 * client that has exited until it next writes to it. Such a socket has lost its peer's reference, which leaves two.
 */
const CONNECTION = /: (?!0+2 )\w+ \w+ \w+ 0005 03 +(\d+) \S*\/attach$/gm;

/** Reports whether the conmon with this pid has a client. */
export function hasAttachedClient(conmon: number): boolean {
  const folder = `/proc/${conmon}`;
  const descriptors = orNull(() => readdirSync(`${folder}/fd`)) ?? [];
  const links = descriptors.map((fd) => orNull(() => readlinkSync(`${folder}/fd/${fd}`)));
  const sockets = orNull(() => readFileSync(`${folder}/net/unix`, "utf8")) ?? "";
  return [...sockets.matchAll(CONNECTION)].some(([, inode]) => links.includes(`socket:[${inode}]`));
}
