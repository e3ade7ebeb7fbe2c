// Reads the allowlists in Compose files. As in Compose, a later file overrides an earlier one, and variables come from the environment and
// from .env beside the first file.
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parseEnv } from "node:util";
import { orNull } from "../../base/errors.ts";
import { decodeText } from "../../base/text-input.ts";
import { givesNetAdmin, hostAccessOf } from "../../net/capabilities.ts";
import { AUDIT_LABEL } from "../../policy/audit.ts";
import { type Allowed, allowlistWords, readEgress, requestedWords } from "../../policy/words.ts";
import { misspeltLists } from "../../records/label-spelling.ts";
import { callersPath, callersVariables } from "../callers-files.ts";
import { UsageError } from "../errors.ts";
import { documentsIn, textOf } from "../policy-files.ts";
import type { CliHost } from "../session.ts";
import { DIRECTIONS, hasList, type Lists } from "./bypasses.ts";
import { type Changes, noChanges, type Settings, type Written } from "./check.ts";
import { inForce } from "./tags.ts";

type Fields = Readonly<Record<string, unknown>>;
type Variables = CliHost["env"];

const RESOLVED = "pass the output of `docker compose config` with -f -";
const VARIABLE = /\$(?:(\$)|([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(?:(:?)([-+?])([^{}]*))?\}|\{)/g;

function interpolated(text: string, variables: Variables): string {
  return text.replace(VARIABLE, (_, dollar?: string, bare?: string, braced?: string, colon?: string, sign?: string, other = "") => {
    if (dollar !== undefined) return "$";
    const name = bare ?? braced;
    const value = variables[name ?? ""];
    if (name === undefined || `${other}${value}`.includes("$")) throw new Error(`only Compose can resolve "${text}": ${RESOLVED}`);
    const isSet = colon ? Boolean(value) : value !== undefined;
    if (sign === "+") return isSet ? other : "";
    if (!isSet && sign !== "-") throw new Error(`the variable ${name} isn't set: set it, or ${RESOLVED}`);
    return isSet ? value! : other;
  });
}

/** Compose has lists of names or of KEY=VALUE beside most maps. */
export function fieldsOf(value: unknown): Fields {
  if (!Array.isArray(value)) return typeof value === "object" && value !== null ? (value as Fields) : {};
  return Object.fromEntries(value.map((one) => /^([^=]*)(?:=(.*))?$/s.exec(String(one))!.slice(1)));
}

/** Refuses what the daemon would refuse. `places`: options and labels. */
function listsAt(places: readonly unknown[], where: string, variables: Variables): Lists & Written {
  const texts = (place: unknown) => Object.entries(fieldsOf(place)).map(([key, value]) => [key, String(value ?? "")]);
  const [misspelt] = places.flatMap((place) => misspeltLists(Object.fromEntries(texts(place))));
  if (misspelt !== undefined) throw new UsageError(`${where}: ${misspelt.shown} would restrict nothing: write ${misspelt.meant}`);
  const lists: Lists & Written = {};
  for (const direction of DIRECTIONS) {
    const key = `weft.${direction}`;
    const read = (text: unknown): readonly Allowed[] => {
      if (typeof text === "object" && text !== null) throw new Error("write its entries in one string, separated by commas");
      const words = allowlistWords(interpolated(String(text ?? ""), variables));
      if (words.join("") === "") throw new Error("it is empty: write none to allow nothing, or remove it");
      if (direction === "egress") lists.words = words;
      return readEgress(requestedWords(direction, [...new Set(words)].sort()));
    };
    try {
      const having = places.map(fieldsOf).filter((fields) => key in fields);
      const [after, value] = having.map(Object.entries).flatMap((all) => all.slice(all.findIndex(([one]) => one === key) + 1))[0] ?? [];
      if (value === null) throw new Error(`YAML ends it at a comma, before ${after}: put the whole list in quotes`);
      const all = having.map((fields) => read(fields[key]));
      if (new Set(all.map((one) => JSON.stringify(one))).size > 1) throw new Error("it has two values: put all entries in one of them");
      if (all[0] !== undefined) lists[direction] = all[0];
    } catch (error) {
      throw new UsageError(`${where}: ${key}: ${(error as Error).message}`);
    }
  }
  return lists;
}

/** Undefined: the file has no such value, or only Compose can resolve it. */
function textAt(value: unknown, variables: Variables): string | undefined {
  return value === undefined || value === null ? undefined : (orNull(() => interpolated(String(value), variables)) ?? undefined);
}

/** An override only has a part of a service, so rights and ports that it lacks stay as the container has them. */
function settingsOf(service: Fields, variables: Variables): Settings {
  const textsAt = (list: unknown): string[] =>
    (Array.isArray(list) ? list : []).flatMap((one) => textAt(fieldsOf(one).source ?? one, variables) ?? []);
  const settings: Settings = {};
  const audit = textAt(fieldsOf(service.labels)[AUDIT_LABEL], variables);
  if (audit !== undefined) settings.audited = audit.toLowerCase() === "true";
  const [mode, owner = ""] = textAt(service.network_mode, variables)?.split(":") ?? [];
  if (mode === "service") settings.sharesWith = owner;
  else if (mode) settings.networkMode = mode;
  const isPrivileged = textAt(service.privileged, variables) === "true";
  const capabilities = textsAt(service.cap_add);
  if (isPrivileged || capabilities.some(givesNetAdmin)) settings.netAdmin = true;
  const mounted = textsAt(service.volumes).map((one) => one.split(":")[0]!);
  const hostAccess = hostAccessOf({ isPrivileged, capabilities, pidMode: textAt(service.pid, variables) ?? "", mounted });
  if (hostAccess !== "") settings.hostAccess = hostAccess;
  if ([service.ports, service.expose].some((list) => Array.isArray(list) && list.length > 0)) settings.hasPorts = true;
  return settings;
}

const hasListKey = (labels: unknown): boolean => DIRECTIONS.some((direction) => `weft.${direction}` in fieldsOf(labels));

export type Files = readonly (readonly [name: string, bytes: Uint8Array])[];

/** Returns the files' documents, without what `!reset` and `!override` have removed. `where` names each for messages. */
export function documentsOf(files: Files): { readonly root: unknown; readonly where: string }[] {
  const all = files.flatMap(([name, bytes]) => documentsIn(name, textOf(name, bytes)));
  const documents = all.map(([, , document]) => document);
  return all.map(([value, where, document], at) => ({ root: inForce(value, document, documents.slice(at + 1)), where }));
}

export function variablesIn(folder: string, env: Variables): Variables {
  const dotEnv = callersPath(join(folder, ".env"));
  return { ...(existsSync(dotEnv) ? parseEnv(decodeText(readFileSync(dotEnv))) : {}), ...callersVariables(env) };
}

/** Throws UsageError for a mistake in a list. */
export function changesIn(files: Files, env: Variables): { readonly changes: Changes; readonly warnings: string[] } {
  const variables = variablesIn(dirname(files[0]![0]), env);
  const [changes, warnings] = [noChanges(), new Set<string>()];
  for (const { root, where } of documentsOf(files)) {
    const { services, networks, include } = fieldsOf(root);
    if (include !== undefined) warnings.add(`${where}: the files of include aren't read: ${RESOLVED}`);
    for (const [name, service] of Object.entries(fieldsOf(services))) {
      const { labels, networks: joined, extends: base, deploy } = fieldsOf(service);
      changes.settings.set(name, { ...changes.settings.get(name), ...settingsOf(fieldsOf(service), variables) });
      changes.joined.set(name, [...new Set([...(changes.joined.get(name) ?? []), ...Object.keys(fieldsOf(joined))])]);
      if (hasListKey(fieldsOf(deploy).labels))
        warnings.add(`${where}: the list in deploy.labels of ${name} restricts nothing: move it to the service's labels`);
      if (base !== undefined) warnings.add(`${where}: what ${name} extends isn't read: ${RESOLVED}`);
      const options = Object.values(fieldsOf(joined)).map((one) => fieldsOf(one).driver_opts);
      const lists = listsAt([...options, labels], `${where}: service ${name}`, variables);
      if (lists.egress)
        lists.places = [...Object.keys(fieldsOf(joined)), ""].filter((_, at) => "weft.egress" in fieldsOf([...options, labels][at]));
      if (Object.keys(lists).length > 0) changes.services.set(name, { ...changes.services.get(name), ...lists });
    }
    for (const [name, network] of Object.entries(fieldsOf(networks))) {
      const { driver, driver_opts: options, labels, name: given, external } = fieldsOf(network);
      const isExternal = external !== undefined && String(external) !== "false";
      const dockersName = textAt(given ?? fieldsOf(external).name, variables);
      if (isExternal || dockersName !== undefined) changes.named.set(name, { name: dockersName ?? name, isExternal });
      if (hasListKey(labels))
        warnings.add(`${where}: the list in the labels of network ${name} restricts nothing: move it to its driver_opts`);
      const lists = listsAt([options], `${where}: network ${name}`, variables);
      const changed = { ...changes.networks.get(name), ...lists };
      const driverName = textAt(driver, variables);
      // The plugin for swarms is weft:swarm.
      if (driverName) changed.driver = driverName.replace(/^weft:.*/, "weft");
      const texts = Object.entries(fieldsOf(options)).map(([key, value]) => [key, textAt(value, variables) ?? ""]);
      changes.networks.set(name, { ...changed, options: { ...changed.options, ...Object.fromEntries(texts) } });
    }
  }
  return { changes, warnings: [...warnings] };
}

/** The project's `name:`, and the services that only start with a profile. */
export function namingIn(files: Files): { readonly name: unknown; readonly profiled: string[] } {
  const roots = documentsOf(files).map(({ root }) => fieldsOf(root));
  const services = roots.flatMap((root) => Object.entries(fieldsOf(root.services)));
  const profiled = services.flatMap(([name, service]) => (Object.keys(fieldsOf(fieldsOf(service).profiles)).length > 0 ? name : []));
  return { name: roots.findLast(({ name }) => name !== undefined)?.name, profiled };
}

/** Like `changesIn`, but also throws if the files have no list. */
export function listsIn(files: Files, env: Variables): ReturnType<typeof changesIn> {
  // The shell empties a file before the command runs whose output goes there.
  const empty = files.find(([name, bytes]) => textOf(name, bytes).trim() === "");
  if (empty !== undefined)
    throw new UsageError(
      `${empty[0]} is empty, so it restricts nothing: if the command that wrote it failed, run it again before you start the project`,
    );
  const { changes, warnings } = changesIn(files, env);
  if (changes.services.size === 0 && ![...changes.networks.values()].some(hasList)) {
    const why = warnings.map((one) => `. ${one}`).join("");
    throw new UsageError(`${files.map(([name]) => name).join(" and ")}: no service or network has weft.egress or weft.ingress${why}`);
  }
  return { changes, warnings };
}
