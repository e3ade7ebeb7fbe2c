// Decides which services get the label `weft.copies: "false"` from --cluster, and which lose it again.
import { type Config, networkKeysOf, type ServiceConfig } from "../compose/config.ts";
import type { Setting } from "../compose/editing/set.ts";
import { isSamePath } from "../compose/files.ts";
import { type FileEdits, valueInFile } from "./drivers/edits.ts";
import { COPIES, downgradeSetting, ownerSetting } from "./drivers/settings.ts";
import type { Identity } from "./identity.ts";

/** Reports whether the rules for a project without an id would let all its copies answer, each with its own data. */
export const impliesCopies = ({ labels }: ServiceConfig): boolean => Boolean(labels?.["weft.domain"] || labels?.["weft.service"]);

/** Reports whether the id gives each service with data an owner, so that only a downgrade needs the label. */
const isInEffect = ({ id, whyNone }: Identity): boolean => id !== "" && whyNone === "";

/** `withData`: the names of the services that have data. `recreated`: the keys of the networks that are recreated. */
export function ownerSettings(config: Config, identity: Identity, withData: readonly string[], recreated: readonly string[]): Setting[] {
  return withData.toSorted().flatMap((name): Setting[] => {
    const service = config.services[name];
    if (service === undefined || service.labels?.[COPIES] !== undefined) return [];
    if (!networkKeysOf(service).some((key) => recreated.includes(key))) return [];
    if (!isInEffect(identity)) return [ownerSetting(name)];
    return impliesCopies(service) ? [downgradeSetting(name)] : [];
  });
}

/** Returns the services whose label from converting hides another value in one of the earlier files. */
export function hidingOwners(files: readonly string[], edits: readonly FileEdits[]): string[] {
  const services = edits.flatMap(({ path: file, written }) => {
    const earlier = files.slice(
      0,
      files.findIndex((one) => isSamePath(one, file)),
    );
    const hiding = written.filter(({ path, value }) => {
      if (path.at(-1) !== COPIES || valueInFile(file, path) !== value) return false;
      const own = earlier.map((one) => valueInFile(one, path)).findLast((found) => typeof found === "string");
      return own !== undefined && own !== value;
    });
    return hiding.map(({ path }) => path[1]!);
  });
  return [...new Set(services)].sort();
}
