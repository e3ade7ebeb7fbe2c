// Enters and finds network namespaces.
//
// Programs enter one by `nsenter --net=`. `ip netns exec` would also create a private mount namespace. Other processes wouldn't see the
// namespaces that a daemon mounts there, and these would disappear with it.
import { readFileSync } from "node:fs";

/** Returns the path of a namespace that `ip netns add` has created. */
export const netnsPath = (name: string): string => `/run/netns/${name}`;

/** Returns the command that runs `argv` in the namespace at this path. */
export const inNamespace = (path: string, argv: readonly string[]): [string, ...string[]] => ["nsenter", `--net=${path}`, ...argv];

/** Returns the paths of mounted namespaces that begin with `prefix`. */
export function namespaceMounts(prefix: string): string[] {
  return readFileSync("/proc/self/mountinfo", "utf8")
    .split("\n")
    .filter((line) => line.includes(" - nsfs "))
    .map((line) => line.split(" ")[4] ?? "")
    .filter((path) => path.startsWith(prefix));
}
