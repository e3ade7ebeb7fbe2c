// Which addresses are open to a sandbox because it has looked up a name, as its resolver sees it.
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { exhausted } from "../../../src/base/errors.ts";
import { DesiredState } from "../../../src/datapath/desired/desired-state.ts";
import type { LookupLimits } from "../../../src/dns/names.ts";
import { OpenNames } from "../../../src/policy/open-names.ts";
import { addressRule } from "../../../src/policy/rules.ts";
import { ANY_PORT } from "../../../src/policy/words.ts";
import { RULE_MAX } from "../../../wasm/shared/limits.ts";
import { sentences } from "../../support/diagnostics.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";

const HOUR_MS = 3600_000;
let nowMs = 0;
const clock = { nowIso: () => new Date(nowMs).toISOString() };

const folder = mkdtempSync(join(tmpdir(), "weft-open-names-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function world(openNames = new OpenNames(null, clock)): Promise<Bench & { box: string; limits: LookupLimits }> {
  const bench = await startController({ options: { openNames } });
  const { controller } = bench;
  await controller.restore();
  await controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.networks.create({ name: "far", ipam: [{ subnet: "10.2.0.0/24" }] });
  const { sandbox } = await controller.sandboxes.create({
    name: "box",
    networks: [{ network: "lab" }],
    egress: ["*.example.com:443+private"],
  });
  return { ...bench, box: sandbox.id, limits: controller.allowlists.lookup(sandbox.id)! };
}

/** The addresses to which the endpoint on this network may send by name. */
function openAt({ controller, datapath }: Bench, network: string): string[] {
  const { endpoint } = controller.sandboxes.inspect("box").endpoints.find((one) => one.network.name === network)!;
  return datapath
    .all("rules")
    .filter(({ port, outside }) => port === endpoint.id && !outside)
    .map(({ prefix, first }) => `${prefix}:${first}`);
}

it("answers no question before the rules are there, also if another one has asked for the same", async () => {
  const bench = await world();
  let release = (): void => {};
  bench.datapath.onChange = () => new Promise<void>((resolve) => (release = resolve));
  const answered: string[] = [];
  const questions = ["first", "second"].map((which) =>
    bench.limits.open("a.example.com", ["192.0.2.1"], false).then(() => answered.push(which)),
  );
  await new Promise((resolve) => setImmediate(resolve));
  expect(answered).toEqual([]);
  release();
  await Promise.all(questions);
  expect(openAt(bench, "lab")).toEqual(["192.0.2.1/32:443"]);
});

it("declares a new address alone, however many are open", async () => {
  const bench = await world();
  for (let n = 1; n < 100; n++) await bench.limits.open(`n${n}.example.com`, [`192.0.2.${n}`], false);
  const changes: string[] = [];
  bench.datapath.onChange = (what) => void changes.push(what);
  await bench.limits.open("n100.example.com", ["192.0.2.100"], false);
  await bench.limits.open("n7.example.com", ["192.0.2.7"], false);
  expect(changes).toEqual([expect.stringMatching(/^declare names\/.*192\.0\.2\.100\/n100\.example\.com$/)]);
});

it("opens nothing and says so once if there is no room, and goes on when there is", async () => {
  const bench = await world();
  const { controller, datapath, limits } = bench;
  datapath.onChange = (what) => {
    if (what.startsWith("declare") && what.includes("192.0.2.2")) throw exhausted("all rules are in use");
  };
  for (const name of ["a.example.com", "b.example.com"]) {
    await expect(limits.open(name, ["192.0.2.1", "192.0.2.2"], false)).rejects.toThrow("all rules are in use");
  }
  expect(openAt(bench, "lab")).toEqual([]);
  const warning = "sandboxes with --egress get no answers for new names: all rules are in use";
  expect(sentences(controller.warnings())).toEqual([warning]);
  datapath.onChange = () => {};
  await limits.open("a.example.com", ["192.0.2.1", "192.0.2.2"], false);
  expect(openAt(bench, "lab")).toEqual(["192.0.2.1/32:443", "192.0.2.2/32:443"]);
  expect(controller.warnings()).toEqual([]);
});

/** Lets the time pass until Weft has asked so often, if it wants to. */
async function askTimes({ controller }: Bench, count: number): Promise<void> {
  for (let n = 0; n < count; n++) {
    await controller.allowlists.checkNames();
    nowMs += 30_000;
  }
}

it("closes an address of Weft's own names when the name leads elsewhere, and none outside because of that", async () => {
  const bench = await world();
  const { limits, controller } = bench;
  await limits.open("b.example.com", ["10.1.0.7"], true);
  await limits.open("c.example.com", ["192.0.2.3"], false);
  nowMs += 2 * HOUR_MS;
  await controller.allowlists.closeNames(() => ["10.1.0.7"]);
  expect(openAt(bench, "lab")).toEqual(["10.1.0.7/32:443", "192.0.2.3/32:443"]);
  await controller.allowlists.closeNames(() => []);
  expect(openAt(bench, "lab")).toEqual(["192.0.2.3/32:443"]);
});

it("keeps an address as long as the name has it, for a program that never asks again", async () => {
  const path = join(folder, "kept");
  let bench = await world(new OpenNames(path, clock));
  await bench.limits.open("a.example.com", ["192.0.2.1", "2001:db8::1"], false);
  const both = ["192.0.2.1/32:443", "2001:db8::1/128:443"];
  const asked: string[] = [];
  const answering = ({ names }: Bench): void => {
    names.outside = ({ name, family }) => {
      asked.push(`${name} ${family}`);
      return family === 4 ? ["192.0.2.9", "192.0.2.1"] : ["2001:db8::1"];
    };
  };
  answering(bench);
  for (let hour = 0; hour < 24; hour++) await askTimes(bench, 120);
  expect(openAt(bench, "lab")).toEqual(both);
  expect(asked.length).toBeLessThanOrEqual(2 * 27);
  // The host sleeps for two days, and is offline when it wakes up. A new daemon starts meanwhile.
  nowMs += 48 * HOUR_MS;
  bench.names.outside = () => null;
  await askTimes(bench, 100);
  const { store, namespaces } = bench;
  bench = { ...bench, ...(await startController({ store, namespaces, options: { openNames: new OpenNames(path, clock) } })) };
  await bench.controller.restore();
  await askTimes(bench, 100);
  expect(openAt(bench, "lab")).toEqual(both);
  answering(bench);
  await askTimes(bench, 100);
  expect(openAt(bench, "lab")).toEqual(both);
});

it("closes an address within an hour after the name has left it, and opens it when the name is back", async () => {
  const bench = await world();
  const { limits, names, controller } = bench;
  await limits.open("a.example.com", ["192.0.2.1"], false);
  await limits.open("b.example.com", ["192.0.2.2"], false);
  names.outside = ({ name }) => (name.startsWith("a") ? ["192.0.2.8"] : ["192.0.2.2"]);
  await askTimes(bench, 100);
  expect(openAt(bench, "lab").length).toBe(2);
  await askTimes(bench, 20);
  expect(openAt(bench, "lab")).toEqual(["192.0.2.2/32:443"]);
  await askTimes(bench, 500);
  names.outside = ({ name }) => (name.startsWith("a") ? ["192.0.2.1"] : ["192.0.2.2"]);
  controller.allowlists.checkNamesAnew();
  await askTimes(bench, 1);
  expect(openAt(bench, "lab")).toEqual(["192.0.2.2/32:443", "192.0.2.1/32:443"]);
});

it("keeps the addresses of names that have others in each answer", async () => {
  const bench = await world();
  await bench.limits.open("a.example.com", ["192.0.2.1"], false);
  let answers = 0;
  bench.names.outside = () => [`192.0.2.${100 + (answers++ % 3)}`];
  await askTimes(bench, 1000);
  expect([openAt(bench, "lab"), answers > 12]).toEqual([["192.0.2.1/32:443"], true]);
});

it("asks few questions at a time, and for each sandbox in its turn", async () => {
  const bench = await world();
  const { controller, limits, names } = bench;
  for (let n = 0; n < 100; n++) await limits.open(`n${n}.example.com`, [`192.0.2.${n}`], false);
  const { sandbox } = await controller.sandboxes.create({ name: "other", networks: [{ network: "lab" }], egress: ["github.com"] });
  await controller.allowlists.lookup(sandbox.id)!.open("github.com", ["192.0.2.200"], false);
  nowMs += HOUR_MS;
  const asked: string[] = [];
  names.outside = ({ name }) => {
    asked.push(name);
    return [name === "github.com" ? "192.0.2.200" : `192.0.2.${name.slice(1, name.indexOf("."))}`];
  };
  await controller.allowlists.checkNames();
  expect([asked.length, asked.includes("github.com")]).toEqual([20, true]);
  await askTimes(bench, 30);
  expect([asked.length, new Set(asked).size]).toEqual([101, 101]);
});

it("closes no address that has a connection", async () => {
  const bench = await world();
  const { limits, controller, datapath, names } = bench;
  names.outside = () => [];
  await limits.open("a.example.com", ["192.0.2.1", "192.0.2.2"], false);
  const port = controller.sandboxes.inspect("box").endpoints[0]!.endpoint.id;
  datapath.connections = [
    { port, protocol: 6, local: "10.1.0.2", localPort: 40000, remote: "192.0.2.1", remotePort: 443, isCallers: false },
  ];
  nowMs += HOUR_MS;
  await askTimes(bench, 20);
  expect(openAt(bench, "lab")).toEqual(["192.0.2.1/32:443"]);
  datapath.connections = [];
  nowMs += HOUR_MS;
  await askTimes(bench, 20);
  expect(openAt(bench, "lab")).toEqual([]);
});

it("closes again what the data path didn't let go, and removes the sandbox", async () => {
  const bench = await world();
  const { limits, controller, datapath, names } = bench;
  names.outside = () => [];
  await limits.open("a.example.com", ["192.0.2.1"], false);
  nowMs += HOUR_MS;
  datapath.onChange = (what) => {
    if (what.startsWith("withdraw names/")) throw new Error("the worker died");
  };
  await expect(askTimes(bench, 20)).rejects.toThrow("the worker died");
  expect(openAt(bench, "lab")).toEqual(["192.0.2.1/32:443"]);
  datapath.onChange = () => {};
  await controller.retry();
  expect(openAt(bench, "lab")).toEqual([]);
  await limits.open("b.example.com", ["192.0.2.2"], false);
  await controller.sandboxes.remove("box", true);
  expect([...datapath.declared.keys()].filter((owner) => /^(names|endpoint)\//.test(owner))).toEqual([]);
});

it("opens known names on a network that the sandbox joins later, and in a container", async () => {
  const bench = await world();
  const { controller, limits } = bench;
  await limits.open("a.example.com", ["192.0.2.1"], false);
  await controller.sandboxes.connect("box", { network: "far" });
  expect(openAt(bench, "far")).toEqual(["192.0.2.1/32:443"]);

  await controller.networks.create({ name: "agents", ipam: [{ subnet: "10.3.0.0/24" }], options: { "weft.egress": "github.com" } });
  await controller.containers.attach({
    ...{ engine: "docker", namespacePath: "/run/docker/netns/agent", name: "agent" },
    attach: { network: "agents" },
  });
  const { sandbox, endpoints } = controller.sandboxes.inspect("agent");
  await controller.allowlists.lookup(sandbox.id)!.open("github.com", ["192.0.2.9"], false);
  const port = endpoints[0]!.endpoint.id;
  const open = () => bench.datapath.all("rules").flatMap((rule) => (rule.port === port ? rule.prefix : []));
  expect(open()).toEqual(["192.0.2.9/32"]);
  // Docker says later what it has written into the hosts file. Neither a resolver nor the container can say so.
  const said = { name: "agent", hostname: "agent", labels: {}, aliases: [], network: endpoints[0]!.network.id };
  const extraHosts = ["192.0.2.20", "10.3.0.1"].map((address) => ({ name: "GitHub.com", address }));
  await controller.containers.describe(sandbox.id, { ...said, extraHosts: [...extraHosts, { name: "other", address: "192.0.2.21" }] });
  expect(open().sort()).toEqual(["10.3.0.1/32", "192.0.2.20/32", "192.0.2.9/32"]);
  await controller.containers.describe(sandbox.id, said);
  expect(open()).toEqual(["192.0.2.9/32"]);
});

it("opens no address of this host and of networks for a name outside, unless the list has the address", async () => {
  const bench = await world();
  const { controller, limits } = bench;
  const outside = ["192.0.2.7", "192.168.7.7", "2001:db8::7"];
  const inside = ["10.1.0.1", "10.1.0.9", "10.2.0.3", "127.0.0.1", "169.254.0.7", "fe80::7", "::ffff:10.1.0.9"];
  await limits.open("a.example.com", [...outside, ...inside], false);
  expect(openAt(bench, "lab")).toEqual(["192.0.2.7/32:443", "192.168.7.7/32:443", "2001:db8::7/128:443"]);
  await controller.sandboxes.update("box", { egress: ["*.example.com:443+private", "10.2.0.3:80"] });
  await limits.open("a.example.com", inside, false);
  expect(openAt(bench, "lab").filter((rule) => rule.startsWith("10."))).toEqual(["10.2.0.3/32:80"]);
});

it("lets a sandbox ask for what an answer has just named, and opens that as the allowed name", async () => {
  const { limits, controller, ...bench } = await world();
  const may = (name: string): boolean => limits.mayAsk(name, false);
  const led = (name: string, ttlS = 300) => ({ name, ttlS });
  expect(["edge.cdn.example", "front.cdn.example"].map(may)).toEqual([false, false]);
  await limits.open("www.example.com", ["192.0.2.1"], false, [led("edge.cdn.example")]);
  await limits.open("edge.cdn.example", ["192.0.2.2"], false, [led("front.cdn.example")]);
  await limits.open("front.cdn.example", ["192.0.2.3"], false);
  expect(["edge.cdn.example", "front.cdn.example", "cdn.example", "other.cdn.example"].map(may)).toEqual([true, true, false, false]);
  expect(openAt({ controller, ...bench } as Bench, "lab")).toEqual([1, 2, 3].map((n) => `192.0.2.${n}/32:443`));
  // A resolver that verifies answers wants the keys of all zones above.
  const zones = ["", "com", "example.com", "cdn.example", "example", "net"];
  expect([zones.map((zone) => limits.mayAsk(zone, true)), may("com")]).toEqual([[true, true, true, true, true, false], false]);
});

it("allows the services of a name with it", async () => {
  const bench = await world();
  const { sandbox } = await bench.controller.sandboxes.create({ name: "apt", networks: [{ network: "lab" }], egress: ["deb.example.org"] });
  const limits = bench.controller.allowlists.lookup(sandbox.id)!;
  const names = [
    "_http._tcp.deb.example.org",
    "_8443._https.deb.example.org",
    "a.deb.example.org",
    "_http._tcp.example.org",
    "_x.deb.example.org",
  ];
  expect(names.map((name) => limits.mayAsk(name, false))).toEqual([true, true, false, false, false]);
  await limits.open("_http._tcp.deb.example.org", [], false, [{ name: "mirror.example.net", ttlS: 60 }]);
  await limits.open("mirror.example.net", ["192.0.2.5"], false);
  const port = bench.controller.sandboxes.inspect("apt").endpoints[0]!.endpoint.id;
  expect(bench.datapath.all("rules").filter((rule) => rule.port === port)).toEqual([expect.objectContaining({ prefix: "192.0.2.5/32" })]);
});

it("reports refused ports by the name that the sandbox has asked for", async () => {
  const { controller, limits } = await world();
  const port = controller.sandboxes.inspect("box").endpoints[0]!.endpoint.id;
  await limits.open("git.example.com", ["192.0.2.1", "2001:db8::1", "10.1.0.1"], false);
  for (const address of ["192.0.2.1", "2001:db8::1", "10.1.0.1", "2001:db8::2"])
    controller.allowlists.noteRefused([{ port, address, isCaller: false, protocol: 6, destinationPort: 22 }]);
  const wanted = controller.allowlists.refused("box").wanted.map(({ destination, count }) => `${destination} ${count}`);
  expect(wanted).toEqual(["git.example.com:22 2", "10.1.0.1:22 1", "[2001:db8::2]:22 1"]);
  // Policies know addresses only.
  const peers = [{ kind: "prefix", prefix: "192.0.2.9/32", except: [] }] as const;
  await controller.policies.apply("lab", [{ name: "closed", subject: {}, egress: [{ peers, ports: [] }] }], false);
  controller.allowlists.noteRefused([{ port, address: "192.0.2.1", isCaller: false, protocol: 6, destinationPort: 443 }]);
  expect(controller.allowlists.refused("box").wanted.at(-1)).toMatchObject({ destination: "192.0.2.1:443", by: "policy closed" });
});

it("leaves each sandbox its share: one with ever new addresses loses those of long ago, unless they have connections", async () => {
  const bench = await world();
  const { controller, datapath, limits } = bench;
  const { sandbox } = await controller.sandboxes.create({ name: "other", networks: [{ network: "lab" }], egress: ["github.com"] });
  datapath.rulesMax = 900;
  const port = controller.sandboxes.inspect("box").endpoints[0]!.endpoint.id;
  const address = (n: number): string => `93.184.${n >> 8}.${n & 255}`;
  const connect = (...numbers: number[]): void => {
    const ends = { port, protocol: 6, local: "10.1.0.2", localPort: 40000, remotePort: 443, isCallers: false };
    datapath.connections = numbers.map((n) => ({ ...ends, remote: address(n) }));
  };
  const look = (n: number): Promise<void> => limits.open(`n${n}.example.com`, [address(n)], false);
  connect(3);
  for (let n = 0; n < 500; n++) {
    await look(n);
    if (n % 20 === 0) await look(7); // it is in use, without a connection
    expect(openAt(bench, "lab").length).toBeLessThanOrEqual(100);
  }
  const open = openAt(bench, "lab");
  for (const n of [3, 7, ...Array.from({ length: 80 }, (_, index) => 499 - index)]) expect(open).toContain(`${address(n)}/32:443`);
  expect(open).not.toContain(`${address(300)}/32:443`);
  // Whatever is open has a connection, so there is nothing to give up.
  connect(...Array.from({ length: 600 }, (_, n) => n));
  const late = async (): Promise<void> => {
    for (let n = 500; n < 600; n++) await look(n);
  };
  await expect(late()).rejects.toThrow(
    "sandbox box has reached its limit of addresses allowed through DNS names, and all are in use: allow subnets instead",
  );
  expect(controller.allowlists.refused("box").wanted).toEqual([expect.objectContaining({ by: "its share of open addresses", count: 1 })]);
  await controller.allowlists.lookup(sandbox.id)!.open("github.com", ["192.0.2.9"], false);
  expect(controller.warnings()).toEqual([]);
});

it("closes no address that was looked up just now, also if all others seem to have connections", async () => {
  const bench = await world();
  const { controller, datapath, limits } = bench;
  datapath.rulesMax = 2700;
  const port = controller.sandboxes.inspect("box").endpoints[0]!.endpoint.id;
  const address = (n: number): string => `93.184.${n >> 8}.${n & 255}`;
  const ends = { port, protocol: 6, local: "10.1.0.2", localPort: 40000, remotePort: 443, isCallers: false };
  for (let n = 0; n < 600; n++) {
    await limits.open(`n${n}.example.com`, [address(n)], false);
    // As many as the sandbox keeps when it has to give up some.
    if (n === 250) datapath.connections = Array.from({ length: 263 }, (_, other) => ({ ...ends, remote: address(other) }));
    for (const latest of [n, Math.max(n - 5, 0)]) expect(openAt(bench, "lab")).toContain(`${address(latest)}/32:443`);
  }
});

it("keeps its file short, and reads it after a restart", () => {
  const path = join(folder, "names");
  const names = new OpenNames(path, clock);
  nowMs = 0;
  const lines = (): number => readFileSync(path, "utf8").split("\n").length - 1;
  const looked = Array.from({ length: 1000 }, (_, n) => ({ name: `n${n}.example.com`, address: `192.0.2.${n % 250}`, isLocal: false }));
  for (let round = 0; round < 30; round++) {
    names.open("box", looked);
    expect(lines()).toBeLessThanOrEqual(12_000);
    nowMs += HOUR_MS / 5;
  }
  names.open("gone", looked);
  names.forget("gone");
  const next = new OpenNames(path, clock);
  expect([next.of("box"), next.of("gone")]).toEqual([names.of("box"), []]);
  expect(next.of("box").length).toBe(1000);
  expect(lines()).toBe(1000);
});

it("refuses the rule for which the engine has no room, and no other one", () => {
  const state = new DesiredState();
  const rule = (n: number) => ({ ...addressRule("port", 0, `10.${n >> 16}.${(n >> 8) & 255}.${n & 255}`, ANY_PORT), port: null });
  const declare = (owner: string, from: number, to: number) => {
    const rules = Array.from({ length: to - from }, (_, n) => rule(from + n));
    const proposal = state.propose(new Map([[owner, { rules }]]));
    state.commit(proposal);
    return [...proposal.failures.values()].map(({ code, message }) => `${code} ${message}`);
  };
  expect(declare("all", 0, RULE_MAX - 1)).toEqual([]);
  expect(declare("last", RULE_MAX - 1, RULE_MAX)).toEqual([]);
  expect(declare("more", RULE_MAX, RULE_MAX + 1)).toEqual([
    expect.stringMatching(/^RESOURCE_EXHAUSTED all 49152 rules of the engine are in use; /),
  ]);
  expect(declare("same", 5, 6)).toEqual([]);
  expect(declare("last", 0, 1)).toEqual([]);
  expect(declare("more", RULE_MAX, RULE_MAX + 1)).toEqual([]);
});
