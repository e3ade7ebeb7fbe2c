// What the user has asked for, and the command that asks for it again.
import { shellWord } from "../../base/shell-word.ts";

/** "files": the networks get the settings that the files have, as with `weft project apply`. */
export type Goal = "weft" | "cluster" | "bridge" | "files";

export interface Wish {
  readonly goal: Goal;
  /** Empty: those that the project was started with. */
  readonly files: readonly string[];
  /** Docker's names of the networks to recreate, even if nothing differs. */
  readonly networks: readonly string[];
  /** Docker or the cluster may choose other subnets. */
  readonly mayRenumber: boolean;
}

const FLAGS: Readonly<Record<Goal, readonly string[]>> = { weft: [], cluster: ["--cluster"], bridge: ["--undo"], files: [] };

export const plainWish = (goal: Goal): Wish => ({ goal, files: [], networks: [], mayRenumber: false });

export function commandFor(project: string, { goal, files, networks, mayRenumber }: Wish): string {
  return [
    `weft project ${goal === "files" ? "apply" : "convert"} ${shellWord(project)}`,
    ...FLAGS[goal],
    ...networks.map((name) => `--network ${shellWord(name)}`),
    ...(mayRenumber ? ["--new-subnet"] : []),
    ...files.map((path) => `-f ${shellWord(path)}`),
  ].join(" ");
}
