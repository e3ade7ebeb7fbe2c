// `npm run try`: builds what has changed, starts the daemon on a separate host, and opens a shell there in which `weft` talks to it. The
// host is a network namespace without an uplink, and is removed when the shell ends. A daemon of this machine isn't disturbed.
//
//   npm run try                                        a shell
//   npm run try -- weft run --rm -- ip address         one command
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "./build.ts";
import { Lab } from "./lab/lab.ts";
import { inNamespace } from "./lab/netns.ts";
import { withNamespaces } from "./namespaces.ts";
import { DEMO_PACKAGES, setup } from "./setup.ts";
import { dim, ROOT, report, run, StepError, step } from "./steps.mjs";

const lab = new Lab(process.env.WEFT_TRY_NAME || "weft-try");
const socket = join(lab.folder, "weft.sock");
const log = join(lab.folder, "daemon.log");
const host = lab.namespacePath("host");
const weft = join(ROOT, "bin/weft");

async function startDaemon() {
  await lab.addNamespace("host");
  lab.start(host, [weft, "daemon", "--socket", socket, "--state-dir", join(lab.folder, "state")], { log });
  try {
    await run([weft, "--socket", socket, "status", "--wait", "30s"]);
  } catch {
    throw new StepError("the daemon didn't start", readFileSync(log, "utf8"));
  }
}

/** Runs a program on this terminal, and returns its exit code. */
async function inHost(argv: string[]) {
  const [program, ...rest] = inNamespace(host, argv);
  const env = { ...process.env, PATH: `${join(ROOT, "bin")}:${process.env.PATH}`, WEFT_SOCKET: socket };
  const child = spawn(program, rest, { stdio: "inherit", env });
  const [code] = await once(child, "exit");
  return code ?? 1;
}

const command = process.argv.slice(2);
let code = 1;
try {
  await withNamespaces(() => setup({ packages: DEMO_PACKAGES }).then(() => build()));
  lab.claim();
  await step("daemon", startDaemon);
  if (command.length === 0) console.log(`\nThis shell is on the host. The daemon logs to ${log}. ${dim("exit removes everything")}\n`);
  code = await inHost(command.length === 0 ? [process.env.SHELL || "/bin/sh"] : command);
} catch (error) {
  report(error);
}
await lab.tearDown();
process.exit(code);
