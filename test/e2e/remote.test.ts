// -H with a real sshd: a laptop without a daemon calls a host's API, and runs programs there. test/nightly/remote.test.ts has other shells,
// terminals, signals and broken connections.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { Lab, must } from "../support/hosts.ts";
import { curl, forward, runApp, sessions } from "../support/remote/forwarding.ts";
import { runAdvice, SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";

const lab = new Lab();
let daemon: Daemon;
let server: SshServer;
let laptop: SshLaptop;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("db"));
  await daemon.must("network", "create", "shop");
  await daemon.must("sandbox", "create", "--network", "shop", "early");
  server = await SshServer.start(lab, daemon);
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

test("an account whose sudo wants a password gets in with the one command that it is told", async () => {
  const refused = await laptop.weft(["-H", "pi@db-1", "ps"]);
  expect(refused).toMatchObject({ code: 77, stdout: "", stderr: expect.stringMatching(/^weft: pi@db-1 may not use the daemon: .*\n$/) });
  await runAdvice(laptop, "pi", refused.stderr);
  expect(await laptop.weft(["-H", "pi@db-1", "network", "ls", "-q"])).toEqual(await daemon.cli(["network", "ls", "-q"]));
  expect(await (await forward(laptop, ["shop"], { env: { WEFT_HOST: "pi@db-1" } })).end("SIGINT")).toBe(0);
});

test("whoever may open the socket forwards without sudo, and nobody else", async () => {
  const env = { WEFT_HOST: "me@db-1" };
  expect(await laptop.weft(["forward", "shop"], { env })).toMatchObject({ code: 77 });
  await must(server.argv(["chgrp", "me", daemon.socket]));
  await runApp(daemon, "db", 5432, "--network", "shop");
  const command = await forward(laptop, ["shop", "db:5432"], { env });
  expect(await curl(laptop, "http://localhost:5432")).toBe("db");
  expect(await command.end("SIGINT")).toBe(0);
  expect(await sessions(daemon)).toEqual([]);
});

test("a refused login shows ssh's own text first", async () => {
  await laptop.newKey("stranger");
  const { code, stderr } = await laptop.weft(["-H", "db-1", "ps"], { key: "stranger" });
  expect(stderr).toMatch(/Permission denied \(publickey.*\r?\nweft: cannot log in to db-1: `ssh db-1` must work first\n$/);
  expect(code).toBe(1);
});
