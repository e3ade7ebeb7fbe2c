// The lab of the demo, benchmarks and tests removes what it owns, also after its process was killed, and nothing else.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { Lab } from "../../../scripts/lab/lab.ts";
import { ended, identify, isRunning } from "../../../scripts/lab/processes.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { removeAbandonedLabs } from "../../support/lab/process-lab.ts";

const PREFIX = `weft-t${process.pid}`;
const SLEEP = ["sleep", "60"];

function labNamed(name: string): Lab {
  const lab = new Lab(name);
  onTestFinished(() => lab.tearDown());
  return lab;
}

/**
 * Starts a process whose lab has the namespace "a" and a program.
 * @param name may contain PID, which stands for that process's
 */
async function otherOwner(name: string) {
  const script = `import { Lab } from ${JSON.stringify(join(ROOT, "scripts/lab/lab.ts"))};
    const lab = new Lab(${JSON.stringify(name)}.replace("PID", process.pid));
    console.log(lab.start(await lab.addNamespace("a"), ${JSON.stringify(SLEEP)}, { log: "/dev/null" }));
    process.stdin.resume();`;
  const owner = spawn(process.execPath, ["--input-type=module", "--eval", script], { stdio: ["pipe", "pipe", "inherit"] });
  const exited = once(owner, "exit");
  onTestFinished(async () => void (await Promise.all([owner.stdin.end(), exited])));
  const [line] = await once(owner.stdout, "data");
  const lab = labNamed(name.replace("PID", String(owner.pid)));
  return { owner, exited, lab, program: identify(Number(line))! };
}

it("leaves the namespaces of a lab whose name begins with its own", async () => {
  const lab = labNamed(`${PREFIX}-one`);
  const own = await lab.addNamespace("a");
  const foreign = await labNamed(`${PREFIX}-one-more`).addNamespace("a");
  await expect(lab.addNamespace("more-a")).rejects.toThrow("already exists");
  await lab.removeNamespaces(["more-a"]);
  await lab.tearDown();
  expect(existsSync(own)).toBe(false);
  expect(existsSync(lab.folder)).toBe(false);
  expect(existsSync(foreign)).toBe(true);
});

it("ends no process that it hasn't started, even if that has the pid of an earlier one", async () => {
  const lab = labNamed(`${PREFIX}-pids`);
  const other = labNamed(`${PREFIX}-other`);
  const foreign = identify(other.start(null, SLEEP, { log: "/dev/null" }))!;
  const own = identify(lab.start(null, SLEEP, { log: "/dev/null" }))!;
  await lab.end(foreign.pid);
  appendFileSync(join(lab.folder, "processes"), `${foreign.pid} 1\n`);
  lab.kill(foreign.pid);
  await lab.tearDown();
  expect(isRunning(own)).toBe(false);
  expect(isRunning(foreign)).toBe(true);
});

it("refuses a folder that isn't a lab's", async () => {
  const lab = new Lab(`${PREFIX}-taken`);
  mkdirSync(lab.folder);
  onTestFinished(() => rmSync(lab.folder, { recursive: true }));
  expect(() => lab.claim()).toThrow("unknown what created it");
  await lab.tearDown();
  expect(existsSync(lab.folder)).toBe(true);
});

it("leaves a name to its owner, which removes its lab at a signal", async () => {
  const { owner, exited, lab, program } = await otherOwner(`${PREFIX}-signal`);
  expect(() => lab.claim()).toThrow(`already running as process ${owner.pid}`);
  lab.removeIfAbandoned();
  await lab.tearDown();
  expect(isRunning(program)).toBe(true);
  owner.kill("SIGTERM");
  expect(await exited).toEqual([143, null]);
  await ended(program);
  expect(existsSync(lab.folder)).toBe(false);
  expect(existsSync(lab.namespacePath("a"))).toBe(false);
});

it.each([
  ["by its name", `${PREFIX}-killed`, (lab: Lab) => lab.claim()],
  ["of a test process", "weft-tPID", removeAbandonedLabs],
])("removes what a killed run has left, %s", async (_how, name, remove) => {
  const { owner, exited, lab, program } = await otherOwner(name);
  owner.kill("SIGKILL");
  await exited;
  remove(lab);
  await ended(program);
  expect(existsSync(lab.namespacePath("a"))).toBe(false);
});
