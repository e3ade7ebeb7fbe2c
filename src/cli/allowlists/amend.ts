// Turns a suggestion into the settings that a Compose file needs. A list that the user has written keeps its text and its variables.
import { yamlValue } from "../../base/yaml.ts";
import type { Setting } from "../compose/editing/set.ts";
import { valueAt } from "../compose/editing/values.ts";
import { documentsOf, fieldsOf, lastValue } from "../compose/without-compose.ts";
import { UsageError } from "../errors.ts";
import { GATEWAY } from "./bypasses.ts";
import type { Destination } from "./destination.ts";
import type { Suggestion } from "./override.ts";
import { shortName } from "./project.ts";

/** `override`: the suggestion as a file of its own. Empty: the files need no change. */
export function settingsFor({ target, files, resolved }: Destination, { suggested, gateways }: Suggestion, override: string): Setting[] {
  const documents = documentsOf(files);
  // Only Compose knows what `include` and `extends` bring in.
  const present = (...path: string[]): unknown => lastValue(documents, path) ?? valueAt(resolved?.config, path);
  const own = documentsOf(files.filter(([name]) => name === target.path));
  const settings = suggested.flatMap(({ service, entries, added, places }) => {
    const name = shortName(service.name);
    // A list for a service that no file defines would make Compose refuse the whole project.
    if (present("services", name) === undefined && (resolved !== null || present("include") === undefined))
      throw new UsageError(
        `${files[0]![0]} has no service ${name}: run this in the project's folder, or remove the container of ${service.name}`,
      );
    return places.flatMap((place): Setting[] => {
      const path = ["services", name, ...(place === "" ? ["labels"] : ["networks", place, "driver_opts"]), "weft.egress"];
      const text = present(...path) as string | undefined;
      if (text !== undefined && added.length === 0) return [];
      // `none` can't stand beside entries, not even as a variable's default.
      const all =
        text === undefined || added.length === entries.length
          ? entries
          : [text.replace(/[,\s]+$|(?<=\$\{\w+:?-)none(?=\})/g, ""), ...added];
      return [[path, all.join(text?.includes("\n") ? "\n" : ", ")]];
    });
  });
  for (const [name, fields] of Object.entries(fieldsOf(valueAt(yamlValue(override), ["networks"])))) {
    const gateway = ["networks", name, "driver_opts", GATEWAY];
    const lacksGateway = gateways.some(({ key }) => key === name) && present(...gateway) === undefined;
    // For Compose 1, a definition in this file replaces that in the others, so it has to be complete.
    const isComplete =
      present("networks", name, "driver") === "weft" && (!lacksGateway || lastValue(own, ["networks", name]) !== undefined);
    for (const [key, value] of isComplete ? [] : Object.entries(fieldsOf(fields))) {
      if (key !== "driver_opts") settings.push([["networks", name, key], value]);
      else for (const [option, text] of Object.entries(fieldsOf(value))) settings.push([["networks", name, key, option], text]);
    }
    if (lacksGateway) settings.push([gateway, "true"]);
  }
  return settings;
}
