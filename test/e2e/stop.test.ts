// weft sandbox stop and rm: the signal, the timeout, which processes end, and what is known afterwards.
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { readText } from "../../src/base/read-text.ts";
import { processOf } from "../../src/netns/process.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { execute, Lab } from "../support/hosts.ts";

const lab = new Lab();
let daemon: Daemon;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

async function running(name: string, ...flags: readonly string[]): Promise<void> {
  const script = name === "deaf" ? 'trap "" TERM' : 'trap "exit 7" TERM; trap "exit 8" INT';
  const program = ["sh", "-c", `${script}; cat /proc/sys/kernel/domainname; sleep 600 & echo ready; while :; do wait; sleep 1; done`];
  await daemon.must("run", "-d", "--network", "none", "--domainname", "example.org", "--name", name, ...flags, "--", ...program);
  await eventually(`${name} is ready`, async () => (await daemon.must("logs", name)) === "example.org\nready");
}
const state = async (name: string) => (await daemon.json("sandbox", "inspect", name))[0].State;

test("its program is asked to end, and has a chance to; what it left running ends with it; the sandbox stays", async () => {
  await running("good");
  const { id } = await daemon.sandbox("good");
  const processes = async () => (await execute(["sh", "-c", `grep -lsz WEFT_SANDBOX_ID=${id} /proc/[0-9]*/environ || true`])).stdout;
  expect((await processes()).trim().split("\n")).toHaveLength(3); // the shim, the program and its sleep
  expect(await daemon.must("sandbox", "stop", "good")).toBe("good");
  expect(await state("good")).toMatchObject({ Status: "exited", Running: false, ExitCode: 7, ExitCodeKnown: true });
  expect(await processes()).toBe("");
  // A second stop does nothing and succeeds.
  expect(await daemon.must("sandbox", "stop", "good")).toBe("good");
  await daemon.must("sandbox", "rm", "good");
});

test("by another signal; one that does not hear is killed when its time is over", async () => {
  await Promise.all([running("other"), running("deaf")]);
  await daemon.must("sandbox", "stop", "-s", "int", "-t", "-1", "other");
  expect(await state("other")).toMatchObject({ Status: "exited", ExitCode: 8 });
  await daemon.must("sandbox", "stop", "-t", "0", "deaf");
  expect(await state("deaf")).toMatchObject({ Status: "exited", ExitCode: 128 + 9 });
  await daemon.must("sandbox", "rm", "other", "deaf");
});

test("of --rm it is gone afterwards; mistakes are told, and the others are stopped all the same", async () => {
  await running("fleeting", "--rm");
  await daemon.must("sandbox", "stop", "fleeting");
  await eventually("the sandbox is gone", async () => (await daemon.must("sandbox", "ls", "-q")) === "");
  await running("good");
  const outcome = await daemon.cli(["sandbox", "stop", "nobody", "good"]);
  expect([outcome.code, outcome.stdout, outcome.stderr]).toEqual([1, "good\n", expect.stringContaining("sandbox nobody not found")]);
  const signal = await daemon.cli(["sandbox", "stop", "-s", "SIGNOTHING", "good"]);
  expect([signal.code, signal.stderr]).toEqual([1, expect.stringContaining("invalid signal: SIGNOTHING")]);
  expect((await daemon.cli(["sandbox", "stop", "-t", "soon", "good"])).code).toBe(2);
  await daemon.must("sandbox", "rm", "good");
});

/** Runs a command that leaves a process behind, and returns its pid. That has lost its parent, its session and its environment. */
async function left(argv: readonly string[], through = ""): Promise<number> {
  const script = `env -i setsid ${through} sh -c 'echo $$; exec sleep 600 >/dev/null 2>&1' &`;
  return Number(await daemon.must(...argv, "--", "sh", "-c", `echo $(${script})`));
}
const runs = (pid: number): boolean => processOf(pid) !== null;

