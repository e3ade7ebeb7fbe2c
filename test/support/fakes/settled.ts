// Compares what a running daemon has declared, to the data path and to the host's firewall, with what a restarted one would.
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import type { ControllerOptions } from "../../../src/controller/controller.ts";
import { OpenNames } from "../../../src/policy/open-names.ts";
import { temporaryFolder } from "../folders.ts";
import { type Bench, startController } from "./controller.ts";
import { FaultyHost } from "./faults.ts";
import { MemoryDatapath } from "./memory-datapath.ts";
import { MemoryNamespaces } from "./memory-namespaces.ts";
import { MemoryNat } from "./memory-nat.ts";
import { MemoryStore } from "./memory-store.ts";

export const DEFAULT_BRIDGE: NonNullable<ControllerOptions["defaultBridge"]> = {
  ...{ enabled: true, interfaceName: "weft0", ipv4: "10.200.0.1/16", ipv6: null, enableIpv6: false },
  ...{ icc: false, masquerade: true, mtuBytes: 1500 },
};

const CLOCK = { nowIso: () => "2026-01-31T12:00:00.000Z" };

export interface Running extends Bench {
  readonly nat: MemoryNat;
  /** The file of names that sandboxes have looked up. */
  readonly lookedUp: string;
  readonly faulty: FaultyHost;
}

async function start(lookedUp: string, parts: Parameters<typeof startController>[0] = {}): Promise<Running> {
  const nat = new MemoryNat();
  const openNames = new OpenNames(lookedUp, CLOCK);
  const { namespaces = new MemoryNamespaces() } = parts;
  const datapath = new MemoryDatapath(namespaces);
  const faulty = new FaultyHost();
  const options = { faults: faulty.faults, nat, openNames, egress: true, defaultBridge: DEFAULT_BRIDGE };
  const bench = await startController({ ...parts, namespaces, datapath, options });
  await bench.controller.restore();
  return { ...bench, nat, lookedUp, faulty };
}

export async function startAnew(): Promise<Running> {
  const running = await start(join(temporaryFolder(), "names"));
  await running.controller.ensurePredefined();
  await running.faulty.follow(running.controller, []);
  return running;
}

/** A fault's time starts again with the daemon. */
const withoutEnd = (key: string, value: unknown): unknown => (key === "endsAtMs" ? undefined : value);

/** One line for each row of each owner's tables: "callers/ID rules {...}". */
export const linesOf = (owners: Iterable<readonly [owner: string, tables: object]>): string[] =>
  [...owners].flatMap(([owner, tables]) =>
    Object.entries(tables).flatMap(([table, rows]) =>
      (Array.isArray(rows) ? rows : [rows]).map(
        (row) => `${owner} ${table} ${JSON.stringify(row, owner === "faults" ? withoutEnd : undefined)}`,
      ),
    ),
  );

/**
 * Everything that was declared. Without interfaces that a container's engine hasn't moved yet, because a
 * restarted daemon waits for that.
 */
export function declaredBy({ controller, datapath, nat }: Pick<Running, "controller" | "datapath" | "nat">): Set<string> {
  const endpoints = controller.sandboxes.list().flatMap((one) => one.endpoints.map(({ endpoint }) => endpoint));
  const unmoved = endpoints.filter(({ guest }) => guest?.isMoved === false);
  const left = unmoved.flatMap(({ id }) => [id, "faults faultRemotes"]);
  const lines = linesOf([...datapath.declared, ["host", nat.plan]]);
  return new Set(lines.filter((line) => !left.some((part) => line.includes(part))));
}

/** What a daemon declares that starts with the same store, in the same kernel, and gets the same faults. */
async function declaredAnew(running: Running): Promise<Set<string>> {
  const { store, namespaces, keys, lookedUp, faulty } = running;
  const copy = `${lookedUp}.copy`;
  copyFileSync(lookedUp, copy);
  const restarted = await start(copy, { store: new MemoryStore(store as MemoryStore), namespaces, keys });
  await restarted.faulty.follow(restarted.controller, await faulty.faults.list());
  const declared = declaredBy(restarted);
  await restarted.faulty.end();
  return declared;
}

/** What only the running or only the restarted daemon has declared. */
export async function differences(running: Running): Promise<string[]> {
  const now = declaredBy(running);
  return compared(now, await declaredAnew(running));
}

/** The lines that only one side has. `other`: what the second side is. */
export function compared(now: Set<string>, expected: Set<string>, other = "restarted"): string[] {
  const only = (who: string, a: Set<string>, b: Set<string>): string[] =>
    [...a].filter((one) => !b.has(one)).map((one) => `${who}: ${one}`);
  return [...only("running", now, expected), ...only(other, expected, now)];
}
