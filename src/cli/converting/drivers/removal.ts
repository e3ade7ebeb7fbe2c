// The drafts that take Weft's drivers out of a project's files again.

import { basename } from "node:path";
import { orNull } from "../../../base/errors.ts";
import { ID_LABEL } from "../../../records/project-ids.ts";
import { BRIDGE, type Config, networksIn } from "../../compose/config.ts";
import type { Draft } from "../../compose/drafts.ts";
import { withoutSettings } from "../../compose/editing/remove.ts";
import type { Setting, Written } from "../../compose/editing/set.ts";
import { reverted } from "../../compose/editing/splices.ts";
import { withoutEntry } from "../../compose/file-list.ts";
import { isSamePath, readAnyText, readText } from "../../compose/files.ts";
import type { Invocation } from "../../compose/invocation.ts";
import { scheduledJobs } from "../../compose/profiles.ts";
import { PLACEHOLDER } from "../../compose/targets.ts";
import { documentsOf } from "../../compose/without-compose.ts";
import { type FileEdits, hashOf } from "./edits.ts";
import { driverSettings, idSetting, masqueradeSetting, type WantedDrivers } from "./settings.ts";

export interface Removal {
  readonly invocation: Invocation;
  readonly config: Config;
  readonly wanted: WantedDrivers;
  readonly edits: readonly FileEdits[];
}

/** Weft 0.7.0 wrote an id and `weft.copies` with these comments, and files keep them. */
const ID_COMMENT = "The same on all hosts. A staging copy needs another id.";
const COPIES_COMMENT = "Only needed by Weft 0.6. Change it here to get real copies.";

const copiesSetting = (service: string): Setting => [["services", service, "labels", "weft.copies"], "false", COPIES_COMMENT];

/** The ids of the networks that leave the cluster. */
function leavingIds({ config, wanted }: Removal): Setting[] {
  return [...networksIn(config)].flatMap(([key, { ipam, labels }]): Setting[] => {
    const id = labels?.[ID_LABEL];
    return id && wanted.has(key) && ipam?.driver === "weft" ? [[idSetting(key, id)[0], id, ID_COMMENT]] : [];
  });
}

/** The settings that may be in a file without a record: the user has written or copied them, or the record is lost. */
function unrecorded(removal: Removal): Setting[] {
  const { config, wanted, edits } = removal;
  const written = edits.flatMap((one) => one.written);
  const drivers = driverSettings(config, wanted).flatMap(([path, value]): Setting[] => (value === "weft" ? [] : [[path, "weft"]]));
  // If converting has written the `ipam` line, an id without a record is the user's own.
  const ids = written.some(({ path }) => path[2] === "ipam") ? [] : leavingIds(removal);
  // A project that has only got its id here was converted earlier, or elsewhere.
  const hasOnlyGotId = written.every(({ path, comment }) => path.at(-1) === ID_LABEL || comment !== undefined);
  if (!hasOnlyGotId) return [...drivers, ...ids];
  const leavesCluster = drivers.some(([path]) => path.includes("ipam"));
  const bridges = [...wanted].flatMap(([key, { driver }]) => (driver === BRIDGE.driver ? key : []));
  const owners = leavesCluster ? Object.keys(config.services).map(copiesSetting) : [];
  return [...drivers, ...ids, ...bridges.map(masqueradeSetting), ...owners];
}

const isEmpty = (text: string): boolean => documentsOf([["", Buffer.from(text)]]).every(({ root }) => JSON.stringify(root) === "{}");

/** A file that nobody else has edited gets its old bytes. Any other only loses Weft's lines. */
function textWithout(path: string, old: string, removal: Removal, keptDepth: number): string {
  const own = removal.edits.find((one) => isSamePath(one.path, path));
  const leaving = own?.written.filter(({ path: [section, key] }) => section !== "networks" || removal.wanted.has(key!)) ?? [];
  const isUntouched = own?.hash === hashOf(old) && leaving.length === own.written.length;
  const name = basename(path);
  const before = isUntouched ? reverted(old, own.splices) : withoutSettings(name, old, leaving as Written[]);
  const others = unrecorded(removal).map(([at, value, comment]): Written => ({ path: at, value, replaced: null, keptDepth, comment }));
  const text = withoutSettings(name, before, others);
  if (text === old || !isEmpty(text) || (isUntouched && !own.isNew && text === before)) return text;
  // A unit or a script may name the file by now, so it stays.
  return text.trim() === "" || text.includes("{") ? PLACEHOLDER : `${text.replace(/^\.\.\.\s*$/m, "").trimEnd()}\nservices: {}\n`;
}

/** `paths`: the files that may change. `keptDepth`: 2 keeps the key of a network that no other file defines. */
export function withoutDrivers(removal: Removal, paths: readonly string[], keptDepth: number): Draft {
  const { folder, files, chosenBy } = removal.invocation;
  const texts: Record<string, string> = {};
  for (const path of paths) {
    // A file that Weft can't edit may not have its lines at all. If it has, Compose's judgement finds the driver there.
    const text = orNull(() => textWithout(path, readText(path)!, removal, keptDepth));
    if (text !== null && text !== readText(path)) texts[path] = text;
  }
  const listed = files.find(
    (path) => texts[path] === PLACEHOLDER && removal.edits.some((one) => one.isListed && isSamePath(one.path, path)),
  );
  // A job may have been registered with this list of files, see targets.ts.
  if (listed === undefined || typeof chosenBy === "string" || scheduledJobs(removal.config).length > 0) return { files, texts };
  texts[chosenBy.envFile!] = withoutEntry(readAnyText(chosenBy.envFile!)!, chosenBy, folder, listed);
  return { files: files.filter((path) => path !== listed), texts };
}
