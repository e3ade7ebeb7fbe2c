// Runs two programs that have their own TCP stacks and no privileges, on two hosts: embedded hosts of Weft (program.mjs), or wireguard-go's
// netstack (bench/netstack). Each end is a process.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { inNamespace } from "../scripts/lab.mjs";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { soon } from "./mesh.mjs";
import { lab } from "./topology.mjs";

const NETSTACK_PATH = join(ROOT, "build/bench-tools/netstack");
const WITHOUT_CAPABILITIES = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];

/** The command of Weft's program. @param {string} [checkout] whose library it loads */
export const weftProgram = (checkout = ROOT) => [process.execPath, "--expose-gc", join(ROOT, "bench/program.mjs"), checkout];

/** @type {Promise<unknown> | undefined} */
let netstackBuilt;

/** The command of netstack's program. */
export async function netstackProgram() {
  netstackBuilt ??= run(["go", "build", "-o", NETSTACK_PATH, "."], { cwd: join(ROOT, "bench/netstack") });
  await netstackBuilt;
  return [NETSTACK_PATH];
}

/** @param {string} host @param {string[]} argv */
const on = (host, argv) => inNamespace(lab.namespacePath(host), [...WITHOUT_CAPABILITIES, ...argv]);

/** Returns the measurements that a program prints. @param {string} host @param {string[]} argv @returns {Promise<Record<string, number>>} */
export const measurementsOf = async (host, argv) => JSON.parse(await run(on(host, argv)));

/**
 * Runs a server on the host `${prefix}a`, while `work` runs clients on `${prefix}b`.
 * @template T
 * @param {string[]} program
 * @param {{ prefix: string, net: string }} hosts
 * @param {(client: (role: string, value: string | number) => Promise<Record<string, number>>) => Promise<T>} work
 */
export async function withServer(program, { prefix, net }, work) {
  // Node only lists a NIC once the kernel has noticed its carrier.
  for (const side of ["a", "b"]) await soon(() => run(on(prefix + side, ["sh", "-c", "ip link show underlay | grep -q 'state UP'"])));
  const [command = "", ...argv] = on(`${prefix}a`, [...program, "server", `${net}.1`]);
  const server = spawn(command, argv, { stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(server, "close");
  try {
    for await (const invitation of createInterface(server.stdout))
      return await work((role, value) => measurementsOf(`${prefix}b`, [...program, role, invitation, String(value)]));
    throw new StepError(`the server \`${program.join(" ")}\` has ended`);
  } finally {
    server.kill();
    await ended;
  }
}
