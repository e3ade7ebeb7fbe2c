// A routed network on hosts where firewalld starts, before the network on one and after it on the other. It forwards nothing that no zone allows, and `weft
// status` names the commands that do.
// @needs partner:firewalld:debian12

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { BUS } from "../support/firewalls/firewalld.ts";
import { type Background, type Host, Lab, must } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { BLOCKED, diagnosed } from "../support/status.ts";
import { joined } from "../support/topologies/cluster-hosts.ts";

// $1: its programs, $2: a folder for what it writes.
const START = `mount -t overlay -o "lowerdir=$1:/usr" overlay /usr
mount -t overlay -o "lowerdir=/etc,upperdir=$2/etc,workdir=$2/work" overlay /etc
mount -t tmpfs tmpfs /run
mkdir -p /run/dbus /etc/firewalld
dbus-daemon --nofork --config-file="$2/bus.conf" &
until [ -S /run/dbus/system_bus_socket ]; do sleep 0.05; done
firewall-offline-cmd --add-port=7946/tcp --add-port=7946/udp --add-port=4789/udp --add-port=4500/udp
exec firewalld --nofork --nopid`;

const lab = new Lab();
let programs: string;
const folders: string[] = [];

class Firewalld {
  readonly #process: Background;

  constructor(host: Host) {
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
    folders.push(folder);
    for (const one of ["etc", "work"]) mkdirSync(join(folder, one));
    writeFileSync(join(folder, "bus.conf"), BUS);
    this.#process = lab.background(host, ["unshare", "--mount", "--propagation", "slave", "sh", "-ec", START, "sh", programs, folder]);
  }

  run(command: string): Promise<string> {
    const { pid } = this.#process;
    return must(["nsenter", "--target", String(pid), "--mount", "--net", "sh", "-ec", command]);
  }

  async isRunning(): Promise<boolean> {
    if (this.#process.over) throw new Error(`firewalld has ended: ${this.#process.stderr}`);
    return await this.run("firewall-cmd --state").then(
      () => true,
      () => false,
    );
  }
}

let [a, b]: Daemon[] = [];
let boxes: Host[] = [];
const addresses: string[] = [];
let before: Firewalld;

beforeAll(async () => {
  programs = await unpackPartner("firewalld", "debian12");
  const cluster = await joined(lab, 2);
  [a, b] = cluster.daemons;
  before = new Firewalld(b!.host);
  await eventually("firewalld runs", () => before.isRunning());
  await a!.must("network", "create", "-d", "routed", "--subnet", "10.244.0.0/16", "pods");
  for (const daemon of cluster.daemons) {
    await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes("pods"));
    await daemon.must("sandbox", "create", "--network", "pods", "box");
    addresses.push((await daemon.json("sandbox", "inspect", "box"))[0].NetworkSettings.Networks.pods.IPAddress);
  }
  boxes = [await a!.enter("box"), await b!.enter("box")];
}, 300_000);
afterAll(async () => {
  await lab.dispose();
  for (const folder of folders) rmSync(folder, { recursive: true });
});

const reach = (from: number, to: number): Promise<boolean> => boxes[from]!.reaches(addresses[to]!, [], 1);

/** Runs what `weft status` names. */
async function open(daemon: Daemon, firewalld: Firewalld): Promise<void> {
  const [, command] = await eventually("weft status names the commands", async () =>
    /another firewall blocks [^`]*`([^`]*)`/.exec(await daemon.must("status")),
  );
  expect(command).toContain("firewall-cmd --permanent --zone=trusted --add-source=10.244.0.0/16");
  await firewalld.run(command!);
  await eventually("nothing is blocked", async () => (await diagnosed(daemon, ...BLOCKED)).length === 0);
}

async function reachEachOther(): Promise<void> {
  await eventually("a reaches b", () => reach(0, 1));
  await eventually("b reaches a", () => reach(1, 0));
}

it("goes on when firewalld was there before, once it is open", async () => {
  await open(b!, before);
  await reachEachOther();
});

it("goes on when firewalld comes afterwards, once it is open", async () => {
  const after = new Firewalld(a!.host);
  await eventually("firewalld runs", () => after.isRunning());
  expect(await reach(1, 0)).toBe(false);
  await open(a!, after);
  await reachEachOther();
});
