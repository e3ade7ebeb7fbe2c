// Completion as people use it: a shell on a terminal, the tab key, and names that the daemon knows.

import { writeFileSync } from "node:fs";
import { createServer } from "node:http2";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, WEFT } from "../support/daemon.ts";
import { execute, Lab } from "../support/hosts.ts";
import { wording } from "../support/wording.ts";

const lab = new Lab();
let daemon: Daemon;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"), { underlayAddress: "::1" });
  await daemon.must("network", "create", "--subnet", "10.89.0.0/24", "laboratory");
  await daemon.must("sandbox", "create", "--network", "laboratory", "webserver");
  await daemon.must("peer", "add", "2001:db8::77");
  writeFileSync(join(daemon.stateDir, "weft-t-program"), "", { mode: 0o755 });
});
afterAll(() => lab.dispose());

/** How each shell starts without the user's settings, and loads the script. */
const SHELLS = [
  { shell: "bash", argv: ["bash", "--noprofile", "--norc", "-i"], load: "source <(weft completion bash)" },
  { shell: "zsh", argv: ["zsh", "-f", "-i"], load: "autoload -U compinit; compinit -D -u; source <(weft completion zsh)" },
  { shell: "fish", argv: ["fish", "--no-config", "-i"], load: "weft completion fish | source" },
];

/** What is typed up to the tab key, and what the key adds. */
const LINES = [
  ["weft network inspect lab", "oratory"],
  ["weft create --network=lab", "oratory"],
  ["weft --format json rm webs", "erver"],
  ["weft peer rm 2001:db8::", "77"],
  ["weft run -p 8080:80 --network lab", "oratory"],
  ["weft run --rm -- weft-t-prog", "ram"],
  ["weft exec webserver weft-t-prog", "ram"],
  ["weft run --rm cat /etc/hostn", "ame"],
  ["weft daemon --config /etc/hostn", "ame"],
  ["weft events --filter con", "tainer="],
  ["weft events --filter container=webs", "erver"],
] as const;

test.each(SHELLS)("$shell completes names", async ({ argv, load }) => {
  const settings = [`PATH=${dirname(WEFT)}:${daemon.stateDir}:${process.env.PATH}`, `WEFT_SOCKET=${daemon.socket}`, "TERM=dumb", "PS1=> "];
  const steps = LINES.flatMap(([line, rest]) => [`type ${line}\\t`, `until ${line}`, `until ${rest}`, "type \\x15"]);
  const outcome = await execute(["python3", join(ROOT, "test/support/on-terminal.py"), "env", ...settings, ...argv], {
    input: ["size 30 200", `type ${load}; echo rea''dy\\n`, "until ready", ...steps, "type exit\\n"].join("\n"),
  });
  expect(outcome.stdout).not.toContain(wording("test/support/on-terminal.py", "never shown"));
  expect(outcome.stdout).toContain("exit 0");
});

test("networks that can't be removed aren't offered for that", async () => {
  const offered = async (command: string): Promise<string> =>
    (await execute([WEFT, "__complete", "--", "--socket", daemon.socket, "network", command, ""])).stdout;
  expect(await offered("inspect")).toContain("bridge\t");
  expect(await offered("rm")).toBe("laboratory\tbridge network\n");
});

test("a daemon that greets and never answers holds up nobody", async () => {
  const silent = createServer();
  const path = join(daemon.stateDir, "silent.sock");
  await new Promise<void>((done) => silent.listen(path, done));
  expect(await execute([WEFT, "__complete", "--", "--socket", path, "network", "rm", ""])).toEqual({ code: 0, stdout: "", stderr: "" });
  silent.close();
});
