// Programs that run as another user don't get the caller's variables, however they are started.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { fallenAsleep } from "../support/sleep/sleepers.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;

const CALLER = {
  ...{ SECRET: "made-up", PASSED: "yes", LC_TIME: "C" },
  ...{ http_proxy: "http://proxy.test:3128", https_proxy: "http://ann:made-up@proxy.test:3128" },
};
const NOBODY = ["--user", "nobody", "-e", "PASSED"];

async function weft(...argv: string[]): Promise<string> {
  const { code, stdout, stderr } = await daemon.cli(argv, { env: CALLER });
  expect(code, stderr).toBe(0);
  return stdout;
}

function expectFew(text: string): void {
  const wanted = ["PASSED=yes", "LC_TIME=C", `http_proxy=${CALLER.http_proxy}`, "USER=nobody", "HOME=/nonexistent"];
  expect(text.split(/[\n\0]/)).toEqual(expect.arrayContaining(wanted));
  expect(text).not.toContain("made-up");
}

beforeAll(async () => {
  host = await lab.host("h");
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "lab");
  await daemon.must("sandbox", "create", "--network", "lab", "box");
});
afterAll(() => lab.dispose());

test("in the foreground", async () => {
  expectFew(await weft("run", "--rm", "--network", "lab", ...NOBODY, "--", "env"));
  expectFew(await weft("exec", ...NOBODY, "box", "--", "env"));
  expect(await weft("run", "--rm", "--network", "lab", "-u", "nobody", "-e", "HOME=/tmp", "--", "printenv", "HOME")).toBe("/tmp\n");
  expect(await weft("exec", "box", "--", "printenv", "SECRET")).toBe("made-up\n");
});

test("in the background", async () => {
  const listener = lab.background(await daemon.enter("box"), [
    ...["python3", "-uc"],
    'import socket; s = socket.create_server(("127.0.0.1", 7000)); print("ready"); print(s.accept()[0].makefile().read())',
  ]);
  await listener.until(/ready/);
  await weft("exec", "-d", ...NOBODY, "box", "--", "bash", "-c", "env > /dev/tcp/127.0.0.1/7000");
  await listener.ended;
  expectFew(listener.stdout);
});

test("after a sleep", async () => {
  await daemon.must("service", "create", "--network", "lab", "wiki");
  await weft("run", "-d", "--name", "member", "--network", "lab", "--service", "wiki", ...NOBODY, "--", "sleep", "1000");
  const pidOf = async (): Promise<number> => (await daemon.sandbox("member")).program!.pid;
  const first = await pidOf();
  expect((await daemon.cli(["exec", "member", "--", "true"])).stderr).toContain("add --user 65534");
  expect(await daemon.cli(["exec", "--user", "65534", "member", "--", "id", "-un"])).toMatchObject({ stdout: "nobody\n", stderr: "" });
  expectFew(readFileSync(`/proc/${first}/environ`, "utf8"));
  await daemon.must("service", "update", "--sleep", "1s", "wiki");
  await fallenAsleep(daemon, "member");
  await daemon.must("service", "update", "--no-sleep", "wiki");
  const second = await eventually("it runs again", async () => ![0, first].includes(await pidOf()) && (await pidOf()));
  expectFew(readFileSync(`/proc/${second}/environ`, "utf8"));
});

test("by the example for agents", async () => {
  const env = { ...CALLER, AGENT_ENV: "PASSED OTHER", PATH: `${join(ROOT, "bin")}:${process.env.PATH}`, WEFT_SOCKET: daemon.socket };
  expectFew(await host.must([join(ROOT, "examples/agent.sh"), "env"], { env }));
});
