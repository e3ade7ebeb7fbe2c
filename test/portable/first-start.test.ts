// An ordinary user follows the manual's first commands, in a home folder whose name needs quoting.
// @needs bundle engine
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { NEEDS_LINUX } from "../../src/cli/remote.ts";
import { DEFAULT_SOCKET } from "../../src/config/socket.ts";
import { SHORT_TMPDIR, temporaryFolder } from "../support/folders.ts";

const NOBODY = { uid: 65_534, gid: 65_534 };

// Commands prefer a Linux daemon of the machine, which a test mustn't change.
it.skipIf(existsSync(DEFAULT_SOCKET))("finds the daemon while it starts, and names it when it has stopped", async () => {
  const folder = temporaryFolder(SHORT_TMPDIR);
  const home = join(folder, "a, b");
  mkdirSync(home);
  // bin/weft treats root differently, so root hands over to nobody if that user can read the checkout.
  const asUser = spawnSync("test", ["-x", join(ROOT, "bin/weft"), "-a", "-x", process.execPath], NOBODY).status === 0 ? NOBODY : {};
  for (const path of [folder, home]) chmodSync(path, 0o777);
  const env = { HOME: home, PATH: `${join(ROOT, "bin")}:${process.env.PATH}` };
  const [, commands] = /```sh\n(.*?)```/s.exec(readFileSync(join(ROOT, "docs/portable.md"), "utf8"))!;
  const second = "weft daemon --portable --state-dir ~/second 2>&1; weft forward lab 2>&1";
  const shell = spawn("sh", ["-c", `set -e\n${commands}set +e\n${second}\nkill $!; wait; weft vm ls 2>&1`], {
    env,
    cwd: home,
    detached: true,
    ...asUser,
  });
  onTestFinished(() => void spawnSync("sh", ["-c", `kill -9 -${shell.pid}; rm -rf ~/.local ~/.cache ~/second`], { env, ...asUser }));
  let output = "";
  shell.stdout.on("data", (bytes) => {
    output += bytes;
  });
  shell.stderr.resume();
  await once(shell, "exit");
  expect(output).toContain(`addr.path='${home.replace(",", ",,")}/.local/share/weft-portable/vm/db/eth0.stream'`);
  expect(output).toMatch(/another daemon serves on .*: stop it, or use another --socket/);
  expect(output).toContain(process.platform === "linux" ? "a portable daemon can't serve `weft forward`" : NEEDS_LINUX);
  expect(output).toContain("start it with `weft daemon --portable`");
});
