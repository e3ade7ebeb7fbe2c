// Reads the allowlists in Compose files, and the settings that decide whether they are enforced. A later file overrides an earlier one.
import { dirname } from "node:path";
import { composeText } from "../../base/compose-text.ts";
import { orNull, WeftError } from "../../base/errors.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { givesNetAdmin, hostAccessOf } from "../../net/capabilities.ts";
import { AUDIT_LABEL } from "../../policy/audit.ts";
import { type Allowed, allowlistWords, DIRECTIONS, readEgress, requestedWords } from "../../policy/words.ts";
import { misspeltLists } from "../../records/label-spelling.ts";
import { Compose } from "../compose/compose.ts";
import { type Config, unescaped } from "../compose/config.ts";
import {
  ASK_COMPOSE,
  type ComposeDocument,
  documentsOf,
  type Fields,
  type Files,
  fieldsOf,
  variableFiles,
  variablesIn,
  withVariables,
} from "../compose/without-compose.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { hasList, type Lists } from "./bypasses.ts";
import { type Changes, noChanges, type Settings, type Written } from "./check.ts";

/** Returns a text with the values of its variables. Throws if it can't. */
type Interpolation = (text: string) => string;

interface Reading {
  readonly changes: Changes;
  readonly warnings: string[];
}

