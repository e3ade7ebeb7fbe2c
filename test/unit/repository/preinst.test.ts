// The package refuses to replace the files of a running daemon that is too old. Stubs stand for the programs that ask the machine.
// @needs linux
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { temporaryFolder } from "../../support/folders.ts";

function upgrade(from: string, isRunning: boolean, peers = ""): [code: number | null, stderr: string] {
  const folder = temporaryFolder();
  writeFileSync(join(folder, "systemctl"), `#!/bin/sh\nexit ${isRunning ? 0 : 3}\n`, { mode: 0o755 });
  writeFileSync(join(folder, "flock"), "#!/bin/sh\n", { mode: 0o755 });
  writeFileSync(join(folder, "timeout"), `#!/bin/sh\nprintf '${peers}'\n`, { mode: 0o755 });
  const words = [join(ROOT, "packaging/debian/preinst"), "upgrade", from, "0.8.0"];
  const { status, stderr } = spawnSync("/bin/sh", words, { env: { PATH: folder }, encoding: "utf8" });
  return [status, stderr];
}

it.each(["0.1.0", "0.6.0"])("refuses an upgrade from %s until the daemon is stopped", (from) => {
  const refusal = `has version ${from}, and 0.8.0 only takes over from 0.7.0 or newer: upgrade to 0.7.0 first`;
  expect(upgrade(from, true)).toEqual([1, expect.stringContaining(refusal)]);
  expect(upgrade(from, false)).toEqual([0, ""]);
});

it.each(["0.7.0", "0.8.0", "0.10.0", "1.1.0"])("upgrades a running daemon of %s", (from) => {
  expect(upgrade(from, true)).toEqual([0, ""]);
});

it("names the static peers that have an old key file", () => {
  const peers = "192.0.2.1 key true\n192.0.2.2 key false\n192.0.2.3 by-hand false\n192.0.2.4 none false\n";
  expect(upgrade("0.7.0", true, peers)).toEqual([0, expect.stringMatching(/^weft: peer 192\.0\.2\.2 has an old key file[^\n]*\n$/)]);
});
