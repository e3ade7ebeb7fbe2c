// Compose's names in `weft forward` and `weft grant`. A laptop is in no project, so DNS gives it the `db` of each on the network.
import { ambiguous, invalidArgument } from "../base/errors.ts";
import type { Name } from "./protocol.ts";

/**
 * Removes the project from a word such as "15432:shop/db:5432", where the network implies it. Throws INVALID_ARGUMENT if the networks may
 * have other projects.
 */
export function withoutProject(word: string, networks: readonly string[]): string {
  const [, local = "", project, service, ports = ""] = /^(\d+:)?([a-z][a-z0-9_-]*)\/(?!(?:tcp|udp|sctp)$)([\w.-]+)(:.*)?$/.exec(word) ?? [];
  if (project === undefined) return word;
  if (networks.every((one) => one === project || one.startsWith(`${project}_`))) return `${local}${service}${ports}`;
  throw invalidArgument(
    `${project}/${service} only works on the networks of project ${project}: use the name of its container, such as ${project}-${service}-1`,
  );
}

/** Throws INVALID_ARGUMENT if containers of several Compose projects have the name as an alias. */
export function refuseAmbiguous(names: readonly Name[], given: string): void {
  const wanted = given.toLowerCase();
  const holders = names.filter(({ aliases }) => aliases.some((alias) => alias.toLowerCase() === wanted));
  // A service takes its names from all sandboxes, except for the one that Compose gives it.
  const isTaken = (one: Name): boolean => one.isService && !one.composeService?.toLowerCase().endsWith(`/${wanted}`);
  if (holders.some(isTaken) || names.some(({ name, isService }) => isService && name.toLowerCase() === wanted)) return;
  const composed = holders.filter(({ composeService }) => composeService);
  if (new Set(composed.map(({ composeService }) => composeService!.split("/")[0])).size < 2) return;
  throw ambiguous(
    given,
    composed.map(({ name }) => name),
  );
}

/** Reports whether `refuseAmbiguous` throws. */
export function isAmbiguous(names: readonly Name[], given: string): boolean {
  try {
    refuseAmbiguous(names, given);
    return false;
  } catch {
    return true;
  }
}
