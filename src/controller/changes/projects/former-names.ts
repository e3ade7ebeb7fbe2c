// Makes this host and the cluster forget the names that a project has had (src/records/former-names.ts).
import { projectScope } from "../../../records/former-names.ts";
import type { Context } from "../../state/context.ts";

/** The names that `weft project rm` would forget. */
export interface ProjectNames {
  /** A scope, or one key. */
  readonly wanted: string;
  readonly areHere: boolean;
  readonly areShared: boolean;
}

/** `service` absent: all of the project's. */
export function formerNamesOf({ state, cluster }: Context, project: string, service = ""): ProjectNames {
  const wanted = projectScope(project) + service.toLowerCase();
  return { wanted, areHere: state.formerNames.within(wanted).length > 0, areShared: Boolean(cluster?.formerNames?.within(wanted).length) };
}

/** Only a manager forgets the cluster's. */
export async function forgetNames({ state, store, cluster }: Context, { wanted, areHere, areShared }: ProjectNames): Promise<void> {
  if (areHere) await store.commit({ deletes: state.formerNames.within(wanted) });
  if (areShared && cluster?.whyNoManager() === null) await cluster.formerNames?.forget(wanted);
}
