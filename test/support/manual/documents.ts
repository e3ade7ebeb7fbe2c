// The pages of docs/, and their anchors.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

/** The names of the pages in docs/. */
export const MANUAL_PAGES: readonly string[] = readdirSync(join(ROOT, "docs")).filter((name) => name.endsWith(".md"));

/** Returns the part of a link behind "#", as GitHub makes it from a heading. */
export const anchorOf = (heading: string): string =>
  heading
    .replace(/\[([^\]]*)\]\([^)]*\)/g, "$1")
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, "")
    .replace(/\s/g, "-");

/** Returns the anchors of a document's own content: its headings, and the rows of tables that have one. */
export function anchorsOf(path: string): string[] {
  const text = read(path).replaceAll(/^```[\s\S]*?^```/gm, "");
  const headings = Array.from(text.matchAll(/^#+ (.*)$/gm), ([, heading = ""]) => anchorOf(heading));
  const rows = Array.from(text.matchAll(/^\| <a id="([\w-]+)"><\/a>/gm), ([, id = ""]) => id);
  // GitHub numbers the repeats of a heading.
  const numbered = headings.map((anchor, at) => {
    const repeats = headings.slice(0, at).filter((earlier) => earlier === anchor).length;
    return repeats === 0 ? anchor : `${anchor}-${repeats}`;
  });
  return [...numbered, ...rows];
}
