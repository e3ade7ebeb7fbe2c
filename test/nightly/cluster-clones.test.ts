// Machines that boot from a copy of another host's disk, and hosts that only look like that: restored ones, and those with a new NIC.

import { writeFileSync } from "node:fs";
import { join as joinPath } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { Code } from "../../src/diagnostics/diagnostic.ts";
import { eventually } from "../support/daemon.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { Lab } from "../support/hosts.ts";
import { apartFrom, copyState, countEsp, diagnosticsOf, warning, withMachineId } from "../support/topologies/clones.ts";
import { answers, init, join, shop, whole } from "../support/topologies/cloud-steps.ts";
import { Clouds, type Machine } from "../support/topologies/clouds.ts";
import { fieldsOf } from "../support/traffic/link-capture.ts";

vi.setConfig({ testTimeout: 400_000 });

const [AWS, GCP] = ["198.51.100.7", "198.51.100.137"];

let lab: Lab;
let clouds: Clouds;
beforeEach(async () => {
  lab = new Lab();
  clouds = await Clouds.create(lab);
});
afterEach(() => lab.dispose());

/** Gives the machine the original's state instead of its own. Both daemons are stopped afterwards. */
async function overwrite(machine: Machine, original: Machine): Promise<void> {
  await machine.daemon.sigterm();
  await copyState(original.daemon, machine.daemon);
}

/** A manager, and a worker in another cloud or behind a router. */
async function pair(worker: Promise<Machine> = clouds.machine("gcp", "gcp", 5, { public: GCP })): Promise<[Machine, Machine]> {
  const machines = await Promise.all([clouds.machine("aws", "aws", 5, { public: AWS }), worker]);
  await join(machines[1], await init(machines[0], "--advertise-address", AWS), AWS);
  await shop(...machines);
  return machines;
}

/** The same host on another machine, which has the name of the original's sandbox. */
const asHost = (machine: Machine, { name }: Machine): Machine => ({ ...machine, name });

it("keeps two clones of a worker out, also while the original and the manager are down", async () => {
  const [aws, gcp] = await pair();
  const clones = [
    await clouds.machine("gcp", "near", 9, { public: "198.51.100.139", ...apartFrom(gcp.daemon) }),
    await clouds.machine("home", "far", 5, apartFrom(gcp.daemon)),
  ];
  for (const clone of clones) {
    await overwrite(clone, gcp);
    await gcp.daemon.start();
  }
  await whole("shop", [aws, gcp]);
  const sent = await Promise.all(clones.map(({ daemon }) => countEsp(daemon)));
  await Promise.all(clones.map(({ daemon }) => daemon.start()));
  for (const { daemon } of clones) expect(await warning(daemon, "membership-invalid")).toContain("copy of the state directory of host gcp");
  await expect
    .poll(async () => (await aws.daemon.cli(["status"])).stdout.match(/a clone of host gcp/g), { timeout: 60_000 })
    .toHaveLength(2);
  expect(await answers("shop", aws, gcp)).toBe(true);

  await Promise.all([aws, gcp, clones[0]!].map(({ daemon }) => daemon.sigterm()));
  await clones[0]!.daemon.start();
  await aws.daemon.start();
  await warning(aws.daemon, "host-cloned");
  await gcp.daemon.start();
  await whole("shop", [aws, gcp]);
  expect(await Promise.all(sent.map((count) => count()))).toEqual([0, 0]);

  const leave = () => Promise.all(clones.map(({ daemon }) => daemon.must("cluster", "leave", "--force")));
  await expectRemedy("host-cloned", () => diagnosticsOf(aws.daemon), leave, { timeoutMs: 90_000 });
  await whole("shop", [aws, gcp]);
});

it("keeps a clone of a host behind a NAT out, which only the manager can tell", async () => {
  const [aws, home] = await pair(clouds.machine("home", "home", 10));
  const clone = await clouds.machine("cafe", "clone", 11, apartFrom(home.daemon));
  await overwrite(clone, home);
  await home.daemon.start();
  await whole("shop", [aws, home]);
  const sent = await countEsp(clone.daemon);
  await clone.daemon.start();
  expect(await warning(aws.daemon, "host-cloned")).toContain("a clone of host home");
  expect(await warning(clone.daemon, "membership-invalid")).toContain("weft cluster leave --force");
  expect(await sent()).toBe(0);
  await whole("shop", [aws, home]);
});

