// How users write a service of a Compose project: "shop/web".
//
// Policies and faults store it as Compose's two labels. Containers keep those through `down` and `up`.
import type { Selector } from "./policies.ts";
import { COMPOSE_SERVICE_LABEL, type ComposeNames, composeNamesOf, PROJECT_LABEL } from "./projects.ts";
import type { EndpointRecord, NetworkRecord, SandboxRecord } from "./records.ts";

/** Neither a subnet such as 10/8, nor a protocol as in db/udp. */
const REFERENCE = /^([a-z0-9][a-z0-9_-]*)\/(?!(?:\d+|tcp|udp|sctp)$)([\w.-]+)$/;

/** Null: the text has another form. */
export function parseComposeReference(text: string): ComposeNames | null {
  const [, project, composeName] = REFERENCE.exec(text) ?? [];
  return project === undefined || composeName === undefined ? null : { project, composeName };
}

/** "shop/web" */
export const composeReference = ({ project, composeName }: ComposeNames): string => `${project}/${composeName}`;

/** The names in a record or row. Null: it lacks one of them. */
export const composeNamesIn = ({ project, composeName }: Partial<ComposeNames> = {}): ComposeNames | null =>
  project === undefined || composeName === undefined ? null : { project, composeName };

/** Reports whether both are the same service of the same project. */
export const isSameService = (one: ComposeNames | null | undefined, other: ComposeNames | null | undefined): boolean =>
  Boolean(one) && one?.project === other?.project && one?.composeName === other?.composeName;

/** Like `composeNamesOf`, but null for the containers of `docker compose run` and of hooks, which aren't replicas of their service. */
export const replicaNamesOf = (sandbox: Pick<SandboxRecord, "engine" | "labels">): ComposeNames | null =>
  sandbox.labels["com.docker.compose.oneoff"] === "True" || "com.docker.compose.hook" in sandbox.labels ? null : composeNamesOf(sandbox);

/** The value that one of Compose's two labels has for these names. Undefined: it is another label, or the value is unknown. */
export const composeLabel = (key: string, names: Partial<ComposeNames> | null): string | undefined =>
  key === PROJECT_LABEL ? names?.project : key === COMPOSE_SERVICE_LABEL ? names?.composeName : undefined;

/** Replaces a name such as "shop/web" with labels. */
export function withComposeLabels(selector: Selector): Selector {
  const { name = "", labels = {}, ...rest } = selector;
  const names = parseComposeReference(name);
  if (names === null) return selector;
  const own = { [PROJECT_LABEL]: names.project, [COMPOSE_SERVICE_LABEL]: names.composeName };
  // Contradicting labels must go on selecting nothing.
  const isContradicted = Object.entries(own).some(([key, value]) => (labels[key] ?? value) !== value);
  return isContradicted ? selector : { ...rest, labels: { ...labels, ...own } };
}

/** Labels as words: "shop/web", "app=db". */
export function labelWords(labels: Readonly<Record<string, string>>): string[] {
  const { [PROJECT_LABEL]: project, [COMPOSE_SERVICE_LABEL]: composeName, ...others } = labels;
  const words = (some: Readonly<Record<string, string>>): string[] => Object.entries(some).map(([key, value]) => `${key}=${value}`);
  return project && composeName ? [composeReference({ project, composeName }), ...words(others)] : words(labels);
}

/**
 * A container's aliases on a network. When Compose recreates one of a project's networks, it connects the unchanged containers without
 * their aliases. On other networks, somebody may have connected the container who didn't want to give it that name there.
 */
export function withServiceAlias(
  sandbox: Pick<SandboxRecord, "engine" | "labels">,
  network: Pick<NetworkRecord, "project"> | undefined,
  aliases: readonly string[],
): Pick<EndpointRecord, "aliases" | "addedAlias"> {
  const names = replicaNamesOf(sandbox);
  if (names === null || names.project !== network?.project || aliases.includes(names.composeName)) return { aliases: [...aliases] };
  return { aliases: [...aliases, names.composeName], addedAlias: names.composeName };
}
