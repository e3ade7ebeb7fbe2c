// Proves that the remedy of a diagnostic works. test/unit/repository/diagnostics.test.ts requires a call of `expectRemedy` for each code.
import { expect, vi } from "vitest";
import { parse } from "yaml";
import { render, type Syntax } from "../../src/base/phrase.ts";
import type { Code, Diagnostic } from "../../src/diagnostics/diagnostic.ts";
import { show } from "../../src/diagnostics/shown.ts";

/** A diagnostic as the API has it, or `weft status --format json` after `fromStatus`. */
export interface Shown {
  readonly code: string;
  readonly text: string;
  readonly remedy: string;
  /** Each as the reader types it. */
  readonly steps: readonly { readonly kind: string; readonly text: string }[];
}

export const sentence = (one: Diagnostic | null | undefined, syntax?: Syntax): string | null => (one ? render(one.phrase, syntax) : null);
export const sentences = (all: Iterable<Diagnostic>, syntax?: Syntax): string[] => Array.from(all, ({ phrase }) => render(phrase, syntax));

export const shown = (one: Diagnostic | Shown, syntax: Syntax): Shown =>
  "phrase" in one ? show(one, { syntaxOf: () => syntax, shown: (text) => text }) : one;

/** Reads the output of `weft status --format json`. */
export function fromStatus(json: string): Shown[] {
  type Printed = { Code: string; Text: string; Remedy: string; Steps: { Kind: string; Text: string }[] };
  return (JSON.parse(json).Diagnostics as Printed[]).map(({ Code, Text, Remedy, Steps }) => ({
    code: Code,
    text: Text,
    remedy: Remedy,
    steps: Steps.map((step) => ({ kind: step.Kind, text: step.Text })),
  }));
}

/** What a step in Compose's or CNI's syntax adds to the user's file. */
export const pasted = (step: string): Record<string, unknown> => parse(`{ ${step} }`);

type Current = readonly (Diagnostic | Shown | null | undefined)[];

/**
 * Waits until `read` has the code, lets `apply` follow its remedy, and waits until it is gone. Returns the diagnostic. `syntax`: how to
 * spell diagnostics that haven't passed the API.
 */
export async function expectRemedy(
  code: Code,
  read: () => Current | Promise<Current>,
  apply: (diagnostic: Shown) => unknown,
  { syntax = "weft", timeoutMs = 20_000 }: { readonly syntax?: Syntax; readonly timeoutMs?: number } = {},
): Promise<Shown> {
  const current = async (): Promise<Shown[]> => (await read()).flatMap((one) => (one ? shown(one, syntax) : []));
  const found = await vi.waitFor(async () => {
    const all = await current();
    expect(all.map((one) => one.code)).toContain(code);
    return all.find((one) => one.code === code)!;
  }, timeoutMs);
  await apply(found);
  await vi.waitFor(async () => expect((await current()).filter((one) => one.code === code)).toEqual([]), timeoutMs);
  return found;
}
