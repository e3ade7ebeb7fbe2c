// What the user has asked for, and the command that asks for it again.
import { shellWord } from "../../base/shell-word.ts";

/** "files": the networks get the settings that the files have, as with `weft project apply`. */
export type Goal = "weft" | "cluster" | "bridge" | "files";

/** Whether this host is a part of the cluster's project with the same name. */
export type Choice = "shared" | "separate";

export interface Wish {
  readonly goal: Goal;
  /** Empty: those that the project was started with. */
  readonly files: readonly string[];
  /** Docker's names of the networks to recreate, even if nothing differs. */
  readonly networks: readonly string[];
  /** Docker or the cluster may choose other subnets. */
  readonly mayRenumber: boolean;
  /** Stored once all checks have passed. Absent: the host stays what it is. */
  readonly choice?: Choice;
}

const FLAGS: Readonly<Record<Goal, readonly string[]>> = { weft: [], cluster: ["--cluster"], bridge: ["--undo"], files: [] };

export const plainWish = (goal: Goal): Wish => ({ goal, files: [], networks: [], mayRenumber: false });

/** Returns the subcommand of `weft project`. */
export function verbOf({ goal, choice }: Wish): string {
  if (choice === "shared") return "share";
  return goal === "files" ? "apply" : "convert";
}

export function commandFor(project: string, wish: Wish): string {
  const { goal, files, networks, mayRenumber, choice } = wish;
  const options = [...FLAGS[goal], ...networks.map((name) => `--network ${shellWord(name)}`), ...(mayRenumber ? ["--new-subnet"] : [])];
  return [
    `weft project ${verbOf(wish)} ${shellWord(project)}`,
    ...(choice === "shared" ? [] : options),
    ...files.map((path) => `-f ${shellWord(path)}`),
  ].join(" ");
}
