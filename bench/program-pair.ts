// Runs two programs that have their own TCP stacks and no privileges, on two hosts: embedded hosts of Weft (program.ts), or wireguard-go's
// netstack (bench/netstack). Each end is a process.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { inNamespace } from "../scripts/lab/netns.ts";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { soon } from "./time.ts";
import { lab } from "./topology.ts";

const NETSTACK_PATH = join(ROOT, "build/bench-tools/netstack");
const WITHOUT_CAPABILITIES = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];

/**
 * The command of Weft's program.
 * @param checkout whose library it loads
 */
export const weftProgram = (checkout: string = ROOT): string[] => [
  process.execPath,
  "--expose-gc",
  join(ROOT, "bench/program.ts"),
  checkout,
];

let netstackBuilt: Promise<unknown> | undefined;

/** The command of netstack's program. */
export async function netstackProgram(): Promise<string[]> {
  netstackBuilt ??= run(["go", "build", "-o", NETSTACK_PATH, "."], { cwd: join(ROOT, "bench/netstack") });
  await netstackBuilt;
  return [NETSTACK_PATH];
}

const on = (host: string, argv: string[]) => inNamespace(lab.namespacePath(host), [...WITHOUT_CAPABILITIES, ...argv]);

/** Returns the measurements that a program prints. */
export const measurementsOf = async (host: string, argv: string[]): Promise<Record<string, number>> =>
  JSON.parse(await run(on(host, argv)));

/** Runs a server on the host `${prefix}a`, while `work` runs clients on `${prefix}b`. */
export async function withServer<T>(
  program: string[],
  { prefix, net }: { prefix: string; net: string },
  work: (client: (role: string, value: string | number) => Promise<Record<string, number>>) => Promise<T>,
): Promise<T> {
  // Node only lists a NIC once the kernel has noticed its carrier.
  for (const side of ["a", "b"]) await soon(() => run(on(prefix + side, ["sh", "-c", "ip link show underlay | grep -q 'state UP'"])));
  const [command, ...argv] = on(`${prefix}a`, [...program, "server", `${net}.1`]);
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
