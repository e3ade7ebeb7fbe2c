// Tells a replica of a project from another deployment with the same name, such as a staging copy.
//
// Compose names a project after its folder, so equal names on two hosts are common. On the cluster's networks they are one project, whose
// containers share visitors and find each other's database. A copy is refused if one of its services has domains, and none of those that
// the same service has elsewhere. Copies without differing domains can't be told from replicas.

import { forbidden, type WeftError } from "../../../base/errors.ts";
import { say } from "../../../base/phrase.ts";
import { shellWord } from "../../../base/shell-word.ts";
import { newSubnetAndStart, RENAME_CAUTION } from "../../../diagnostics/recreate.ts";
import type { ComposeNames } from "../../../records/projects.ts";
import type { DomainsByService } from "../../data-records.ts";

export interface Deployment {
  /** Empty: the project is down, but its domains are still kept. */
  readonly hostName: string;
  readonly domains: DomainsByService;
}

const overlap = (one: readonly string[] = [], other: readonly string[] = []): boolean => one.some((text) => other.includes(text));

/**
 * The error for a host that has no claim for the project yet. `earlier`: the domains that it had before its last `down`. If the others
 * still serve those, the host is a replica that gets a changed file first. Without `hasIpam`, the network isn't the project's own.
 */
export function otherDeployment(
  { project, composeName: network }: ComposeNames,
  copy: DomainsByService,
  earlier: DomainsByService,
  others: readonly Deployment[],
  hasIpam: boolean,
): WeftError | undefined {
  if (others.some(({ domains }) => Object.entries(domains).some(([service, texts]) => overlap(texts, earlier[service])))) return undefined;
  for (const [service, own] of Object.entries(copy)) {
    const serving = others.filter(({ domains }) => domains[service]?.length);
    if (own.length === 0 || serving.length === 0 || serving.some(({ domains }) => overlap(own, domains[service]))) continue;
    const theirs = [...new Set(serving.flatMap(({ domains }) => domains[service]!))].join(" and ");
    const hosts = serving.flatMap(({ hostName }) => hostName || []).sort();
    const [state, more] =
      hosts.length > 0
        ? [`serves ${theirs} on ${hosts.join(" and ")}`, ""]
        : [
            `is down, but keeps ${theirs}`,
            `. To replace the other one, delete its settings with \`weft project rm ${shellWord(project)}\``,
          ];
    const remedy = hasIpam
      ? say`to run it as a project of its own, run \`weft project separate ${shellWord(project)}\`, and then ${newSubnetAndStart(network)}`
      : `give it another name, with \`name:\` or \`-p\`. ${RENAME_CAUTION}, so to keep them, give it a network of its own instead`;
    return forbidden(say`project ${project} ${state}, but this copy asks for ${own.join(" and ")}: ${remedy}${more}`);
  }
  return undefined;
}