it("keeps a clone of the manager out, until an administrator lets it replace the original", async () => {
  const [aws, gcp] = await pair();
  const clone = await clouds.machine("aws", "clone", 9, { public: "198.51.100.9", ...apartFrom(aws.daemon) });
  await overwrite(clone, aws);
  await aws.daemon.start();
  await whole("shop", [aws, gcp]);
  const sent = await countEsp(clone.daemon);
  await clone.daemon.start();
  expect(await warning(clone.daemon, "membership-invalid")).toContain("weft cluster recover --force");
  expect(await warning(aws.daemon, "host-cloned")).toContain(`a clone of host aws is running at ${clone.address}`);
  for (const command of ["cluster store move managed-etcd", "cluster token worker", "cluster recover", "cluster leave"])
    expect((await clone.daemon.cli(command.split(" "))).stderr, command).toContain("copy of the state directory of host aws");
  expect((await clone.daemon.cli(["cluster", "recover", "--force"])).stderr).toContain("shut the original down first");
  expect(await answers("shop", gcp, aws)).toBe(true);
  expect(await sent()).toBe(0);

  await aws.daemon.sigterm();
  await clone.daemon.must("cluster", "recover", "--force");
  await eventually("the worker reaches the clone", () => answers("shop", gcp, asHost(clone, aws)), 120_000);
});

it("lets a worker that was restored on another machine wait for the manager, and a restored manager for a command", async () => {
  const [aws, gcp] = await pair();
  const [worker, manager] = [
    await clouds.machine("gcp", "gcp2", 9, { public: "198.51.100.139", ...withMachineId(gcp.daemon.stateDir) }),
    await clouds.machine("aws", "aws2", 9, { public: "198.51.100.9", ...withMachineId(aws.daemon.stateDir) }),
  ];
  await overwrite(worker, gcp);
  await aws.daemon.sigterm();
  const sent = await countEsp(worker.daemon);
  await worker.daemon.start();
  const startManager = async (): Promise<void> => {
    expect(await sent()).toBe(0);
    await aws.daemon.start();
  };
  await expectRemedy("machine-changed", () => diagnosticsOf(worker.daemon), startManager, { timeoutMs: 90_000 });
  await eventually("the manager reaches the worker", () => answers("shop", aws, asHost(worker, gcp)), 120_000);
  expect(await sent()).toBeGreaterThan(0);

  await overwrite(manager, aws);
  const sentByManager = await countEsp(manager.daemon);
  await manager.daemon.start();
  expect((await manager.daemon.cli(["cluster", "status"])).stdout).toContain("copy of the state directory of host aws");
  await manager.daemon.sigterm();
  await manager.daemon.start();
  const replace = async (): Promise<void> => {
    expect(await sentByManager()).toBe(0);
    expect(await manager.daemon.must("cluster", "recover", "--force")).toContain("has replaced its original");
  };
  await expectRemedy("membership-invalid", () => diagnosticsOf(manager.daemon), replace, { timeoutMs: 90_000 });
  const reaches = (): Promise<boolean> => answers("shop", asHost(worker, gcp), asHost(manager, aws));
  await eventually("the worker reaches the manager", reaches, 120_000);

  await aws.daemon.start();
  expect(await warning(aws.daemon, "membership-invalid")).toContain("another machine has replaced this one");
  await eventually("the worker still reaches the replacement", reaches, 120_000);
});

it("brings a host with a new NIC or a new address back while the manager is down", async () => {
  const [aws, gcp] = await pair();
  const third = await clouds.machine("gcp", "third", 6, { public: "198.51.100.138" });
  await join(third, await aws.daemon.must("cluster", "token", "worker", "-q"), AWS);
  await third.daemon.must("sandbox", "create", "--network", "shop", "shop-third");
  await whole("shop", [aws, gcp, third]);
  await aws.daemon.sigterm();
  for (const change of [
    "link set eth0 address 02:00:00:00:00:77",
    "address del 172.31.0.5/24 dev eth0\naddress add 172.31.0.55/24 dev eth0\nroute replace default via 172.31.0.1",
  ]) {
    await gcp.daemon.sigterm();
    await gcp.host.ip(change);
    await gcp.daemon.start();
    await eventually("the workers reach each other", () => answers("shop", gcp, third), 120_000);
    expect((await diagnosticsOf(gcp.daemon)).map(({ code }) => code)).not.toContain("machine-changed" satisfies Code);
  }
});

