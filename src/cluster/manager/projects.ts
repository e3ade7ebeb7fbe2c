// Stores the rows of projects and their owners, which only managers may change, and of claims, of which each host writes its own. A host
// that starts a project first creates its row of owners.

import { isDeepStrictEqual } from "node:util";
import { forbidden, invalidArgument } from "../../base/errors.ts";
import { OWNER_PREFIX, type Owners, ownerKey, readOwners } from "../../projects/data-records.ts";
import { CLAIM_LIMITS, CLAIM_PREFIX, claimKey, projectIn, projectKey, readClaim, readProject } from "../../projects/records.ts";
import { isOfProjectScope } from "../../records/former-names.ts";
import { isValidId } from "../../records/project-ids.ts";
import type { Json } from "../../store/store.ts";
import { mayDeploy } from "../deploy.ts";
import type { DoorRowChange } from "../protocol.ts";
import { type NodeRow, nodeKey } from "../rows.ts";
import { changedElsewhere } from "./door-rows.ts";
import { forgettingNames } from "./former-names.ts";
import type { Ledger } from "./ledger.ts";
import { isSameRow } from "./same-row.ts";

/** `member` returns the calling host's row, and throws if it was removed. */
export async function changeProject(ledger: Ledger, member: () => NodeRow, { key, before, after }: DoorRowChange): Promise<void> {
  await ledger.change(() => {
    const caller = member();
    if (isOfProjectScope(key) && after === null) return { ...forgettingNames(ledger, caller, key), result: undefined };
    const current = ledger.replica.projectRows.get(key) ?? null;
    if (key.startsWith(CLAIM_PREFIX)) checkClaim(ledger, caller, key, after);
    else if (isFirstStart(caller, { key, before, after })) {
      if (current !== null) return { checks: [key], puts: [], deletes: [], result: undefined };
      checkFirstStart(ledger, caller, key);
    } else {
      checkProject(caller, key, after);
      // A client repeats the call if the answer was lost.
      if (![before, after].some((one) => isSameRow(key, current, one))) throw changedElsewhere(key);
    }
    const deletes = after === null && ledger.has(key) ? [key] : [];
    return { checks: [key, nodeKey(caller.id)], puts: after === null ? [] : [[key, after] as const], deletes, result: undefined };
  });
}

function checked<T>(key: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw invalidArgument(`invalid row ${key}: ${(error as Error).message}`);
  }
}

function isFirstStart({ id }: NodeRow, { key, before, after }: DoorRowChange): boolean {
  if (!key.startsWith(OWNER_PREFIX) || before !== null || after === null) return false;
  const row = checked(key, () => readOwners(after));
  const isPlain = isDeepStrictEqual(after, { host: id, ...(row.id !== undefined && { id: row.id }), services: [] });
  return isPlain && isValidId(row.id ?? "none");
}

function checkFirstStart({ replica }: Ledger, caller: NodeRow, key: string): void {
  const project = checked(key, () => projectIn(key));
  if (project === "" || key !== ownerKey(project) || project.length > CLAIM_LIMITS.characters)
    throw invalidArgument(`row ${key.slice(0, 80)} isn't a project`);
  const started = [...replica.projectRows].filter(([one, row]) => one.startsWith(OWNER_PREFIX) && (row as Owners).host === caller.id);
  if (!mayDeploy(caller) && started.length >= CLAIM_LIMITS.projects)
    throw forbidden(
      `host ${caller.name} has already started ${CLAIM_LIMITS.projects} projects on the cluster's networks: remove some with \`weft project rm\` on a manager`,
    );
}

function checkProject({ name, role }: NodeRow, key: string, row: Json): void {
  if (role !== "manager") throw forbidden(`host ${name} is a worker, and the cluster's projects are changed only on managers`);
  const isOwners = key.startsWith(OWNER_PREFIX);
  const keyOf = isOwners ? ownerKey : projectKey;
  if (key !== checked(key, () => keyOf(projectIn(key)))) throw invalidArgument(`row ${key} is neither a project nor a claim`);
  if (row !== null) checked(key, () => (isOwners ? readOwners(row) : readProject(row)));
}

function checkClaim(ledger: Ledger, { id, name }: NodeRow, key: string, row: Json): void {
  const project = checked(key, () => projectIn(key));
  if (key !== claimKey(project, id) || (row !== null && checked(key, () => readClaim(ledger.replica.migrated(key, row))).node !== id))
    throw forbidden(`host ${name} can only write its own claims, not ${key}`);
  if (row === null) return;
  if (project.length > 255 || JSON.stringify(row).length > CLAIM_LIMITS.bytes)
    throw forbidden(`the labels of project ${project.slice(0, 40)} need more than ${CLAIM_LIMITS.bytes} bytes: split the project`);
  const others = [...ledger.ownedBy(id)].filter((one) => one.startsWith(CLAIM_PREFIX) && one !== key);
  if (others.length >= CLAIM_LIMITS.projects)
    throw forbidden(`host ${name} already has ${CLAIM_LIMITS.projects} projects on the cluster's networks: remove some`);
}
