// Servers whose sudo wants a password, or allows only Weft. test/nightly/installed.test.ts has a session under systemd's restrictions.

import { once } from "node:events";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { Lab, must } from "../support/hosts.ts";
import { curl, forward, runApp, sessions } from "../support/remote/forwarding.ts";
import { PASSWORD, runAdvice, SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";
import { wording } from "../support/wording.ts";

const lab = new Lab();
let daemon: Daemon;
let server: SshServer;
let laptop: SshLaptop;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("db"));
  server = await SshServer.start(lab, daemon);
  laptop = await SshLaptop.create(lab);
  await laptop.connect(server);
  await daemon.must("network", "create", "shop");
  await runApp(daemon, "db", 5432, "--network", "shop");
});
afterAll(() => lab.dispose());

const setRule = (rule: string): Promise<string> => must(server.argv(["sh", "-c", 'echo "$0" >/etc/sudoers.d/own', rule]));
const share = (): Promise<string> => must(server.argv(["chgrp", "me", daemon.socket]));

describe("weft grant", () => {
  const anna = { key: "anna", env: { WEFT_HOST: "pi@db-1" } };
  let key: string;
  beforeAll(async () => {
    key = await laptop.newKey("anna");
  });
  const words = (): string[] => ["grant", "anna", "--network", "shop", "--key", key];

  test("isn't fooled by a password that was just typed", async () => {
    await setRule("Defaults timestamp_type=global");
    const typed = `echo '${PASSWORD}' | sudo -S -p '' weft ${words().join(" ")}`;
    expect(await laptop.execute(["ssh", "pi@db-1", typed])).toMatchObject({
      code: 1,
      stdout: "",
      stderr: expect.stringContaining("the grant wouldn't work in the account pi (sudo: a password is required)"),
    });
  });

  test("prints no line if sudo won't keep the request, and its advice makes the grant work", async () => {
    await setRule("pi ALL=(root) NOPASSWD: /usr/bin/weft");
    const refused = await laptop.weft(["-H", "pi@db-1", ...words()]);
    expect(refused).toMatchObject({ code: 1, stdout: "", stderr: expect.stringContaining("not allowed to set the following environment") });
    await runAdvice(laptop, "pi", refused.stderr);
    await must(server.argv(["visudo", "--check", "--owner", "--perms", "--file=/etc/sudoers.d/weft-pi"]));
    const granted = await laptop.weft(["-H", "pi@db-1", ...words()]);
    expect(granted).toMatchObject({ code: 0, stderr: expect.not.stringContaining(wording("src/cli/session.ts", "warning:")) });
    server.authorize(granted.stdout, "pi");
    const command = await forward(laptop, ["shop", "db:5432"], anna);
    expect(await curl(laptop, "http://localhost:5432")).toBe("db");
    await command.end("SIGINT");
  });

  test("is what the teammate is pointed to after the rule has gone", async () => {
    await must(server.argv(["rm", "/etc/sudoers.d/weft-pi"]));
    expect(await laptop.weft(["forward", "shop"], anna)).toMatchObject({
      code: 77,
      stderr: expect.stringContaining("whoever made your grant must run `weft grant` again"),
    });
  });
});

describe("an account with the socket, but without sudo", () => {
  const env = { WEFT_HOST: "me@db-1" };
  beforeAll(share);

  test("gets the session's errors", async () => {
    expect(await laptop.weft(["forward", "nosuch"], { env })).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/^weft: me@db-1: network nosuch not found/),
    });
  });

  test("has a forwarder without privileges, which outlives the daemon and ends with the laptop's command", async () => {
    const command = await forward(laptop, ["shop", "db:5432"], { env });
    const [name] = await sessions(daemon);
    const { pid } = (await daemon.sandbox(name!)).program!;
    expect(await must(["grep", "-E", "^(Uid|CapEff):", `/proc/${pid}/status`])).toMatch(/^Uid:\t65533.*\nCapEff:\t0+\n$/);
    await daemon.sigterm();
    await daemon.start();
    await share();
    await expect.poll(() => curl(laptop, "http://localhost:5432")).toBe("db");
    expect(await sessions(daemon)).toEqual([name]);
    command.child.kill("SIGKILL");
    await once(command.child, "exit");
    await expect.poll(() => sessions(daemon), { timeout: 60_000 }).toEqual([]);
  });

  test("learns that an administrator has ended its session", async () => {
    const command = await forward(laptop, ["shop"], { env: { ...env, SUDO_USER: "ben" } });
    await daemon.must("grant", "--end", "ben");
    expect([await command.ended, command.stderr]).toEqual([1, expect.stringMatching(/session ben-\w+ was ended/)]);
  });
});

test("a stopped daemon whose socket is gone is root's, not a rootless one", async () => {
  await daemon.sigterm();
  for (const words of [["ps"], ["forward", "shop"], ["logs", "db"]])
    expect((await laptop.weft(["-H", "admin@db-1", ...words])).stderr).toMatch(
      /unix:...run.weft.weft.sock: is it running. start it with `weft daemon`\n$/,
    );
  await daemon.start();
});
