// Finds what the daemons of a state directory have left on this host. The store lists it. If the store is damaged or missing, the kernel
// still shows it: a gateway's interface is a persistent TAP named br-, ov- or rt-<12 digits>, or is in our nftables rules, and a sandbox's
// namespace is a mount in the state directory.

import { existsSync } from "node:fs";
import { join } from "node:path";
import type { LinkInfo } from "../ports/native.ts";
import { isDoor } from "../records/doors.ts";
import type { ProgramRecord, SandboxRecord } from "../records/records.ts";
import { CLUSTER_ROWS_PREFIX, CLUSTER_SELF_KEY, ENDPOINT_PREFIX, NETWORK_PREFIX, SANDBOX_PREFIX } from "../store/keys.ts";
import { LMDB_OPTIONS, openLmdbStore, STORE_FILE } from "../store/lmdb.ts";
import { probeLmdb } from "../store/lmdb-probe.ts";
import type { Store } from "../store/store.ts";
import type { StoredSandbox } from "./programs.ts";

export interface ForeignStack {
  /** A network namespace created by the user. */
  readonly namespacePath: string;
  readonly interfaceNames: readonly string[];
}

export interface LeftSandbox extends StoredSandbox {
  readonly name: string;
  readonly isDoor: boolean;
  readonly isContainer: boolean;
}

export interface Leftovers {
  /** Interfaces in the daemon's namespace: those of gateways, and those that no container engine has moved into its container. */
  readonly gateways: ReadonlySet<string>;
  /** Interfaces in users' namespaces. */
  readonly foreign: readonly ForeignStack[];
  readonly sandboxes: readonly LeftSandbox[];
  /** What other hosts remember about this one, and how to make them forget it; null if it isn't in a cluster with others. */
  readonly membership: string | null;
  /** Why the store couldn't be read; null if it could, or if it doesn't exist. */
  readonly damage: string | null;
}

const GATEWAY_NAME = /^(?:(?:br|ov|rt)-[0-9a-f]{12}|weft_ingress)$/;
const QUOTED = /"([^"]+)"/g;
/** The set with our gateways' interfaces in a listing. Other sets contain host interfaces that forward for our networks. */
const GATEWAYS = /^\s*set weft_bridges \{[^}]*elements = \{([^}]*)\}/m;

type Loose = Readonly<Record<string, unknown>>;

function stored({ id, name, namespacePath, program, labels, engine }: Loose): LeftSandbox {
  const { process = null, supervisor = null } = (program ?? {}) as Partial<ProgramRecord>;
  const kind = { isDoor: isDoor({ labels: labels ?? {}, engine } as SandboxRecord), isContainer: engine !== undefined };
  return { id: String(id), name: String(name), namespacePath: String(namespacePath), process, supervisor, ...kind };
}

/** `rules` is our nftables table as nft lists it. */
export async function findLeftovers(stateDir: string, links: readonly LinkInfo[], rules: string): Promise<Leftovers> {
  const named = new Set([...(GATEWAYS.exec(rules)?.[1] ?? "").matchAll(QUOTED)].map((match) => match[1]!));
  // Persistent TAPs without a program. Other programs' interfaces with such names are of a different kind; Docker's are bridges.
  const taps = new Set(links.filter(({ kind, running }) => kind === "tun" && !running).map(({ name }) => name));
  const gateways = new Set([...taps].filter((name) => GATEWAY_NAME.test(name) || named.has(name)));
  const path = join(stateDir, STORE_FILE);
  if (!existsSync(path)) return { gateways, foreign: [], sandboxes: [], membership: null, damage: null };
  try {
    const damage = await probeLmdb(path, LMDB_OPTIONS);
    if (damage !== null) return { gateways, foreign: [], sandboxes: [], membership: null, damage };
    const store = await openLmdbStore(path);
    try {
      const records = async (prefix: string) => (await store.list(prefix)).map(({ value }) => (value ?? {}) as Loose);
      for (const { driverState } of await records(NETWORK_PREFIX)) {
        const name = (driverState as Loose | undefined)?.interfaceName;
        if (typeof name === "string" && taps.has(name)) gateways.add(name);
      }
      const endpoints = await records(ENDPOINT_PREFIX);
      for (const { guest } of endpoints) {
        const name = (guest as Loose | undefined)?.hostName;
        if (typeof name === "string" && taps.has(name)) gateways.add(name);
      }
      const sandboxes = await records(SANDBOX_PREFIX);
      const foreign = sandboxes
        .filter(({ stack }) => (stack as Loose | undefined)?.kind === "given")
        .map(({ id, namespacePath }) => ({
          namespacePath: String(namespacePath),
          interfaceNames: endpoints
            .filter(({ sandboxId }) => sandboxId === id)
            .flatMap(({ interfaceName }) => (typeof interfaceName === "string" ? [interfaceName] : [])),
        }));
      return { gateways, foreign, sandboxes: sandboxes.map(stored), membership: await membershipIn(store), damage: null };
    } finally {
      await store.close();
    }
  } catch (error) {
    return { gateways, foreign: [], sandboxes: [], membership: null, damage: (error as Error).message };
  }
}

async function membershipIn(store: Store): Promise<string | null> {
  const self = (await store.get(CLUSTER_SELF_KEY))?.value as Loose | undefined;
  if (self === undefined) return null;
  const hosts = (await store.list(`${CLUSTER_ROWS_PREFIX}node/`)).map(({ value }) => (value ?? {}) as Loose);
  const own = hosts.find(({ id }) => id === self.id);
  const others = hosts.filter((host) => host !== own);
  if (others.length === 0) return null;
  const managers = others.filter(({ role }) => role === "manager").map(({ name }) => String(name));
  const name = String(own?.name ?? self.name);
  return managers.length > 0
    ? `this host is still listed in the cluster: run \`weft node rm --force ${name}\` on ${managers.sort().join(" or ")}`
    : `this host was the cluster's only manager: the other hosts keep their networks, but can't change them until \`weft cluster store restore\` restores the cluster from a backup`;
}