/** Refuses what the daemon would refuse. `places`: options and labels. */
function listsAt(places: readonly unknown[], where: string, interpolated: Interpolation): Lists & Written {
  const texts = (place: unknown) => Object.entries(fieldsOf(place)).map(([key, value]) => [key, String(value ?? "")]);
  const [misspelt] = places.flatMap((place) => misspeltLists(Object.fromEntries(texts(place))));
  if (misspelt !== undefined) throw new UsageError(`${where}: ${misspelt.shown} would restrict nothing: write ${misspelt.meant}`);
  const lists: Lists & Written = {};
  for (const direction of DIRECTIONS) {
    const key = `weft.${direction}`;
    const read = (text: unknown): readonly Allowed[] => {
      if (typeof text === "object" && text !== null) throw new Error("write its entries in one string, separated by commas");
      const words = allowlistWords(interpolated(String(text ?? "")));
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
function textAt(value: unknown, interpolated: Interpolation): string | undefined {
  return value === undefined || value === null ? undefined : (orNull(() => interpolated(String(value))) ?? undefined);
}

/** An override only has a part of a service, so rights and ports that it lacks stay as the container has them. */
function settingsOf(service: Fields, interpolated: Interpolation): Settings {
  const textsAt = (list: unknown): string[] =>
    (Array.isArray(list) ? list : []).flatMap((one) => textAt(fieldsOf(one).source ?? one, interpolated) ?? []);
  const settings: Settings = {};
  const audit = textAt(fieldsOf(service.labels)[AUDIT_LABEL], interpolated);
  if (audit !== undefined) settings.audited = audit.toLowerCase() === "true";
  const [mode, owner = ""] = textAt(service.network_mode, interpolated)?.split(":") ?? [];
  if (mode === "service") settings.sharesWith = owner;
  else if (mode) settings.networkMode = mode;
  const isPrivileged = textAt(service.privileged, interpolated) === "true";
  const capabilities = textsAt(service.cap_add);
  if (isPrivileged || capabilities.some(givesNetAdmin)) settings.netAdmin = true;
  const mounted = textsAt(service.volumes).map((one) => one.split(":")[0]!);
  const hostAccess = hostAccessOf({ isPrivileged, capabilities, pidMode: textAt(service.pid, interpolated) ?? "", mounted });
  if (hostAccess !== "") settings.hostAccess = hostAccess;
  if ([service.ports, service.expose].some((list) => Array.isArray(list) && list.length > 0)) settings.hasPorts = true;
  return settings;
}

const hasListKey = (labels: unknown): boolean => DIRECTIONS.some((direction) => `weft.${direction}` in fieldsOf(labels));

/** Throws UsageError for a mistake in a list. */
export function changesIn(documents: readonly ComposeDocument[], interpolated: Interpolation): Reading {
  const changes = noChanges();
  const warnings = new Set<string>();
  for (const { root, where } of documents) {
    const { services, networks, include } = fieldsOf(root);
    if (include !== undefined) warnings.add(`${where}: the files of include aren't read: ${ASK_COMPOSE}`);
    for (const [name, service] of Object.entries(fieldsOf(services))) {
      const { labels, networks: joined, extends: base, deploy } = fieldsOf(service);
      changes.settings.set(name, { ...changes.settings.get(name), ...settingsOf(fieldsOf(service), interpolated) });
      changes.joined.set(name, [...new Set([...(changes.joined.get(name) ?? []), ...Object.keys(fieldsOf(joined))])]);
      if (hasListKey(fieldsOf(deploy).labels))
        warnings.add(`${where}: the list in deploy.labels of ${name} restricts nothing: move it to the service's labels`);
      if (base !== undefined) warnings.add(`${where}: what ${name} extends isn't read: ${ASK_COMPOSE}`);
      const options = Object.values(fieldsOf(joined)).map((one) => fieldsOf(one).driver_opts);
      const lists = listsAt([...options, labels], `${where}: service ${name}`, interpolated);
      if (lists.egress)
        lists.places = [...Object.keys(fieldsOf(joined)), ""].filter((_, at) => "weft.egress" in fieldsOf([...options, labels][at]));
      if (Object.keys(lists).length > 0) changes.services.set(name, { ...changes.services.get(name), ...lists });
    }
    for (const [name, network] of Object.entries(fieldsOf(networks))) {
      const { driver, driver_opts: options, labels, name: given, external } = fieldsOf(network);
      const isExternal = external !== undefined && String(external) !== "false";
      const dockersName = textAt(given ?? fieldsOf(external).name, interpolated);
      if (isExternal || dockersName !== undefined) changes.named.set(name, { name: dockersName ?? name, isExternal });
      if (hasListKey(labels))
        warnings.add(`${where}: the list in the labels of network ${name} restricts nothing: move it to its driver_opts`);
      const lists = listsAt([options], `${where}: network ${name}`, interpolated);
      const changed = { ...changes.networks.get(name), ...lists };
      const driverName = textAt(driver, interpolated);
      // The plugin for swarms is weft:swarm.
      if (driverName) changed.driver = driverName.replace(/^weft:.*/, "weft");
      const texts = Object.entries(fieldsOf(options)).map(([key, value]) => [key, textAt(value, interpolated) ?? ""]);
      changes.networks.set(name, { ...changed, options: { ...changed.options, ...Object.fromEntries(texts) } });
    }
  }
  return { changes, warnings: [...warnings] };
}

export const changesOfConfig = (config: Config): Reading => changesIn([{ root: config, where: "the project's files" }], unescaped);

/** The files may be a lone override, which Compose wouldn't load. So it only gets the texts that have variables. */
async function interpolationFor(documents: readonly ComposeDocument[], folder: string, env: Environment): Promise<Interpolation> {
  const asked = new Set<string>();
  orNull(() =>
    changesIn(documents, (text) => {
      if (!text.includes("$")) return text;
      asked.add(text);
      return "none";
    }),
  );
  const ask = async (): Promise<Map<string, string>> =>
    (await Compose.find({ name: "lists", folder, files: [], envFiles: [], chosenBy: "option" }, "", env)).interpolated([...asked]);
  const values =
    asked.size === 0 || SERVES_HOST ? null : await ask().catch((error) => (error instanceof WeftError ? null : Promise.reject(error)));
  return (text) => values?.get(text) ?? withVariables(text, () => variablesIn(variableFiles(folder, []), env));
}

/** Like `changesIn`, but also throws if the files have no list. */
export async function listsIn(files: Files, env: Environment): Promise<Reading> {
  // The shell empties a file before the command runs whose output goes there.
  const empty = files.find(([, bytes]) => composeText(bytes).trim() === "");
  if (empty !== undefined)
    throw new UsageError(
      `${empty[0]} is empty, so it restricts nothing: if the command that wrote it failed, run it again before you start the project`,
    );
  const documents = documentsOf(files);
  const { changes, warnings } = changesIn(documents, await interpolationFor(documents, dirname(files[0]![0]), env));
  if (changes.services.size === 0 && ![...changes.networks.values()].some(hasList)) {
    const why = warnings.map((one) => `. ${one}`).join("");
    throw new UsageError(`${files.map(([name]) => name).join(" and ")}: no service or network has weft.egress or weft.ingress${why}`);
  }
  return { changes, warnings };
}
