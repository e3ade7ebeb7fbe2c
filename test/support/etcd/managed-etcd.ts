// What tests see of an etcd that the managers of a cluster run: its processes, and its members by its own interface.
// @needs curl
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { readText } from "../../../src/base/read-text.ts";
import type { Daemon } from "../daemon.ts";
import { ETCD } from "./etcd.ts";

/** Environment for daemons: lets them find etcd, which isn't installed. */
export const withEtcd = (): Readonly<Record<string, string>> => ({ PATH: `${dirname(ETCD)}:${process.env.PATH}` });

/** The same, with an etcd that is full at this many bytes. `folder`: for the program. */
export function withSmallEtcd(folder: string, bytes: number): Readonly<Record<string, string>> {
  writeFileSync(join(folder, "etcd"), `#!/bin/sh\nexec '${ETCD}' --quota-backend-bytes=${bytes} "$@"\n`, { mode: 0o755 });
  return { PATH: `${folder}:${process.env.PATH}` };
}

/** Calls the JSON gateway of this host's member: "kv/put". Null: no answer. */
export async function askEtcd(daemon: Daemon, method: string, request: object): Promise<unknown> {
  const [authority, certificate, key] = ["authority.pem", "member.pem", "member.key"].map((name) => join(daemon.stateDir, "etcd", name));
  const files = ["--cacert", authority!, "--cert", certificate!, "--key", key!];
  const argv = ["curl", "-s", ...files, "-d", "@-", `https://127.0.0.1:7948/v3/${method}`];
  const { stdout } = await daemon.host.execute(argv, { input: JSON.stringify(request) });
  return stdout === "" ? null : JSON.parse(stdout);
}

/** How many members have a vote, according to this host's member; 0: no answer. */
export async function voters(daemon: Daemon): Promise<number> {
  await pause(100); // each attempt starts a process
  const answer = await askEtcd(daemon, "cluster/member/list", {});
  if (answer === null) return 0;
  // A learner answers that it doesn't know.
  const { members = [] } = answer as { readonly members?: readonly { readonly name?: string; readonly isLearner?: boolean }[] };
  return members.filter(({ name, isLearner }) => name && !isLearner).length;
}

/** The ends of the daemon's log and of its member's, for a test that has failed. Both start anew with their process. */
export function logsOf(name: string, daemon: Daemon): string {
  const end = (text: string): string => text.trimEnd().split("\n").slice(-60).join("\n");
  const file = (name: string): string => readText(join(daemon.stateDir, "etcd", name)) ?? "none";
  return `daemon of ${name}:\n${end(daemon.log)}\netcd of ${name}, member ${file("member")}:\n${end(file("log"))}`;
}

/** The process of this host's member; undefined: there is none. */
export function etcdOf({ stateDir }: Daemon): number | undefined {
  const holds = (pid: string): boolean => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(`--data-dir=${stateDir}/etcd/`);
    } catch {
      return false; // it has ended
    }
  };
  const found = readdirSync("/proc").find((name) => /^\d+$/.test(name) && holds(name));
  return found === undefined ? undefined : Number(found);
}

/** Cleans up after a killed daemon if the test ends before the daemon starts again. */
export function endEtcd(daemons: readonly (Daemon | undefined)[]): void {
  for (const daemon of daemons) {
    const etcd = daemon === undefined ? undefined : etcdOf(daemon);
    if (etcd !== undefined) process.kill(etcd, "SIGKILL");
  }
}

/** Kills the daemon and its etcd, like a power cut. */
export async function cutPower(daemon: Daemon): Promise<void> {
  const etcd = etcdOf(daemon);
  const killed = daemon.killWeft();
  if (etcd !== undefined) process.kill(etcd, "SIGKILL");
  await killed;
}
