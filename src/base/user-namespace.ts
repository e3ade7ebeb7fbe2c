// Root in a user namespace can't load BPF or some nftables rules. That applies to rootless daemons and unprivileged LXC containers.
import { existsSync, readFileSync } from "node:fs";

/** Reports whether this process is outside the host's own user namespace. */
export function isInUserNamespace(): boolean {
  const path = "/proc/self/uid_map";
  return existsSync(path) && !/^\s*0\s+0\s+4294967295\s*$/.test(readFileSync(path, "utf8"));
}
