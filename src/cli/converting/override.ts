// Amends the last of a project's files, usually the override, so that its networks get other drivers. Compose judges each draft: it must
// have the wanted drivers, and all other settings as before.
import { existsSync, readFileSync, rmSync } from "node:fs";
import { basename } from "node:path";
import { type Document, isMap } from "yaml";
import { forbidden } from "../../base/errors.ts";
import { editable, printed, replaceFile, setAt } from "../allowlists/editing.ts";
import { textOf } from "../policy-files.ts";
import type { Compose } from "./compose.ts";
import { apartFromWeft, BRIDGE, type Config, type Drivers, driversOf, networksIn, sameDrivers } from "./config.ts";

export const MASQUERADE = "weft.ports.masquerade";
export const COPIES = "weft.copies";

/** A value at a path of keys. */
export type Setting = readonly [path: readonly string[], value: string];

/** The file and what Compose makes of it. */
export interface Draft {
  /** Null: the file doesn't exist. */
  readonly text: string | null;
  readonly config: Config;
}

/** Returns the exact text, so that it can be restored. Null: the file doesn't exist. */
export function readOverride(path: string): string | null {
  if (!existsSync(path)) return null;
  const bytes = readFileSync(path);
  if (!Buffer.from(bytes.toString()).equals(bytes)) throw forbidden(`${path} is not UTF-8: save it as UTF-8`);
  return bytes.toString();
}

/** `like`: a file whose owner a new one gets. */
export function writeOverride(path: string, text: string | null, like: string): void {
  const old = readOverride(path);
  if (text === old) return;
  if (text === null) {
    rmSync(path);
    return;
  }
  replaceFile(path, text, like);
}

/** The settings that give networks these drivers. */
export function driverSettings(config: Config, wanted: ReadonlyMap<string, Drivers>): Setting[] {
  return [...wanted].flatMap(([key, { driver, ipam }]) => {
    const now = driversOf(networksIn(config).get(key));
    const settings: Setting[] = [];
    if (now.driver !== driver) settings.push([["networks", key, "driver"], driver]);
    if (now.ipam !== ipam) settings.push([["networks", key, "ipam", "driver"], ipam]);
    return settings;
  });
}

/** Removes a value, and the maps above it that become empty, except for the first `keptDepth`. */
function removeAt(document: Document, path: readonly string[], keptDepth: number): void {
  if (!document.hasIn(path)) return;
  document.deleteIn(path);
  const above = path.slice(0, -1);
  const map = document.getIn(above);
  if (above.length > keptDepth && isMap(map) && map.items.length === 0) removeAt(document, above, keptDepth);
}

/** The paths of what converting has added, and these drivers no longer need. */
function addedPaths(config: Config, wanted: ReadonlyMap<string, Drivers>): (readonly string[])[] {
  const paths = driverSettings(config, wanted).flatMap(([path, value]) => (value === "weft" ? [] : [path]));
  const bridges = [...wanted].filter(([, drivers]) => sameDrivers(drivers, BRIDGE));
  const leavesCluster = paths.some((path) => path.includes("ipam"));
  const owned = Object.keys(config.services).filter((name) => leavesCluster && config.services[name]!.labels?.[COPIES] === "false");
  return [
    ...paths,
    ...bridges.map(([key]) => ["networks", key, "driver_opts", MASQUERADE]),
    ...owned.map((name) => ["services", name, "labels", COPIES]),
  ];
}

/** Returns the file after an edit. Null: nothing is left of it. */
function edited(path: string, text: string | null, edit: (document: Document) => void): string | null {
  const old = textOf(path, Buffer.from(text ?? ""));
  const document = editable(basename(path), old);
  edit(document);
  const next = printed(document, old, text?.includes("\r") === true);
  return next.trim() === "{}" ? null : next;
}

/** The texts that may have the drivers, the least intrusive first. Only the last one adds to the file. */
function* texts(compose: Compose, now: Draft, wanted: ReadonlyMap<string, Drivers>, more: readonly Setting[]): Generator<string | null> {
  const path = compose.invocation.files.at(-1)!;
  const added = addedPaths(now.config, wanted);
  // A network's key must stay if no other file defines it.
  for (const keptDepth of added.length > 0 && now.text !== null ? [0, 2] : [])
    yield edited(path, now.text, (document) => {
      for (const one of added) removeAt(document, one, keptDepth);
    });
  yield edited(path, now.text, (document) => {
    // Compose 1 replaces a network's definition instead of merging it, so an internal network would open.
    for (const key of compose.isFirst ? wanted.keys() : [])
      if (!document.hasIn(["networks", key])) setAt(document, ["networks", key], document.createNode(networksIn(now.config).get(key)));
    for (const [at, value] of [...driverSettings(now.config, wanted), ...more]) setAt(document, at, value);
  });
}

/** `wanted`: by the networks' keys. `more`: further settings for Weft. */
export async function draft(
  compose: Compose,
  services: readonly string[],
  now: Draft,
  wanted: ReadonlyMap<string, Drivers>,
  more: readonly Setting[] = [],
): Promise<Draft> {
  if (driverSettings(now.config, wanted).length + more.length === 0) return now;
  let refusal = "other settings would change too";
  for (const text of texts(compose, now, wanted, more)) {
    try {
      const { config } = await compose.config(compose.sourcesWith(text), services);
      if (driverSettings(config, wanted).length === 0 && apartFromWeft(config) === apartFromWeft(now.config)) return { text, config };
    } catch (error) {
      refusal = (error as Error).message;
    }
  }
  throw forbidden(`Weft can't amend ${basename(compose.invocation.files.at(-1)!)}: ${refusal}`);
}
