// `weft observe on` and `off`. Observation is off by default, because it costs a few percent of a busy server's requests. The choice is
// an empty file in the state directory.
import { existsSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { syncFolder } from "../base/replace-file.ts";
import type { Observer } from "./observer.ts";

const fileIn = (stateDir: string): string => join(stateDir, "observe");

/** Reports whether the user has turned observation on. */
export const isTurnedOn = (stateDir: string): boolean => existsSync(fileIn(stateDir));

/** Resolves when the choice is in force, and survives a power cut. */
export async function turnObservation(observer: Pick<Observer, "turn">, stateDir: string, isOn: boolean): Promise<void> {
  await observer.turn(isOn);
  await (isOn ? writeFile(fileIn(stateDir), "", { mode: 0o600 }) : rm(fileIn(stateDir), { force: true }));
  await syncFolder(stateDir);
}
