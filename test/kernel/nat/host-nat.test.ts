// What the kernel is told, and when: changes alone, the whole where that does not do, and what the audit makes of a table that
// somebody has been at. nft is the real one, in a namespace of its own; networks are internal, so that no switch of the host moves.
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { systemClock } from "../../../src/base/clock.ts";
import { HostClaim } from "../../../src/nat/claim.ts";
import { KernelNat } from "../../../src/nat/host-nat.ts";
import type { NatNetwork } from "../../../src/nat/types.ts";
import { type FlowFilter, native as real } from "../../../src/ports/native.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { testNamespaces } from "../../support/namespaces.ts";

/** A daemon checks once whether its predecessor has left the two tables of bridge-guard.ts. */
const GUARD_CHECK = ["list table", "list table"];

const namespaces = testNamespaces();
let namespace: string;
let folder: string;
let nat: KernelNat;
let native: ConstructorParameters<typeof KernelNat>[0]["native"];
/** First words of what was run: "list table", "add element", or "table inet" for the whole; not the mere question for the generation. */
let runs: string[];
/** Of the kernel's rules, as it says; null: it doesn't. */
let generation: number | null;
let warnings: string[];
/** Why the kernel can't be asked at the moment. */
let failure: string | null;
/** Addresses whose connections were ended. */
let forgotten: string[];

beforeEach(async () => {
  namespace = await namespaces.create("nft");
  folder = mkdtempSync(join(tmpdir(), "weft-t"));
  runs = [];
  generation = null;
  warnings = [];
  failure = null;
  forgotten = [];
  native = {
    runNftables: async (commands: string) => {
      if (commands !== "") runs.push(commands.split(" ").slice(0, 2).join(" "));
      const before = generation;
      if (failure !== null) return { code: 1, output: "", error: failure, generation: before };
      const { status, stdout, stderr } = run(commands);
      if (generation !== null && status === 0 && commands !== "" && !commands.startsWith("list")) generation++;
      return { code: status ?? -1, output: stdout, error: stderr, generation: before };
    },
    links: async () => [],
    addresses: async () => [],
    forgetFlows: async (_namespace: string | null, filters: readonly FlowFilter[]) => {
      if (failure !== null) throw new Error(failure);
      forgotten.push(...filters.flatMap(({ party }) => party ?? []));
      return filters.length;
    },
    routeLoopbackIpv6: async () => {},
    holdPort: () => 0,
    leadPort: () => {},
    releasePort: () => {},
    limitRelays: () => {},
  };
  nat = new KernelNat({
    stateDir: folder,
    native,
    clock: systemClock,
    log: (level, message) => level === "warn" && warnings.push(message),
  });
});

afterEach(async () => {
  await nat.close();
  rmSync(folder, { recursive: true });
  await namespaces.removeAll();
});

const run = (input: string) => spawnSync("nsenter", [`--net=${namespace}`, "nft", "-s", "-f", "-"], { input, encoding: "utf8" });
const bridges = (): string[] => [...run("list set inet weft weft_bridges").stdout.matchAll(/"(br-.)"/g)].map(([, name]) => name!).sort();

const apply = (...names: string[]): Promise<void> => {
  const networks = names.map((interfaceName): NatNetwork => ({ interfaceName, internal: true, ipv4: null, ipv6: null }));
  return nat.apply({ networks, publications: [], relays: [] });
};

it("leaves the rules to another daemon for as long as that one lives", async () => {
  const first = new HostClaim(real(), "first", folder);
  const claim = new HostClaim(real(), "second", folder);
  expect(first.take()).toBeNull();
  nat.close();
  nat = new KernelNat({ stateDir: folder, native, clock: systemClock, log: () => {}, claim });
  await apply("br-a");
  expect([runs, bridges()]).toEqual([[], []]);
  const reason = `the daemon first (pid ${process.pid}) has this host's rules: stop it, or start this one in its own network namespace`;
  expect(sentences(nat.warnings)).toEqual([expect.stringContaining(reason)]);
  await expect(nat.reserve({ protocol: "tcp", hostAddress: "0.0.0.0", hostPort: 8080, count: 1 })).rejects.toThrow(reason);
  await expectRemedy(
    "nftables-failed",
    () => nat.warnings,
    async () => {
      first.release();
      expect(await nat.audit()).toBe(true);
    },
  );
  expect([bridges(), nat.warnings]).toEqual([["br-a"], []]);
  expect(first.take()).toContain("the daemon second");
});

it("reports a table that the kernel has refused, also after the change was undone", async () => {
  const { runNftables } = native;
  const error = "Error: Could not process rule: No such file or directory";
  native.runNftables = async (commands) =>
    commands.includes("weft_bridges") ? { code: 1, output: "", error, generation } : runNftables(commands);
  await expect(apply("br-a")).rejects.toThrow(`${error}: reboot if the kernel was upgraded`);
  await apply();
  const current = () => nat.refreshWarnings().then(() => nat.warnings);
  const { text } = await expectRemedy("nftables-failed", current, () => Object.assign(native, { runNftables }));
  expect(text).toContain(error);
});

it("tells the kernel what has changed", async () => {
  await apply("br-a");
  await apply("br-a", "br-b");
  await apply("br-a", "br-b");
  await apply("br-b");
  expect(bridges()).toEqual(["br-b"]);
  expect(runs).toEqual([...GUARD_CHECK, "table inet", "add element", "delete element"]);
  expect(warnings).toEqual([]);
});

