// The settings that converting writes into a project's files.
import { ID_LABEL } from "../../../records/project-ids.ts";
import { type Config, type Drivers, driversOf, networksIn, sameDrivers } from "../../compose/config.ts";
import type { Setting } from "../../compose/editing/set.ts";
import { valueAt } from "../../compose/editing/values.ts";

export const MASQUERADE = "weft.ports.masquerade";

/** The drivers that networks are to get, by their keys in the files. */
export type WantedDrivers = ReadonlyMap<string, Drivers>;

export const masqueradeSetting = (key: string): Setting => [["networks", key, "driver_opts", MASQUERADE], "true"];
export const idSetting = (key: string, id: string): Setting => [["networks", key, "labels", ID_LABEL], id];

/** Reports whether Compose's result has a value for the setting. */
export const hasSetting = (config: Config, [path]: Setting): boolean => valueAt(config, path) !== undefined;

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

/** Returns what Compose will make of the files once their networks have these drivers. */
export function withDrivers(config: Config, wanted: WantedDrivers): Config {
  const changed = [...wanted].map(([key, { driver, ipam }]) => {
    const defined = networksIn(config).get(key);
    return [key, { ...defined, driver, ipam: { ...defined?.ipam, driver: ipam } }];
  });
  return { ...config, networks: { ...config.networks, ...Object.fromEntries(changed) } };
}
