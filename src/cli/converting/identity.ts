// Chooses the id of a project that spans the cluster, from its files, its networks and the daemon's answer. The id is a label of these
// networks (docs/projects.md), which Docker can't change without recreating them.

import { randomInt } from "node:crypto";
import { ID_LABEL, isValidId } from "../../records/project-ids.ts";
import { type Config, networksIn, unescaped } from "../compose/config.ts";
import type { Network } from "../compose/docker.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { type Spanning, spanningNetworks } from "./scope.ts";

/** An empty text stands for none. */
export interface Identity {
  /** The id that the networks which span the cluster have afterwards. Without --cluster, it is only set if they lack it so far. */
  readonly id: string;
  /** Why the project gets no id, or why its id has no effect yet. It follows "because". */
  readonly whyNone: string;
  /** The id of the cluster's project with this name, if that is another one. */
  readonly otherId: string;
}

export const NO_IDENTITY: Identity = { id: "", whyNone: "", otherId: "" };

const ID_LENGTH = 12;
/** YAML 1.1 may read an "e" with digits as a number. */
const FIRST_CHARACTERS = "abcdfghijklmnopqrstuvwxyz";
const CHARACTERS = `${FIRST_CHARACTERS}e0123456789`;

/** Recreating the containers now would also end the domains and allowlists that the files have lost. */
const RESTORE_FIRST = "its files have lost Weft's settings: run this command again when they are complete";

/** Makes up an id. `below`: returns a random whole number below its argument. */
export function newId(below: (count: number) => number = randomInt): string {
  const pick = (characters: string): string => characters[below(characters.length)]!;
  return Array.from({ length: ID_LENGTH }, (_, at) => pick(at === 0 ? FIRST_CHARACTERS : CHARACTERS)).join("");
}

const liveIdOf = (live: Network | undefined): string => live?.Labels?.[ID_LABEL] ?? "";

/** Throws for ids with which the daemon would refuse to start the project. Empty: the files have none. */
function idInFiles({ project }: Pick<Request, "project">, config: Config): string {
  const found = [...networksIn(config)].flatMap(([key, { labels }]) => {
    const id = unescaped(String(labels?.[ID_LABEL] ?? ""));
    return id === "" ? [] : [{ key, id }];
  });
  const invalid = found.find(({ id }) => !isValidId(id));
  if (invalid !== undefined) {
    const why = `the network ${invalid.key} has the invalid ${ID_LABEL} ${JSON.stringify(invalid.id)}`;
    const rule = 'An id has up to 64 letters, digits, "_", "." and "-", and starts with a letter or digit.';
    throw refusal(project, [why], [`${rule} Correct it, and run this command again.`]);
  }
  if (new Set(found.map(({ id }) => id)).size > 1) {
    const why = `its networks have different values of ${ID_LABEL}: ${found.map(({ key, id }) => `${id} on ${key}`).join(", ")}`;
    throw refusal(project, [why], ["A project has one id. Give all these networks the same, and run this command again."]);
  }
  return found[0]?.id ?? "";
}

/** Reports whether a network spans the cluster, although the files no longer say so, as after an update has replaced them. */
const hasLostDrivers = ({ defined, live }: Spanning): boolean => live?.IPAM.Driver === "weft" && defined.ipam?.driver !== "weft";

/** Throws if the files' ids are wrong, or if the user must first choose between copies of the data. Only --cluster makes up an id. */
export async function chooseIdentity(
  request: Pick<Request, "project" | "wish" | "checkId">,
  config: Config,
  clusterId: string,
): Promise<Identity> {
  const { project, wish } = request;
  const withId = (id: string): Identity => ({ id, whyNone: "", otherId: clusterId === id ? "" : clusterId });
  const spanning = spanningNetworks(project, config, wish);
  if (spanning.length === 0) return NO_IDENTITY;
  const inFiles = idInFiles(request, config);
  if (inFiles === "" && wish.goal !== "cluster") return NO_IDENTITY;
  // Without --cluster, converting doesn't recreate such networks.
  if (wish.goal === "weft" && spanning.every(({ live }) => live?.IPAM.Driver === "weft")) return NO_IDENTITY;
  const running = spanning.map(({ live }) => liveIdOf(live)).find((id) => id !== "") ?? "";
  const isRunning = (id: string): boolean => id !== "" && spanning.every(({ live }) => live === undefined || liveIdOf(live) === id);
  if (inFiles === running && isRunning(inFiles)) return wish.goal === "cluster" ? withId(inFiles) : NO_IDENTITY;
  if (inFiles === "" && running === "" && spanning.some(hasLostDrivers)) return { ...NO_IDENTITY, whyNone: RESTORE_FIRST };

  const answer = await request.checkId();
  const id = inFiles || answer.id || running || (answer.whyNone === "" ? newId() : "");
  // Putting a line back into the files changes nothing for the data.
  const isPutBack = id === running && isRunning(id);
  if (answer.refusal !== "" && !isPutBack)
    throw refusal(project, [answer.refusal], ["Then run this command again, so that it gets its id."]);
  // The daemon doesn't know the id in the files. Once the cluster's project has one, every id has an effect.
  return id !== "" && clusterId !== "" ? withId(id) : { ...NO_IDENTITY, id, whyNone: answer.whyNone };
}
