// The settings that converting writes into a project's files.
import { ID_LABEL } from "../../../records/project-ids.ts";
import { type Config, type Drivers, driversOf, networksIn, sameDrivers } from "../../compose/config.ts";
import type { Setting } from "../../compose/editing/set.ts";
import { valueAt } from "../../compose/editing/values.ts";

export const MASQUERADE = "weft.ports.masquerade";
export const COPIES = "weft.copies";

const ID_COMMENT = "The same on all hosts. A staging copy needs another id.";
const DOWNGRADE_COMMENT = "Only needed by Weft 0.6. Change it here to get real copies.";

/** The drivers that networks are to get, by their keys in the files. */
export type WantedDrivers = ReadonlyMap<string, Drivers>;

export const masqueradeSetting = (key: string): Setting => [["networks", key, "driver_opts", MASQUERADE], "true"];
export const ownerSetting = (service: string): Setting => [["services", service, "labels", COPIES], "false"];
/** The same label, in a project with an id. */
export const downgradeSetting = (service: string): Setting => [ownerSetting(service)[0], "false", DOWNGRADE_COMMENT];
export const idSetting = (key: string, id: string): Setting => [["networks", key, "labels", ID_LABEL], id, ID_COMMENT];

/** Keeps only the first comment for the id, which several networks may get. */
export function withOneIdComment(settings: readonly Setting[]): Setting[] {
  const first = settings.find(([, , comment]) => comment === ID_COMMENT);
  return settings.map((one) => (one[2] === ID_COMMENT && one !== first ? [one[0], one[1]] : one));
}

/** Reports whether Compose's result has a value for the setting. An empty id counts as none. */
export function hasSetting(config: Config, [path]: Setting): boolean {
  const value = valueAt(config, path);
  return path.at(-1) === ID_LABEL ? Boolean(value) : value !== undefined;
}

/** The settings that give networks these drivers. */
export function driverSettings(config: Config, wanted: WantedDrivers): Setting[] {
  return [...wanted].flatMap(([key, { driver, ipam }]) => {
    const now = driversOf(networksIn(config).get(key));
    const settings: Setting[] = [];
    if (now.driver !== driver) settings.push([["networks", key, "driver"], driver]);
    if (now.ipam !== ipam) settings.push([["networks", key, "ipam", "driver"], ipam]);
    return settings;
  });
}

/** Reports whether a draft has the wanted drivers, and leaves those of all other networks as they are. */
export function hasDrivers(draft: Config, before: Config, wanted: WantedDrivers): boolean {
  return [...networksIn(before)].every(([key, old]) =>
    sameDrivers(driversOf(networksIn(draft).get(key)), wanted.get(key) ?? driversOf(old)),
  );
}
