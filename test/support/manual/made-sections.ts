// Documents whose tables are made from the code. Between the marks `<!-- made from FILE: NAME -->` and `<!-- end of NAME -->` stands what the
// test makes. `npm test -- TEST -u` writes it.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";

export const code = (text: string): string => `\`${text}\``;

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

/** Compares the sections of a document with `sections`, by name. `source` and `test` are paths relative to ROOT. */
export async function expectSections(
  document: string,
  source: string,
  test: string,
  sections: Readonly<Record<string, string>>,
): Promise<void> {
  const path = join(ROOT, document);
  let text = readFileSync(path, "utf8");
  for (const [name, made] of Object.entries(sections)) {
    const [begin, end] = [`<!-- made from ${source}: ${name} -->`, `<!-- end of ${name} -->`];
    expect(text.split(begin).length === 2 && text.split(end).length === 2, `${document} has no place for ${name}`).toBe(true);
    text = `${text.slice(0, text.indexOf(begin))}${begin}\n${made}\n${text.slice(text.indexOf(end))}`;
  }
  await expect(text).toMatchFileSnapshot(path, `${document} is older than ${source}: update it by \`npm test -- ${test} -u\``);
}