it("doesn't use the keys of a named static peer on a clone, until it is added again", async () => {
  const server = (name: string, address: string): Promise<Machine> => clouds.server(name, address, { underlayAddress: address });
  const [a, b, clone] = [await server("a", "203.0.113.71"), await server("b", "203.0.113.72"), await server("c", "203.0.113.73")];
  const keyFile = joinPath(a.daemon.stateDir, "pair.key");
  writeFileSync(keyFile, await a.daemon.must("cluster", "keys", "new"), { mode: 0o600 });
  const add = (on: Machine, self: Machine, peer: Machine): Promise<string> =>
    on.daemon.must("peer", "add", "--key-file", keyFile, "--local-id", self.name, "--peer-id", peer.name, peer.address);
  await Promise.all([add(a, a, b), add(b, b, a)]);
  const placeOfB = async (): Promise<string | undefined> => (await a.daemon.api.call("key", "List", {})).peers[0]?.espRemote;
  await overwrite(clone, b);
  const sent = await countEsp(clone.daemon);
  await clone.daemon.start();
  await clone.daemon.sigterm();
  await clone.daemon.start();
  const addAgain = async (): Promise<void> => {
    expect([await sent(), await placeOfB()]).toEqual([0, `${b.address}:4500`]);
    await clone.daemon.must("peer", "rm", a.address);
    await add(clone, b, a);
  };
  await expectRemedy("machine-changed", () => diagnosticsOf(clone.daemon), addAgain);
  await expect.poll(placeOfB, { timeout: 60_000 }).toBe(`${clone.address}:4500`);
});

it("repeats sequence numbers but no nonce of a key that was set by hand, after the disk was rolled back", async () => {
  const a = await clouds.server("a", "203.0.113.71", { underlayAddress: "203.0.113.71" });
  const [snapshot] = [await clouds.server("snapshot", "203.0.113.73"), await clouds.visitor("b", "203.0.113.72")];
  const association = (digit: string) => ({
    spi: `0x100${digit}`,
    algorithm: "aes-256-gcm",
    key: digit.repeat(64),
    salt: digit.repeat(8),
    esn: true,
  });
  const saFile = joinPath(a.daemon.stateDir, "sa.json");
  writeFileSync(saFile, JSON.stringify({ out: association("1"), in: association("2") }), { mode: 0o600 });
  const options = ["--opt", "encrypted", "--opt", "com.docker.network.driver.overlay.vxlanid_list=4097", "--subnet", "10.3.0.0/24"];
  await a.daemon.must("network", "create", "-d", "overlay", ...options, "lab");
  await a.daemon.must("peer", "add", "--sa-file", saFile, "203.0.113.72");
  await a.daemon.must("sandbox", "create", "--network", "lab", "one");
  await overwrite(snapshot, a);
  const headers = async (): Promise<{ sequences: string[]; ivs: string[] }> => {
    const capture = await clouds.capture();
    await a.daemon.start();
    await (await a.daemon.enter("one")).pings("10.3.0.200", 3, 0.5);
    const payloads = (await fieldsOf(await capture.stop(), "udp.dstport == 4500 and not icmp", ["udp.payload"])).map(([hex]) => hex!);
    return { sequences: payloads.map((hex) => hex.slice(8, 16)), ivs: payloads.map((hex) => hex.slice(16, 32)) };
  };
  const first = await headers();
  await a.daemon.sigterm();
  await a.host.must(["sh", "-c", 'cp "$1"/store.lmdb "$2"', "sh", snapshot.daemon.stateDir, a.daemon.stateDir]);
  const second = await headers();
  expect(first.sequences.filter((one) => second.sequences.includes(one))).not.toEqual([]);
  expect(first.ivs.filter((one) => second.ivs.includes(one))).toEqual([]);
});
