// Downloads Debian's etcd for the tests. It is unpacked into build/etcd and not installed, because the package would start a service.
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT, run, StepError } from "../../../scripts/steps.mjs";

const FOLDER = join(ROOT, "build/etcd");
/** Started by test/support/etcd/etcd.ts. */
export const PROGRAM = join(FOLDER, "usr/bin/etcd");

/** @returns null: it already exists */
export async function etcdServer(): Promise<string | null> {
  if (existsSync(PROGRAM)) return null;
  const work = join(ROOT, "build/etcd-work");
  rmSync(work, { recursive: true, force: true });
  mkdirSync(work, { recursive: true });
  try {
    await run(["sh", "-ec", `cd '${work}'; apt-get -q download etcd-server; dpkg-deb -x etcd-server_*.deb .; rm etcd-server_*.deb`]);
    rmSync(FOLDER, { recursive: true, force: true });
    renameSync(work, FOLDER);
    return "unpacked etcd-server";
  } catch (error) {
    const output = error instanceof StepError ? error.output : String(error);
    throw new StepError("Debian's etcd could not be downloaded. Tests of clusters keep rows in it. Is the network reachable?", output);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}
