// A program in the place of ssh.exe, for tests that run Weft's command line as on Windows.
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { debianPackages } from "../../../scripts/setup.ts";
import { ROOT, run } from "../../../scripts/steps.mjs";
import { c23Compiler } from "../c-compiler.ts";

const COMPILER = "x86_64-w64-mingw32-gcc-win32";
const SSH_SOURCE = join(ROOT, "test/support/remote/windows-ssh.c");

/** Returns the path of ssh.exe. */
export async function windowsSsh(): Promise<string> {
  await debianPackages({ "gcc-mingw-w64-x86-64-win32": COMPILER });
  const key = createHash("sha256").update(readFileSync(SSH_SOURCE)).digest("hex").slice(0, 16);
  const ssh = await makeOnce(join(ROOT, `build/windows/ssh-${key}`), (folder) =>
    run([...c23Compiler(COMPILER), "-O2", "-Wall", "-Werror", "-o", join(folder, "ssh.exe"), SSH_SOURCE, "-lws2_32"]),
  );
  return join(ssh, "ssh.exe");
}
