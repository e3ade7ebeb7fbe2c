// The warnings that the user of this host has accepted as deliberate. Each is for one code and one object, and stays until the user
// restores it, also while the warning is absent: its container may be about to return.

import { invalidArgument, notFound } from "../base/errors.ts";
import { shellWord } from "../base/shell-word.ts";
import { someOf } from "../base/text.ts";
import { printableInLine } from "../base/text-output.ts";
import { CODES, command, say } from "./diagnostic.ts";
import type { Shown } from "./shown.ts";

export interface Acceptance {
  readonly code: string;
  /** Empty: this host. */
  readonly object: string;
  readonly acceptedAt: string;
  /** What the warning said then. */
  readonly text: string;
}

type Named = Pick<Acceptance, "code" | "object">;

export interface AcceptanceStore {
  put(key: string, acceptance: Acceptance): Promise<void>;
  delete(key: string): Promise<void>;
}

const keyOf = ({ code, object }: Named): string => `${code}/${object}`;

const LIST = command("weft warning ls");

/** Returns the one of `all` that a user means. The object may be left out if the code has only one. `what`: "no ..." in errors. */
function meant<One extends Named & { readonly subject?: string }>(all: readonly One[], { code, object }: Named, what: string): One {
  const alike = all.filter((one) => one.code === code);
  if (alike.length === 0 && !Object.hasOwn(CODES, code))
    throw invalidArgument(say`no warning has the code "${code}": ${LIST} shows this host's codes`);
  if (alike.length === 0) throw notFound(say`this host has no ${what} ${code}: see ${LIST}`);
  const objects = [...new Set(alike.map((one) => one.object))].sort();
  const isTyped = (name = ""): boolean => object !== "" && [name, printableInLine(name)].includes(object);
  const found =
    alike.find((one) => one.object === object) ?? alike.find((one) => isTyped(one.object)) ?? alike.find((one) => isTyped(one.subject));
  if (found !== undefined) return found;
  if (object === "" && objects.length === 1) return alike[0]!;
  const names = someOf(objects.filter((one) => one !== "").map(printableInLine));
  if (object === "") throw invalidArgument(`the ${what} ${code} exists for ${names}: name one of them after the code`);
  throw notFound(say`this host has no ${what} ${code} for ${object}, only for ${names || "the host itself"}: see ${LIST}`);
}

export class AcceptedWarnings {
  readonly #store: AcceptanceStore;
  readonly #all: Map<string, Acceptance>;

  constructor(store: AcceptanceStore, stored: readonly Acceptance[]) {
    this.#store = store;
    this.#all = new Map(stored.map((one) => [keyOf(one), one]));
  }

  get all(): Acceptance[] {
    return [...this.#all.values()];
  }

  /** Reports whether the user has accepted this warning. */
  has(warning: Named): boolean {
    return this.#all.has(keyOf(warning));
  }

  /** Returns those that aren't accepted. */
  without(warnings: readonly Shown[]): Shown[] {
    return warnings.filter((one) => !this.has(one));
  }

  /** Only a warning among `present` can be accepted, so a typo can't seem to work. A second call changes nothing. */
  async accept(asked: Named, present: readonly Shown[], acceptedAt: string): Promise<Acceptance> {
    const before = this.#all.get(keyOf(asked));
    if (before !== undefined) return before;
    const { code, object, text } = meant(present, asked, "warning");
    const key = keyOf({ code, object });
    const acceptance = this.#all.get(key) ?? { code, object, acceptedAt, text };
    await this.#store.put(key, acceptance);
    this.#all.set(key, acceptance);
    return acceptance;
  }

  /** Makes an accepted warning count again. */
  async restore(asked: Named, present: readonly Shown[]): Promise<Acceptance> {
    const candidates = [...this.all, ...present.filter((one) => this.has(one))];
    const key = keyOf(meant<Named>(candidates, asked, "accepted warning"));
    const acceptance = this.#all.get(key)!;
    await this.#store.delete(key);
    this.#all.delete(key);
    return acceptance;
  }
}

/** The command that accepts a warning. Labels may have control characters, which it spells as all output does. */
export const acceptCommand = ({ code, object }: Named): string =>
  object === "" ? `weft warning accept ${code}` : `weft warning accept ${code} ${shellWord(printableInLine(object))}`;
