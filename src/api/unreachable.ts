// Why the daemon's socket on this host doesn't answer, and what to do about it.
import { statSync } from "node:fs";
import { unavailable, WeftError } from "../base/errors.ts";
import { isService, startCommand } from "./start-command.ts";

/** `details`: the message of gRPC or of Node. */
export function unreachable(socketPath: string, details: string): WeftError {
  if (/^\w+:\/\//.test(socketPath))
    return unavailable(
      `cannot reach the weft daemon at ${socketPath}: it only has a Unix socket; name its host with -H, which reaches it over ssh`,
    );
  const at = `unix://${socketPath}`;
  if (/EACCES|EPERM/.test(details)) {
    return new WeftError("PERMISSION_DENIED", `no permission to talk to the weft daemon at ${at}: run as root`);
  }
  if (/ECONNREFUSED|ENOENT|ENOTDIR/.test(details)) {
    if (isOtherFile(socketPath))
      return unavailable(`cannot reach the weft daemon at ${at}: this isn't a socket; set the right one with --socket`);
    return unavailable(`cannot reach the weft daemon at ${at}: is it running? start it with \`${startCommand(socketPath)}\``);
  }
  // The server accepted the connection, but doesn't speak HTTP/2 or closed it.
  if (/No connection established/.test(details)) {
    if (isService(socketPath))
      return unavailable(`cannot reach the weft daemon at ${at}: it is stopping or can't start; \`systemctl status weft\` shows why`);
    return unavailable(
      `cannot reach the weft daemon at ${at}: it is stopping, or another program listens there; try again, or set the right socket with --socket`,
    );
  }
  return unavailable(`the weft daemon at ${at} exited during the call: its log shows why`);
}

/** Reports whether the path exists and isn't a socket. */
function isOtherFile(path: string): boolean {
  try {
    return !statSync(path).isSocket();
  } catch {
    return false;
  }
}
