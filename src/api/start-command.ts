// The command that starts a daemon on this host, for remedies: systemd's if a package's service is installed, or else the program itself.
import { existsSync } from "node:fs";
import { IN_IMAGE, IS_ROOTLESS } from "../base/platform.ts";
import { DEFAULT_SOCKET, portableSocket } from "../config/socket.ts";
import { quotedPath } from "../system/advice.ts";
import { IS_LINUX } from "../system/name.ts";

/** This folder exists if systemd is running (sd_booted(3)). */
const SYSTEMD = "/run/systemd/system";
const UNIT_FOLDERS = ["/etc/systemd/system", SYSTEMD, "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/** Reports whether systemd starts the daemon that serves on this socket. The service uses the default socket. */
export function isService(socketPath: string, exists: (path: string) => boolean = existsSync): boolean {
  return socketPath === DEFAULT_SOCKET && exists(SYSTEMD) && UNIT_FOLDERS.some((folder) => exists(`${folder}/weft.service`));
}

/** `isRootless`: whether bin/rootless started this command for an ordinary user. */
export function startCommand(socketPath: string, exists?: (path: string) => boolean, isRootless = IS_ROOTLESS): string {
  if (isService(socketPath, exists)) return "systemctl start weft";
  if (socketPath === portableSocket(process.env)) return "weft daemon --portable";
  if (!IS_LINUX) return `weft daemon --portable --socket ${quotedPath(socketPath)}`;
  if (IN_IMAGE) return "docker restart weft";
  return isRootless && socketPath !== DEFAULT_SOCKET ? "weft daemon --rootless" : "weft daemon";
}
