// Reads the names of a project's services from its Compose files. Docker only knows a service once it has a container, but after
// `docker compose up web`, `db` in an allowlist must already mean the project's database, and not a machine on the LAN.
//
// Only Compose can resolve the files, because it has the user's variables. But the keys of services can't have any. Whatever is in doubt
// is left out, because a name that is wrongly taken for a container's no longer resolves outside.
import { readFile, stat } from "node:fs/promises";
import { z } from "zod";
import { systemTimers, within } from "../../base/clock.ts";
import type { Labels } from "../../projects/labels.ts";
import { CLAIM_LIMITS } from "../../projects/records.ts";
import type { ComposeOutline } from "../../records/compose-outline.ts";
import { startOf } from "../../records/compose-start.ts";
import { composeNamesOf } from "../../records/projects.ts";

const FILE_BYTES_MAX = 1 << 20;
/** A container's start waits for the files, which may be on a file server that is down. */
const READ_MS = 1000;

const optional = <T extends z.ZodType>(type: T) => type.optional().catch(undefined);

const attachment = z.object({ aliases: optional(z.array(z.string())) }).catch({});
const condition = z
  .object({ condition: z.string() })
  .catch({ condition: "service_started" })
  .transform((one) => one.condition);
const service = z.object({
  container_name: optional(z.string()),
  depends_on: optional(
    z.union([
      z.array(z.string()).transform((names) => Object.fromEntries(names.map((name) => [name, condition.parse({})]))),
      z.record(z.string(), condition),
    ]),
  ),
  extends: z.unknown().optional(),
  network_mode: optional(z.string()),
  networks: optional(
    z.union([
      z.array(z.string()).transform((keys) => Object.fromEntries(keys.map((key) => [key, attachment.parse({})]))),
      z.record(z.string(), attachment),
    ]),
  ),
  profiles: optional(z.array(z.string())),
});
type Service = z.infer<typeof service>;

const composeFile = z.object({
  include: z.unknown().optional(),
  // A service with the tag `!reset` is no object.
  services: optional(z.record(z.string(), optional(service))),
});
type ComposeFile = z.infer<typeof composeFile>;

/** Files whose read hasn't ended. Each takes a thread, so no second read follows. */
const reading = new Map<string, Promise<ComposeFile[]>>();

async function parseFile(path: string): Promise<ComposeFile[]> {
  const found = await stat(path);
  if (!found.isFile() || found.size > FILE_BYTES_MAX) throw new Error(`${path} is no Compose file`);
  const { yamlDocuments } = await import("../../base/yaml.ts");
  const { composeText } = await import("../../base/compose-text.ts");
  return yamlDocuments(composeText(await readFile(path)), { merge: true }).map((document) => composeFile.parse(document.toJS() ?? {}));
}

function readOnce(path: string): Promise<ComposeFile[]> {
  return reading.getOrInsertComputed(path, () => parseFile(path).finally(() => reading.delete(path)));
}

function merged(files: readonly ComposeFile[]): Map<string, Service> {
  const services = new Map<string, Service>();
  for (const [name, later] of files.flatMap((file) => Object.entries(file.services ?? {}))) {
    const earlier = services.get(name);
    if (later === undefined) services.delete(name);
    else {
      const networks = { ...earlier?.networks, ...later.networks };
      services.set(name, { ...earlier, ...later, networks, depends_on: { ...earlier?.depends_on, ...later.depends_on } });
    }
  }
  return services;
}

function networksOf({ networks = {}, network_mode }: Service): string[] {
  if (network_mode) return [];
  return Object.keys(networks).length === 0 ? ["default"] : Object.keys(networks);
}

const isLiteral = (name: string): boolean => /^[\w.-]{1,253}$/.test(name);

interface ReadProject {
  readonly files: readonly ComposeFile[];
  readonly services: ReadonlyMap<string, Service>;
  readonly own: Service;
}

/** Undefined: the container isn't Compose's, or its files aren't on this host, as with Portainer or a deploy over SSH. */
async function readProject(labels: Labels): Promise<ReadProject | undefined> {
  const names = composeNamesOf({ engine: "docker", labels });
  const paths = startOf(labels).files;
  if (names === null || paths.length === 0) return undefined;
  const files = (await within(systemTimers, READ_MS, Promise.all(paths.map(readOnce))).catch(() => null))?.flat();
  if (files === undefined) return undefined;
  const services = merged(files);
  const own = services.get(names.composeName);
  // Without its own service, these may be another project's files.
  return own === undefined || services.size > CLAIM_LIMITS.services ? undefined : { files, services, own };
}

/** The condition for each entry in each service's `depends_on`. With `--no-deps`, Compose leaves these out of a container's labels. */
export async function readDependencies(labels: Labels): Promise<Map<string, Record<string, string>>> {
  const { services = new Map<string, Service>() } = (await readProject(labels)) ?? {};
  return new Map(Array.from(services, ([name, { depends_on = {} }]) => [name, depends_on]));
}

/** Undefined: the files can't be read. */
export async function readOutline(labels: Labels): Promise<ComposeOutline | undefined> {
  const project = await readProject(labels);
  if (project === undefined) return undefined;
  const { files, services, own } = project;
  const shared = (other: Service): string[] => networksOf(other).filter((key) => networksOf(own).includes(key));
  // A base service may have a profile or other networks.
  const neighbours = [...services].filter(([, one]) => one.extends === undefined && !one.profiles?.length && shared(one).length > 0);
  const aliases = neighbours.flatMap(([, one]) => [
    one.container_name ?? "",
    ...shared(one).flatMap((key) => one.networks?.[key]?.aliases ?? []),
  ]);
  return {
    neighbours: neighbours.map(([name]) => name).filter(isLiteral),
    aliases: aliases.filter(isLiteral).slice(0, CLAIM_LIMITS.services),
    ...(files.every(({ include }) => include === undefined) && { services: [...services.keys()] }),
  };
}
