// How many files and sockets this process can open. Node has no call for that.
import { execFileSync } from "node:child_process";
import { orNull } from "../base/errors.ts";
import { readText } from "../base/read-text.ts";
import { IS_MACOS, IS_WINDOWS } from "./name.ts";

const LINUX_DEFAULT = 1024;
/** OPEN_MAX, which every Mac allows. Node raises its own limit as far as it may. */
const MACOS_DEFAULT = 10_240;
/** Windows has no such limit for sockets, but only this many ports for outgoing connections. */
const WINDOWS_PORTS = 16_384;

let ofMacos: number | undefined;

/** The shell inherits the process's limit. The kernel has another one, which also applies if the first is "unlimited". */
function askMacos(): number {
  const script = `ulimit -n; /usr/sbin/sysctl -n kern.maxfilesperproc || echo ${MACOS_DEFAULT}`;
  const answer = orNull(() => execFileSync("/bin/sh", ["-c", script], { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] }));
  const limits = answer?.match(/^\d+$/gm)?.map(Number) ?? [MACOS_DEFAULT];
  return Math.min(...limits);
}

/** How many files the daemon can open. What others can make it open, such as connections and DNS queries, is limited to a part of them. */
export function descriptorLimit(): number {
  if (IS_WINDOWS) return WINDOWS_PORTS;
  if (IS_MACOS) {
    ofMacos ??= askMacos();
    return ofMacos;
  }
  const [, soft] = /^Max open files\s+(\d+)/m.exec(readText("/proc/self/limits") ?? "") ?? [];
  return soft === undefined ? LINUX_DEFAULT : Number(soft);
}
