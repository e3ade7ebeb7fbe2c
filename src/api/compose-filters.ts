// Compose's short names in `--filter`. They are replaced with the full ones, "shop_default" and "shop/web", which the matchers know.
import type { Controller } from "../controller/controller.ts";
import { composeReference } from "../records/compose-references.ts";
import { shownNetworkName } from "../records/projects.ts";

/** Throws INVALID_ARGUMENT if a value is ambiguous. */
export function withComposeFilters({ names }: Pick<Controller, "names">, filters: readonly string[]): string[] {
  return filters.flatMap((text) => {
    const [, given = "", value = ""] = /^\s*(network|service|container|sandbox)\s*=\s*(\S+)\s*$/i.exec(text) ?? [];
    const key = given.toLowerCase();
    if (key === "") return text;
    const { network, containers } = names.meaning(value, [key === "network" || key === "service" ? key : "sandbox"]);
    // `down` and `up` give a network another name in Weft, but not in Docker.
    const other = network === undefined ? containers && composeReference(containers) : shownNetworkName(network);
    // The name may also be the start of an id, which it then doesn't mean.
    return other === undefined ? text : `${key}=${other}`;
  });
}
