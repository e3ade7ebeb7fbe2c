// A container's own allowlists. They are read when it joins a network, so they apply from its first packet, on all its Weft networks.
//
//   driver_opts of a service's network   Docker sends them to the driver. Those of its other networks are in Docker's files
//   labels                               for Compose before 2.27.1, which has no such driver_opts. They are in Docker's files, too
//
// The user's values have to agree. Without one, a container keeps the list of its last start, because Compose drops the driver_opts when it
// reconnects containers to a changed network. A label that may come from the image counts last: a list only ever restricts.
//
// If Docker's files can't be read, the lists follow from its API, and the container has no traffic until then (late-lists.ts).
import { invalidArgument, WeftError } from "../../base/errors.ts";
import { label, remedy, say } from "../../base/phrase.ts";
import { AUDIT_LABEL, isAudit, type OwnLists } from "../../policy/audit.ts";
import { allowlistWords, DIRECTIONS, requestedWords } from "../../policy/words.ts";
import type { Labels } from "../../projects/labels.ts";
import { composeReference } from "../../records/compose-references.ts";
import { misspeltLists } from "../../records/label-spelling.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { LabelledContainer, SortedLabels } from "../labels.ts";
import type { DockerEndpoint, DockerRecords, Lists } from "../records.ts";

/** Reads the lists among options or labels. Throws INVALID_ARGUMENT. */
export function listsIn(given: Readonly<Record<string, unknown>> | null | undefined, wanted: readonly (keyof Lists)[] = DIRECTIONS): Lists {
  const lists: Lists = {};
  for (const direction of wanted) {
    const key = `weft.${direction}`;
    const text = given?.[key];
    if (typeof text !== "string") continue;
    // Often a variable that isn't set.
    if (allowlistWords(text).join("") === "")
      throw invalidArgument(say`${key} is empty: ${remedy`write none to allow nothing, or remove it`}`);
    try {
      lists[direction] = requestedWords(direction, [text]);
    } catch (error) {
      throw error instanceof WeftError ? invalidArgument(say`cannot read ${key}: ${error}`) : error;
    }
  }
  return lists;
}

export const hasLists = ({ egress, ingress }: OwnLists): boolean => egress !== undefined || ingress !== undefined;

/** Throws unless all that have a list for a direction have the same one. */
function agreed(all: readonly Lists[]): Lists {
  const lists: Lists = {};
  for (const direction of DIRECTIONS) {
    const [first, ...others] = all.flatMap((one) => (one[direction] ? [one[direction]] : []));
    if (first === undefined) continue;
    const entries = (words: readonly string[]): string => [...new Set(words)].sort().join();
    const other = others.find((words) => entries(words) !== entries(first));
    if (other !== undefined)
      throw invalidArgument(
        say`the container has two values for weft.${direction}, "${first.join(", ")}" and "${other.join(", ")}": ${remedy`put all entries in one of them, and remove the other. It applies on all of the container's networks`}`,
      );
    lists[direction] = first;
  }
  return lists;
}

/** What Docker knows about a container's lists, from its files or its API. */
export interface ListSources extends SortedLabels {
  /** Docker's id of the container. */
  readonly id: string;
  /** For messages: "service shop/web" or "container web". */
  readonly subject: string;
  /** The `driver_opts` of its networks, whatever their drivers are. */
  readonly driverOptions: readonly Labels[];
}

interface WithOptions extends LabelledContainer {
  readonly NetworkSettings?: {
    readonly Networks?: Readonly<Record<string, { readonly DriverOpts?: object | null | undefined } | null | undefined>> | null | undefined;
  } | null;
}

export function listSources(id: string, { Name, Config, NetworkSettings }: WithOptions, sorted: SortedLabels): ListSources {
  const names = composeNamesOf({ engine: "docker", labels: Config.Labels ?? {} });
  const subject = names === null ? `container ${Name.replace(/^\//, "")}` : `service ${composeReference(names)}`;
  const driverOptions = Object.values(NetworkSettings?.Networks ?? {}).map((one) => (one?.DriverOpts ?? {}) as Labels);
  return { ...sorted, id, subject, driverOptions };
}

/** The lists in the options of these endpoints. Throws INVALID_ARGUMENT. */
export const listsOfEndpoints = (endpoints: readonly DockerEndpoint[]): Lists => agreed(endpoints.flatMap(({ lists }) => lists ?? []));

/** The lists of a container with these endpoints. Throws INVALID_ARGUMENT, also for a misspelt label. */
export async function containerLists(
  records: Pick<DockerRecords, "keptLists" | "keepLists" | "hasDamaged">,
  endpoints: readonly DockerEndpoint[],
  sources: ListSources,
): Promise<OwnLists> {
  const { id, driverOptions, labels, doubtful } = sources;
  refuseMisspelt(sources);
  const given = agreed([listsOfEndpoints(endpoints), ...[...driverOptions, labels].map((one) => listsIn(one))]);
  if (!hasLists(given) && records.hasDamaged(`lists/${id}`))
    throw invalidArgument(say`the allowlists of its last start are damaged in Weft's store: ${remedy`recreate the container`}`);
  const lists = { ...records.keptLists(id), ...given };
  if (hasLists(given)) await records.keepLists(id, lists);
  const missing = DIRECTIONS.filter((direction) => lists[direction] === undefined);
  const all = { ...listsIn(doubtful?.labels, missing), ...lists };
  return hasLists(all) && isAudit(labels[AUDIT_LABEL]) ? { audit: all } : all;
}

/** Docker doesn't say whose start a refused Join has failed. */
export function refusedFor({ subject }: ListSources, error: unknown): never {
  throw error instanceof WeftError && error.code === "INVALID_ARGUMENT" ? invalidArgument(say`${subject}: ${error}`) : error;
}

function refuseMisspelt({ driverOptions, labels, doubtful }: ListSources): void {
  const [ofUser] = misspeltLists(labels);
  const found = ofUser ?? misspeltLists(doubtful?.labels ?? {})[0];
  if (found !== undefined) {
    const ifInherited = ofUser ? "" : `. If it comes from the image, set ${found.shown} to an empty value`;
    throw invalidArgument(
      say`the label ${found.shown} looks like ${found.meant}, but would restrict nothing: ${remedy`replace it with ${label(found.meant, found.value)}${ifInherited}`}`,
    );
  }
  // Docker's own drivers ignore options that they don't know.
  const [misspelt] = driverOptions.flatMap(misspeltLists);
  if (misspelt !== undefined)
    throw invalidArgument(
      say`the option ${misspelt.shown} in its driver_opts would restrict nothing: ${remedy`rename it to ${misspelt.meant}`}`,
    );
}
