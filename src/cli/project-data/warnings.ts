// Says where a preview may be wrong. `compose` is always Compose's program with the project's options.
import { shellWord } from "../../base/shell-word.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import type { Network } from "../compose/docker.ts";
import type { Missing } from "./mounts.ts";
import type { StartingService } from "./request.ts";

function remedyFor(kind: Missing["kind"], services: readonly string[], compose: string): string {
  if (kind === "container") return "create it";
  return `run \`${compose} ${kind === "build" ? "build" : "pull"} ${services.map(shellWord).join(" ")}\``;
}

/** One warning for each image or container that this host lacks. */
export function missingWarnings(services: readonly StartingService[], compose: string): string[] {
  const all = services.flatMap(({ missing }) => missing);
  return Array.from(Map.groupBy(all, ({ kind, name }) => `${kind} ${name}`).values(), (same) => {
    const { kind, name } = same[0]!;
    const users = [...new Set(same.map(({ service }) => service))];
    const what = `the ${kind === "container" ? "container" : "image"} ${name} isn't on this host, so its volumes are unknown`;
    return `${what}, and ${users.join(" and ")} may have more data: ${remedyFor(kind, users, compose)}, and this command again`;
  });
}

/** The preview goes by the files, but older versions of Compose keep a network whose settings have changed. */
export function oldNetworkWarnings(project: string, services: readonly StartingService[], existing: readonly Network[]): string[] {
  const planned = new Map(services.flatMap(({ networks }) => networks).map((one) => [one.name, one]));
  return existing.flatMap(({ Name, IPAM, Labels }) => {
    const network = planned.get(Name);
    if (network === undefined || network.isExternal) return [];
    const spans = IPAM.Driver === "weft";
    const id = spans ? (Labels?.[ID_LABEL]?.trim() ?? "") : "";
    if (spans === network.spans && id === network.id) return [];
    const setting = spans === network.spans ? ID_LABEL : "IPAM driver";
    const difference = `the network ${Name} and the files differ in their ${setting}, and \`up -d\` may keep the network`;
    return `${difference}: this preview only holds after \`weft project apply ${shellWord(project)}\``;
  });
}
