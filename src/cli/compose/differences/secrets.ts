// A service's secrets and configs. Compose's hash only has their names, so it doesn't show that a new container would get others.
//
// Compose mounts those with `file:`. It copies those with `content:` or `environment:` into the container, from version 2.37.3 only when it
// starts the container. One that Docker's API has started would lack them.
import { posix } from "node:path";
import type { Compose } from "../compose.ts";
import { type Config, type SecretConfig, unescaped } from "../config.ts";
import { type Container, type Docker, serviceOf } from "../docker.ts";

export interface Secret extends SecretConfig {
  /** Its key in the files. */
  readonly source: string;
  /** "the secret token" */
  readonly title: string;
  /** In the container. */
  readonly path: string;
}

const KINDS = [
  { key: "secrets", word: "secret", folder: "/run/secrets" },
  { key: "configs", word: "config", folder: "/" },
] as const;

export function secretsOf(config: Config, service: string): Secret[] {
  return KINDS.flatMap(({ key, word, folder }) =>
    (config.services[service]?.[key] ?? []).map((one) => {
      const { source, target = "" } = typeof one === "string" ? { source: one } : one;
      return { ...config[key]?.[source], source, title: `the ${word} ${source}`, path: posix.resolve(folder, unescaped(target || source)) };
    }),
  );
}

export const copiedSecretsOf = (config: Config, service: string): Secret[] =>
  secretsOf(config, service).filter(({ content, environment }) => content !== undefined || environment !== undefined);

/** Reports whether the service would lack something if Docker started it, instead of Compose. */
export function needsCompose(config: Config, service: string): boolean {
  const { pre_start: before, post_start: after } = config.services[service] ?? {};
  return before !== undefined || after !== undefined || copiedSecretsOf(config, service).length > 0;
}

export interface SecretChange {
  readonly what: string;
  /** A variable isn't set. Otherwise a value differs. */
  readonly isUnset: boolean;
}

/** Compose copies a file with a time in whole seconds. Any other time shows that a program has written it since. */
const isRewritten = (modifiedAt: string): boolean => /\.\d*[1-9]/.test(modifiedAt);

/** `variables`: those that are set. */
async function changeOf(
  { docker, compose }: { readonly docker: Docker; readonly compose: Compose },
  container: Container,
  secret: Secret,
  variables: ReadonlyMap<string, string>,
): Promise<SecretChange | null> {
  const { title, path, environment: variable, content = "" } = secret;
  const unset = (name: string): SecretChange => ({ what: `${title} needs the variable ${name}, which isn't set now`, isUnset: true });
  const wanted = variable === undefined ? unescaped(content) : variables.get(variable);
  if (wanted === undefined) return unset(variable!);
  const present = await docker.file(container.Id, path);
  if (present?.content.equals(Buffer.from(wanted))) return null;
  const [lacking] = variable === undefined ? await compose.unsetVariables(({ configs }) => configs?.[secret.source]) : [];
  // A container that has never run has nothing to lose.
  if (lacking !== undefined && (present !== null || container.State.Status !== "created")) return unset(lacking);
  if (present === null || isRewritten(present.modifiedAt)) return null;
  const source = variable === undefined ? "the files and your shell give it" : `the variable ${variable} has`;
  return { what: `${title} at ${path} differs from what ${source} now`, isUnset: false };
}

/** Says whose secrets or configs would change, and never shows a value. */
export async function changedSecrets(
  docker: Docker,
  compose: Compose,
  config: Config,
  containers: readonly Container[],
): Promise<Map<Container, SecretChange>> {
  const copied = containers.flatMap((container) => copiedSecretsOf(config, serviceOf(container)).map((secret) => ({ container, secret })));
  const variables = await compose.variables(copied.flatMap(({ secret }) => secret.environment ?? []));
  const changes = new Map<Container, SecretChange>();
  for (const { container, secret } of copied) {
    const change = changes.get(container)?.isUnset ? null : await changeOf({ docker, compose }, container, secret, variables);
    if (change !== null) changes.set(container, change);
  }
  return changes;
}

/** Returns the copied secrets and configs that a new container doesn't have yet. */
export async function missingSecrets(docker: Docker, config: Config, container: Container): Promise<Secret[]> {
  const missing: Secret[] = [];
  for (const one of copiedSecretsOf(config, serviceOf(container)))
    if ((await docker.file(container.Id, one.path)) === null) missing.push(one);
  return missing;
}
