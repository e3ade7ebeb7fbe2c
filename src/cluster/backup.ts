// A backup of a cluster: one document with all its rows and the key of its authority, without which the cluster can't be recreated. A
// manager restores from it what the cluster has lost, and a host outside a cluster recreates the whole cluster (joining.ts).
import { z } from "zod";
import { forbidden, invalidArgument, WeftError } from "../base/errors.ts";
import { refusePrivateWildcards } from "../previous-release/cluster.ts";
import { CLAIM_PREFIX, projectIn } from "../projects/records.ts";
import { readBy } from "../records/read.ts";
import { FORMAT } from "../store/migrations/index.ts";
import type { Json, Store } from "../store/store.ts";
import type { Restored } from "./admin.ts";
import type { Agent } from "./member/agent.ts";
import { listOf } from "./member/store-role.ts";
import type { ManagerLink } from "./protocol.ts";
import { PROTOCOL } from "./protocol-number.ts";
import { Replica } from "./replica.ts";

const backup = z.object({
  kind: z.literal("weft-cluster-backup"),
  /** What a version has to read to restore it: see src/store/migrations. */
  format: z.int(),
  madeAt: z.string(),
  /** The name of the host. */
  madeBy: z.string(),
  /** The id of the store that the rows were in. */
  store: z.string(),
  /** PEM */
  authorityKey: z.string(),
  rows: z.record(z.string(), z.unknown()),
});
export type Backup = Readonly<z.infer<typeof backup>>;

/** `rows`: this host's store or copy. */
export async function makeBackup(agent: Agent, rows: Store, nowIso: string): Promise<Buffer> {
  const { replica, membership, node } = agent;
  const { authorityKey } = membership.secrets;
  if (authorityKey === null)
    throw forbidden("this host is a worker, which only has part of the cluster state: run the command on a manager");
  // Until the upgrade is finished, the rows suit the previous release too.
  const format = replica.protocol >= PROTOCOL ? FORMAT : replica.format;
  const made: Backup = {
    kind: "weft-cluster-backup",
    format,
    madeAt: nowIso,
    madeBy: node?.name ?? membership.self.name,
    store: replica.store,
    authorityKey,
    rows: Object.fromEntries([...(await listOf(rows))].sort(([a], [b]) => (a < b ? -1 : 1))),
  };
  return Buffer.from(`${JSON.stringify(made, null, 1)}\n`);
}

export function readBackup(document: Buffer): Backup {
  let read: Backup;
  try {
    read = readBy(backup, JSON.parse(document.toString()) as Json);
  } catch (error) {
    const what = error instanceof SyntaxError ? "complete backup" : "backup";
    throw invalidArgument(
      `this isn't a ${what} of a cluster (${(error as Error).message}): use a file written by \`weft cluster store backup\``,
    );
  }
  if (read.format > FORMAT)
    throw invalidArgument(`the backup has format ${read.format}, but this version only reads up to ${FORMAT}: upgrade Weft`);
  return read;
}

/** The rows in the backup. */
export function replicaOf({ store, rows }: Backup): Replica {
  const replica = new Replica();
  const list = Object.entries(rows).map(([key, value]) => ({ key, value: value as Json }));
  replica.apply({ store, revision: 0, complete: true, rows: list, ring: null });
  return replica;
}

/** Creates the networks, services and projects that the cluster lacks, with their old ids. Anything newer than the backup stays. */
export async function bringBack(
  current: Replica,
  call: (request: (link: ManagerLink) => Promise<void>) => Promise<void>,
  document: Backup,
): Promise<Restored> {
  const { networks, services, projectRows } = replicaOf(document);
  const warnings: string[] = [];
  const create = async (what: string, name: string, request: (link: ManagerLink) => Promise<void>): Promise<string[]> => {
    try {
      await call(request);
      return [name];
    } catch (error) {
      if (!(error instanceof WeftError) || ["UNAVAILABLE", "PERMISSION_DENIED"].includes(error.code)) throw error;
      warnings.push(`${what} ${name} wasn't restored: ${error.message}`);
      return [];
    }
  };
  const restored: Record<"networks" | "services", string[]> = { networks: [], services: [] };
  for (const network of networks.values()) {
    if (current.networks.has(network.id)) continue;
    const request = async (link: ManagerLink): Promise<void> => {
      refusePrivateWildcards(network, current);
      await link.createNetwork(network);
    };
    restored.networks.push(...(await create("network", network.name, request)));
  }
  for (const after of services.values()) {
    if (current.services.has(after.service.id)) continue;
    restored.services.push(...(await create("service", after.service.name, (link) => link.changeService({ before: null, after }))));
  }
  for (const [key, after] of projectRows) {
    if (key.startsWith(CLAIM_PREFIX) || current.projectRows.has(key)) continue;
    await create("project", projectIn(key), (link) => link.changeProject({ key, before: null, after: after as unknown as Json }));
  }
  return { ...restored, warnings };
}
