// Takes from a test what it hasn't declared (needs.ts), although this machine has it: TUN, root's capabilities, the machine's network
// and IPv6. A test that depends on one of them then fails for its author and in the gate, instead of only in somebody's container.
//
// Setting this up needs root. test/support/vitest/confined-pool.ts starts vitest's workers with these prefixes.
import { statSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { failureOf } from "../../scripts/namespaces.ts";
import { ROOT } from "../../scripts/steps.mjs";

/** "1" tells vitest.config.ts to confine the workers. */
export const CONFINED = "WEFT_TEST_CONFINED";

/** Reports whether root owns the path and all folders above it. */
const isRoots = (path: string): boolean => statSync(path).uid === 0 && (path === "/" || isRoots(dirname(path)));

/** Returns the prefix of a confined command. The command keeps its pid, so that signals reach it. */
export function confinement({ hasIpv6 }: { hasIpv6: boolean }): string[] {
  // A test may become another user. Root may use a checkout or a Node in somebody else's home folder.
  const kept = ["setuid", "setgid", ...([ROOT, process.execPath, tmpdir()].every(isRoots) ? [] : ["dac_override"])];
  const script = [
    "mount -t tmpfs tmpfs /dev/net",
    // A kernel without IPv6 has no such file.
    `for file in /proc/sys/net/ipv6/conf/lo/disable_ipv6; do [ ! -e $file ] || echo ${hasIpv6 ? 0 : 1} > $file; done`,
    "ip link set lo up",
    `exec setpriv --inh-caps -all --bounding-set -all,${kept.map((name) => `+${name}`).join(",")} "$@"`,
  ];
  return ["unshare", "--mount", "--net", "sh", "-ec", script.join("\n"), "sh"];
}

/** Returns why tests can't be confined on this machine, or null. */
export const confinementProblem = () => failureOf([...confinement({ hasIpv6: false }), process.execPath, "--version"]);
