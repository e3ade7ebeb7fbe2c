// A service's secrets and configs. Compose's hash only has their names, so it doesn't show that a new container would get others.
//
// Compose mounts those with `file:`. It copies those with `content:` or `environment:` into the container, from version 2.37.3 only when it
// starts the container. One that Docker's API has started would lack them.
import { posix } from "node:path";
import type { Compose } from "./compose.ts";
import { type Config, type SecretConfig, unescaped } from "./config.ts";
import { type Container, type Docker, serviceOf } from "./docker.ts";

export interface Secret extends SecretConfig {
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
      return { ...config[key]?.[source], title: `the ${word} ${source}`, path: posix.resolve(folder, unescaped(target || source)) };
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

/** Says which of these containers' secrets and configs would change, and never shows a value. Empty: none would. */
export async function changedSecrets(
  docker: Docker,
  compose: Compose,
  config: Config,
  containers: readonly Container[],
): Promise<Map<Container, string>> {
  const copied = containers.flatMap((container) => copiedSecretsOf(config, serviceOf(container)).map((secret) => ({ container, secret })));
  const variables = await compose.variables(copied.flatMap(({ secret }) => secret.environment ?? []));
  const changes = new Map<Container, string>();
  for (const { container, secret } of copied) {
    const { title, path, environment: variable, content = "" } = secret;
    const wanted = variable === undefined ? unescaped(content) : variables.get(variable);
    if (wanted === undefined) {
      changes.set(container, `${title} comes from the variable ${variable}, which isn't set now`);
      continue;
    }
    const present = await docker.file(container.Id, path);
    // It was never started, or its program has removed the file.
    if (present === null || present.equals(Buffer.from(wanted))) continue;
    const source = variable === undefined ? "the files and your shell give it" : `the variable ${variable} has`;
    changes.set(container, `${title} at ${path} differs from what ${source} now`);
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