it("tells it all where the table turns out to be another", async () => {
  await apply("br-a");
  run("delete table inet weft");
  await apply("br-a", "br-b");
  expect(bridges()).toEqual(["br-a", "br-b"]);
  expect(runs).toEqual([...GUARD_CHECK, "table inet", "add element", "table inet"]);
  expect(warnings).toHaveLength(1);
});

it("audits: replaces once after changes, and then looks", async () => {
  await apply("br-c");
  await apply("br-c", "br-a");
  await apply("br-c", "br-a", "br-b");
  runs = [];
  expect(await nat.audit()).toBe(false);
  expect(await nat.audit()).toBe(false);
  expect(runs).toEqual(["list table", "table inet", "list table", "list table"]);
  expect(warnings).toEqual([]);
});

it("audits: looks at the table only after transactions of others", async () => {
  generation = 7;
  await apply("br-a");
  await apply("br-a", "br-b");
  runs = [];
  expect(await nat.audit()).toBe(false);
  expect(runs).toEqual([]);
  generation++;
  run('delete element inet weft weft_bridges { "br-a" }');
  expect(await nat.audit()).toBe(true);
  expect(bridges()).toEqual(["br-a", "br-b"]);
  runs = [];
  expect(await nat.audit()).toBe(false);
  // Somebody's transaction between two of ours.
  await apply("br-a");
  generation++;
  await apply("br-a", "br-b");
  run('delete element inet weft weft_bridges { "br-a" }');
  expect(await nat.audit()).toBe(true);
  expect(bridges()).toEqual(["br-a", "br-b"]);
});

it("audits: puts back what somebody changed, before it was looked at and after", async () => {
  await apply("br-a");
  for (const n of [1, 2, 3]) {
    expect(run('delete element inet weft weft_bridges { "br-a" }').status).toBe(0);
    expect(await nat.audit()).toBe(true);
    expect(bridges()).toEqual(["br-a"]);
    expect(warnings).toHaveLength(n);
  }
  run("delete table inet weft");
  expect(await nat.audit()).toBe(true);
  expect(bridges()).toEqual(["br-a"]);
  expect(await nat.audit()).toBe(false);
});

it("audits: puts back what it could not put back at first, and what could not be set at all", async () => {
  await apply("br-a");
  run("delete table inet weft");
  failure = "Error: Could not process rule: Cannot allocate memory";
  for (let n = 0; n < 2; n++) expect(await nat.audit()).toBe(false);
  expect(sentences(nat.warnings)).toEqual([expect.stringContaining(failure)]);
  failure = null;
  expect(await nat.audit()).toBe(true);
  expect([bridges(), nat.warnings]).toEqual([["br-a"], []]);

  run("delete table inet weft");
  failure = "Error: Could not process rule: Cannot allocate memory";
  await apply("br-a", "br-b");
  await nat.audit();
  failure = null;
  expect(await nat.audit()).toBe(true);
  expect([bridges(), await nat.audit()]).toEqual([["br-a", "br-b"], false]);
});

it("audits: restores a deleted table although listing it has failed before", async () => {
  await apply("br-a");
  const { runNftables } = native;
  const failed = { code: 1, output: "", error: "Error: cache initialization failed: Cannot allocate memory", generation };
  native.runNftables = async (commands) => (commands.startsWith("list") ? failed : runNftables(commands));
  await nat.audit().catch(() => {});
  native.runNftables = runNftables;
  run("delete table inet weft");
  expect(await nat.audit()).toBe(true);
  expect(bridges()).toEqual(["br-a"]);
});

it("audits nothing before anything was asked for: an earlier daemon's rules are in force until then", async () => {
  await apply("br-a");
  const table = run("list table inet weft").stdout;
  await nat.close();
  nat = new KernelNat({ stateDir: folder, native, clock: systemClock, log: () => {} });
  expect(await nat.audit()).toBe(false);
  expect(run("list table inet weft").stdout).toBe(table);
});

it("goes on to end connections after it could not once", async () => {
  failure = "EMFILE";
  await nat.forget(["10.0.0.2"]);
  await nat.forget(["10.0.0.3"]);
  expect(sentences(nat.warnings)).toEqual([expect.stringContaining("EMFILE")]);
  await expectRemedy(
    "conntrack-failed",
    () => nat.warnings,
    async () => {
      failure = null;
      await nat.forget(["10.0.0.4"]);
    },
  );
  expect([forgotten, nat.warnings]).toEqual([["10.0.0.4"], []]);
});

it.each([
  ["EOPNOTSUPP", false],
  ["EPERM", true],
])("sets its rules although the anchor is refused with %s; it tries again: %s", async (code, isPassing) => {
  const covered: string[][] = [];
  let refusals = 1;
  native.setAnchor = async (rules) => {
    if (refusals-- > 0) throw Object.assign(new Error("refused"), { code });
    if (rules !== null) covered.push([...rules.gateways]);
    return null;
  };
  await apply("br-a");
  expect(run("list table inet weft").stdout).not.toContain("ct label");
  await nat.audit();
  expect(run("list table inet weft").stdout.includes("ct label")).toBe(isPassing);
  expect(covered).toEqual(isPassing ? [[], ["br-a"]] : []);
  expect(warnings).toEqual([]);
});
