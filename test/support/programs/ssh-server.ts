// Provides OpenSSH's server, sudo and tcsh without installing them, because an installation would start an sshd on the machine itself.
import { cpSync, existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT } from "../../../scripts/steps.mjs";
import { unpack, withDependencies } from "../oracle/packages.ts";

const PACKAGES = ["openssh-server", "sudo", "tcsh"];

/** Returns the folder whose usr/ has the programs, and the libraries that the machine lacks. */
export function sshServer(): Promise<string> {
  return makeOnce(join(ROOT, "build/ssh-server"), async (root) => {
    await unpack(root, await withDependencies(PACKAGES), (name) => PACKAGES.includes(name));
    for (const name of ["bin", "sbin", "lib"].filter((one) => existsSync(join(root, one)))) {
      cpSync(join(root, name), join(root, "usr", name), { recursive: true, verbatimSymlinks: true });
      rmSync(join(root, name), { recursive: true });
    }
  });
}
