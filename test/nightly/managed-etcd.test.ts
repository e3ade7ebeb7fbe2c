// Managers that run etcd, and one of them has lost or damaged its data, or is gone. Nobody else has to help, or a message names the command that does.

import { closeSync, cpSync, fstatSync, openSync, readdirSync, readSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { cutPower, endEtcd, voters, withEtcd } from "../support/etcd/managed-etcd.ts";
import { Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";
import { addressOf, clusterHosts } from "../support/topologies/cluster-hosts.ts";

let lab: Lab;
let [a, b, c]: Daemon[] = [];
beforeAll(async () => {
  lab = new Lab();
  lab.defer(() => endEtcd([a, b, c]));
  [a, b, c] = (await clusterHosts(lab, 3, [], withEtcd)).daemons;
  await a!.must("cluster", "init", "--store", "managed-etcd", "--advertise-address", addressOf(0));
  const token = await a!.must("cluster", "token", "manager", "-q");
  for (const daemon of [b!, c!]) await daemon.must("cluster", "join", "--token", token, addressOf(0));
  await eventually("three members have a vote", async () => (await voters(a!)) === 3);
});
afterAll(() => lab.dispose());

const warningsOf = async (daemon: Daemon): Promise<string> => (await daemon.json("cluster", "status")).Warnings.join("\n");
const hasVote = (daemon: Daemon) => eventually("it has a vote and all data", async () => (await voters(daemon)) === 3);

/** Changes a byte in the middle of what etcd's log has. */
function damageLog({ stateDir }: Daemon): void {
  const folder = join(stateDir, "etcd/data/member/wal");
  const name = readdirSync(folder).find((one) => one.endsWith(".wal"))!;
  const file = openSync(join(folder, name), "r+");
  const bytes = Buffer.alloc(fstatSync(file).size);
  readSync(file, bytes);
  const at = Math.floor(bytes.findLastIndex((byte) => byte !== 0) / 2);
  writeSync(file, Buffer.from([bytes[at]! ^ 0xff]), 0, 1, at);
  closeSync(file);
}

it("gives new data to a manager that was put back to a snapshot", async () => {
  const folder = join(b!.stateDir, "etcd");
  await cutPower(b!);
  cpSync(folder, `${folder}.old`, { recursive: true });
  await b!.start();
  await hasVote(b!);
  for (const name of ["one", "two", "three"]) await a!.must("network", "create", "-d", "overlay", name);
  await cutPower(b!);
  rmSync(folder, { recursive: true });
  cpSync(`${folder}.old`, folder, { recursive: true });
  rmSync(`${folder}.old`, { recursive: true });
  await b!.start();
  await hasVote(b!);
  await eventually("its etcd runs", async () => (await diagnosed(b!, "etcd-stopped")).length === 0);
});

it("gives new data to a manager whose log is damaged", async () => {
  await cutPower(c!);
  damageLog(c!);
  await c!.start();
  await hasVote(c!);
});

it("names a dead manager that has a vote on all others, with the command that removes it", async () => {
  await cutPower(c!);
  for (const daemon of [a!, b!]) {
    await eventually("it warns", async () => /manager c is down .*, run `weft node rm --force c`/.test(await warningsOf(daemon)));
  }
  await a!.must("node", "rm", "--force", "c");
  await eventually("one member is left", async () => Math.max(await voters(a!), await voters(b!)) === 1);
  for (const daemon of [a!, b!]) await eventually("it doesn't warn", async () => (await diagnosed(daemon, "etcd-degraded")).length === 0);
});

it("says what helps if the only member has damaged data", async () => {
  const [holder, other] = (await voters(a!)) === 1 ? [a!, b!] : [b!, a!];
  await cutPower(holder);
  damageLog(holder);
  await holder.start();
  await eventually("it says so", async () =>
    /can't use its data \(.*crc mismatch|proto: .*run `weft cluster recover`/.test(await warningsOf(holder)),
  );
  await eventually("the command works", async () => (await holder.cli(["cluster", "recover"])).code === 0);
  await holder.must("network", "create", "-d", "overlay", "recovered");
  await eventually("the other manager follows", async () => (await other.cli(["network", "inspect", "recovered"])).code === 0);
  await eventually("it doesn't warn", async () => (await diagnosed(holder, "etcd-stopped", "etcd-degraded")).length === 0);
});
