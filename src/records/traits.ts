// How a service and its members differ from those that users create. Traits follow from labels.
import { isDoor } from "./doors.ts";
import { LAPTOP_LABEL } from "./laptops.ts";
import type { SandboxRecord } from "./records.ts";

export interface Traits {
  /** What messages call a service that Weft creates, fills with members and removes by itself. Null: it is a user's. */
  readonly managedAs: string | null;
  /** Whether each host opens those of the ports that are free there. Otherwise they must be free on all hosts. */
  readonly yieldsPorts: boolean;
  /** Whether members always need routing rules for their answers to clients of published ports (return-routes.ts). */
  readonly needsReturnRoutes: boolean;
}

const OF_USERS: Traits = { managedAs: null, yieldsPorts: false, needsReturnRoutes: false };
const OF_DOOR: Traits = { managedAs: "the front door", yieldsPorts: true, needsReturnRoutes: true };

/** `record`: a service, or one of its members. */
export const traitsOf = (record: Pick<SandboxRecord, "labels" | "engine">): Traits => (isDoor(record) ? OF_DOOR : OF_USERS);

export const isManaged = (record: Pick<SandboxRecord, "labels" | "engine">): boolean => traitsOf(record).managedAs !== null;

/** Marks the sandbox that stands in for a sleeping container, and has that container's id. */
export const PLACEHOLDER_LABEL = "weft.stands-in-for";

/** Reports whether it is a sandbox or virtual machine that a user has created: no container, and none that Weft needs for a feature. */
export const isUsersSandbox = (sandbox: Pick<SandboxRecord, "labels" | "engine">): boolean =>
  sandbox.engine === undefined && !isDoor(sandbox) && !(PLACEHOLDER_LABEL in sandbox.labels) && !(LAPTOP_LABEL in sandbox.labels);