test("rm ends what was left in the background, where the program has ended and where there was none; so does --rm", async () => {
  await daemon.must("sandbox", "create", "bare");
  expect(await state("bare")).toMatchObject({ Status: "created" });
  const pids = [await left(["exec", "bare"], "unshare --net --mount --uts"), await left(["run", "--name", "ended"])];
  const fleeting = await left(["run", "--rm"]);
  expect([...pids, fleeting].map(runs)).toEqual([true, true, false]);
  expect(await daemon.must("ps", "--filter", "status=running", "--format", "{{.Name}} {{.State}} {{.Status}}")).toBe(
    "bare running Up (jobs only)\nended running Up (jobs only)",
  );
  await daemon.must("rm", "bare");
  expect(pids.map(runs)).toEqual([false, true]);
  await daemon.must("rm", "-f", "ended");
  expect(pids.map(runs)).toEqual([false, false]);
});

test("without a program, jobs get the signal and the time; visitors and sandboxes that share the stack stay", async () => {
  await daemon.must("sandbox", "create", "jobs");
  await daemon.must("sandbox", "create", "--network", "container:jobs", "side");
  const file = join(daemon.stateDir, "heard");
  await daemon.must(
    "exec",
    "-d",
    "jobs",
    "sh",
    "-c",
    `trap 'sleep 0.2; echo late >> ${file}; exit' TERM; echo $$ > ${file}; sleep 600 & wait`,
  );
  const polite = await eventually("the job is ready", () => Number(readText(file)));
  const deaf = await left(["exec", "jobs"], `sh -c 'trap "" TERM; exec "$@"' sh`);
  const beside = await left(["exec", "side"]);
  const visitor = lab.background(daemon.host, [
    "nsenter",
    `--target=${polite}`,
    "--net",
    "--mount",
    "--uts",
    "sh",
    "-c",
    "echo in; exec sleep 600",
  ]);
  await eventually("the visitor is inside", () => visitor.stdout !== "");
  await daemon.must("stop", "-t", "2", "jobs");
  expect([polite, deaf, beside, visitor.pid].map(runs)).toEqual([false, false, true, true]);
  expect(readText(file)).toBe(`${polite}\nlate\n`);
  expect(await state("jobs")).toMatchObject({ Status: "created", Running: false });
  await daemon.must("rm", "-f", "jobs");
  expect([beside, visitor.pid].map(runs)).toEqual([true, true]);
  await daemon.must("rm", "side");
  expect([beside, visitor.pid].map(runs)).toEqual([false, true]);
});

test("a job as version 0.5.0 started it, with only the variable, ends with a child that lacks even that", async () => {
  await daemon.must("sandbox", "create", "old");
  const script = `env -i sh -c 'trap "" TERM; echo $$; exec sleep 600' & wait`;
  const job = lab.background(await daemon.enter("old"), ["setsid", "--wait", "sh", "-c", script], {
    WEFT_SANDBOX_ID: (await daemon.sandbox("old")).id,
  });
  const child = Number((await job.until(/\d+/))[0]);
  await daemon.must("stop", "-t", "1", "old");
  expect(runs(child)).toBe(false);
  await daemon.must("rm", "old");
});

test("of an attached namespace, only the jobs end", async () => {
  const resident = lab.background(daemon.host, ["unshare", "--net", "sh", "-c", "echo up; exec sleep 600"]);
  await eventually("it has its namespace", () => resident.stdout !== "");
  await daemon.must("sandbox", "create", "--netns", `/proc/${resident.pid}/ns/net`, "given");
  expect(await state("given")).toMatchObject({ Status: "created" });
  const job = await left(["exec", "given"]);
  await daemon.must("rm", "-f", "given");
  expect([job, resident.pid].map(runs)).toEqual([false, true]);
});

test("remove_on_exit without a program: its jobs survive a restart of the daemon, and end with the sandbox", async () => {
  await daemon.api.call("sandbox", "Create", { name: "brief", removeOnExit: true });
  const job = await left(["exec", "brief"], "unshare --net");
  await daemon.sigterm();
  await daemon.start();
  expect(runs(job)).toBe(true);
  await daemon.must("rm", "-f", "brief");
  expect(runs(job)).toBe(false);
});
