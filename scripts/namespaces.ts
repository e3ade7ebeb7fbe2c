// Finds out whether this process can create network namespaces and TAPs: as root, or in a user namespace. The tests, the demo and
// `npm run try` need that. This file uses only modules of Node, because it runs before node_modules exists.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { ROOT, run, StepError } from "./steps.mjs";

const TUN = "/dev/net/tun";
const IN_CONTAINER = "start the container with `docker run --privileged`";
const AS_ROOT = "run the command as root, which in a container also needs `docker run --privileged`";
const NOT_LINUX = "only Linux has network namespaces: use a Linux VM";
const CAP_NET_ADMIN = 12n;

/**
 * The prefix of a command that is root of its own network, and has its own /run for the names of namespaces. All that it creates ends with
 * it, because it also has its own processes. The shell stays as their first one, to collect orphans.
 */
const IN_USER_NAMESPACE = [
  ..."unshare --user --map-root-user --net --mount --pid --fork --kill-child --mount-proc sh -ec".split(" "),
  'mount -t tmpfs tmpfs /run; ip link set lo up; "$@"; exit',
  "sh",
];

/** Returns the last line that a command prints if it fails, or null. */
export const failureOf = (argv: string[]): Promise<string | null> =>
  run(argv).then(
    () => null,
    (error: StepError) => error.output.trim().split("\n").at(-1) || error.message,
  );

/** Returns why TAPs can't be created, with the remedy, or null. */
function tunProblem() {
  if (!existsSync(TUN)) return `${TUN} is missing: run \`modprobe tun\` on the host, or ${IN_CONTAINER}`;
  try {
    closeSync(openSync(TUN, "r+"));
    return null;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "EACCES") return `this user may not open ${TUN}: run the command as root, or give that device its usual mode, 0666`;
    return `${TUN} can't be opened (${code}): run \`modprobe tun\` on the host, or ${IN_CONTAINER}`;
  }
}

/** Returns why this process can't create namespaces and TAPs as root, with the remedy, or null. */
export async function rootProblem(): Promise<string | null> {
  if (process.platform !== "linux") return NOT_LINUX;
  if (process.getuid?.() !== 0) return "this user isn't root: run the command as root";
  const capabilities = BigInt(`0x${/^CapEff:\s*(\w+)/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1] ?? 0}`);
  const failure = (capabilities >> CAP_NET_ADMIN) & 1n ? await failureOf(["unshare", "--net", "--mount", "true"]) : "no CAP_NET_ADMIN";
  if (failure === null) return tunProblem();
  return `root may not create network namespaces here (${failure}): ${IN_CONTAINER}, or use a virtual machine`;
}

/** Returns the prefix for a command that creates namespaces and TAPs, which is empty for root. If there is no way, `problem` says why. */
export async function namespaceAccess(): Promise<{ prefix: string[]; problem: string | null }> {
  if (process.platform !== "linux") return { prefix: [], problem: NOT_LINUX };
  const asRoot = await rootProblem();
  if (asRoot === null) return { prefix: [], problem: null };
  // `ls` fails if the new /run hides the checkout or Node.
  const failure = await failureOf([...IN_USER_NAMESPACE, "ls", "-d", ROOT, process.execPath]);
  if (failure === null) return { prefix: IN_USER_NAMESPACE, problem: tunProblem() };
  return {
    prefix: [],
    problem: process.getuid?.() === 0 ? asRoot : `a user namespace can't be set up (${failure}): ${AS_ROOT}`,
  };
}

/**
 * Resolves when this script can create namespaces, and `prepare` has run. Without root, `prepare` runs here, where it has the network, and
 * the script then starts again in a user namespace.
 */
export async function withNamespaces(prepare: () => Promise<unknown>): Promise<void> {
  if (process.env.WEFT_IN_USER_NAMESPACE === "1") return;
  const { prefix, problem } = await namespaceAccess();
  if (problem !== null) throw new StepError(`this command needs network namespaces and ${TUN}, but ${problem}`);
  await prepare();
  const [program, ...rest] = prefix;
  if (program === undefined) return;
  const child = spawn(program, [...rest, ...process.argv], { stdio: "inherit", env: { ...process.env, WEFT_IN_USER_NAMESPACE: "1" } });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => child.kill("SIGKILL"));
  const [code] = await once(child, "exit");
  process.exit(code ?? 1);
}
