// -H with a real sshd: a laptop without a daemon calls a host's API, and runs programs there. test/nightly/remote.test.ts has other shells,
// terminals, signals and broken connections.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { SshLaptop, SshServer } from "../support/ssh-hosts.ts";

const lab = new Lab();
let daemon: Daemon;
let laptop: SshLaptop;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("db"));
  await daemon.must("network", "create", "shop");
  await daemon.must("sandbox", "create", "--network", "shop", "early");
  const server = await SshServer.start(lab, daemon);
  laptop = await SshLaptop.create(lab);
  await laptop.connect(server);
  for (const account of ["root", "admin"] as const)
    writeFileSync(join(server.home(account), ".bashrc"), "printf 'Welcome, and no line break'; export WEFT_HOST=elsewhere\n");
});
afterAll(() => lab.dispose());

test("commands print the same as on the host, with the same exit code", async () => {
  for (const words of [
    ["network", "ls"],
    ["network", "inspect", "nosuch"],
  ]) {
    expect(await laptop.weft(["-H", "db-1", ...words])).toEqual(await daemon.cli(words));
  }
  expect(await laptop.weft(["rm", "early"], { env: { WEFT_HOST: "admin@db-1" } })).toEqual({ code: 0, stdout: "early\n", stderr: "" });
});

test("a program on the host gets its arguments and input unchanged", async () => {
  const words = ["a b'$c", "", "two\nlines!", "%41", "-H"];
  const argv = ["run", "--rm", "-i", "--network", "shop", "--", "sh", "-c", 'printf "[%s]" "$@"; cat; id -u >&2; exit 7', "sh", ...words];
  expect(await laptop.weft(["-H", "admin@db-1", ...argv], { input: "typed" })).toEqual({
    code: 7,
    stdout: `${words.map((word) => `[${word}]`).join("")}typed`,
    stderr: "0\n",
  });
});

test("a user without rights is told what to ask for", async () => {
  const stderr = "weft: me@db-1 may not use the daemon: allow sudo without a password, or ask for a `weft grant`\n";
  expect(await laptop.weft(["-H", "me@db-1", "ps"])).toEqual({ code: 77, stdout: "", stderr });
});

test("a refused login shows ssh's own text first", async () => {
  await laptop.newKey("stranger");
  const { code, stderr } = await laptop.weft(["-H", "db-1", "ps"], { key: "stranger" });
  expect(stderr).toMatch(/Permission denied \(publickey.*\r?\nweft: cannot log in to db-1: `ssh db-1` must work first\n$/);
  expect(code).toBe(1);
});
