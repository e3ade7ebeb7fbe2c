// Why the daemon's socket on this host doesn't answer, and what to do about it.
import { existsSync, realpathSync, statSync } from "node:fs";
import { userInfo } from "node:os";
import { whyCpuIsTooOld } from "../base/cpu.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import { hostGroups } from "../base/groups.ts";
import { command, remedy, say } from "../base/phrase.ts";
import { TO_GET_TUN } from "../base/platform.ts";
import { portableSocket } from "../config/socket.ts";
import { IMPOSTOR } from "../system/channels/keyed-pipes.ts";
import { channels } from "../system/local-channel.ts";
import { isService, startCommand } from "./start-command.ts";

/** `details`: the message of gRPC or of Node. `hostOption`: for weft-cli, which can't start a daemon: how its user names another host. */
export function unreachable(socketPath: string, details: string, hostOption?: string): WeftError {
  if (/^\w+:\/\//.test(socketPath))
    return unavailable(
      `cannot reach the weft daemon at ${socketPath}: it only has a Unix socket; name its host with -H, which reaches it over ssh`,
    );
  const at = `unix://${socketPath}`;
  // A daemon that can't start doesn't open its socket to the group docker either.
  const oldCpu = hostOption === undefined ? whyCpuIsTooOld() : null;
  if (oldCpu !== null) return unavailable(oldCpu, { missing: "simd" });
  if (isService(socketPath) && !existsSync("/dev/net/tun"))
    return unavailable(say`the weft daemon can't start, because /dev/net/tun is missing: ${remedy`${TO_GET_TUN}`}`);
  if (details.includes(IMPOSTOR))
    return unavailable(
      say`cannot reach the weft daemon at ${at}: another program answers in its place, and has been sent nothing; ${remedy`start the daemon again`}`,
    );
  if (/EACCES|EPERM/.test(details)) {
    return new WeftError(
      "PERMISSION_DENIED",
      say`no permission to talk to the weft daemon at ${at}: ${remedy`${accessRemedy(socketPath)}`}`,
    );
  }
  if (/ECONNREFUSED|ENOENT|ENOTDIR|ENOTSOCK/.test(details)) {
    if (isOtherFile(socketPath))
      return unavailable(say`cannot reach the weft daemon at ${at}: this isn't a socket; ${remedy`set the right one with --socket`}`);
    const advice =
      hostOption === undefined || isService(socketPath) || socketPath === portableSocket(process.env)
        ? remedy`is it running? start it with ${command(startCommand(socketPath))}`
        : remedy`is it running? weft-cli has no daemon: name a host that runs one, with ${hostOption} or WEFT_HOST`;
    return unavailable(say`cannot reach the weft daemon at ${at}: ${advice}`, { missing: "daemon" });
  }
  // The server accepted the connection, but doesn't speak HTTP/2 or closed it.
  if (/No connection established/.test(details)) {
    if (isService(socketPath))
      return unavailable(
        say`cannot reach the weft daemon at ${at}: it is stopping or can't start; ${remedy`\`systemctl status weft\` shows why`}`,
      );
    return unavailable(
      say`cannot reach the weft daemon at ${at}: it is stopping, or another program listens there; ${remedy`try again, or set the right socket with --socket`}`,
    );
  }
  return unavailable(`the weft daemon at ${at} exited during the call: its log shows why`);
}

const AS_ROOT = "run as root";
const GROUP_WRITES = 0o020;

/** A process gets its groups at the login, so a new member of the socket's group doesn't have it yet. */
function accessRemedy(socketPath: string): string {
  try {
    const { gid, mode } = statSync(socketPath);
    const group = hostGroups().find((one) => one.gid === gid);
    if (group === undefined || gid === 0 || (mode & GROUP_WRITES) === 0 || process.getgroups?.().includes(gid)) return AS_ROOT;
    const { username } = userInfo();
    if (group.members.includes(username))
      return `this login is older than your membership in the group ${group.name}: log in again, or run \`newgrp ${group.name}\``;
    return `${AS_ROOT}, or join the group ${group.name}, which is as powerful: run \`sudo usermod -aG ${group.name} ${username}\`, and log in again`;
  } catch {
    return AS_ROOT;
  }
}

/** Reports whether the path exists and isn't a socket. */
function isOtherFile(path: string): boolean {
  try {
    return !channels.exists(realpathSync(path));
  } catch {
    return false;
  }
}
