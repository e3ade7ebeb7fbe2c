// The pages of docs/, and their anchors. Released links must keep working, so what moves leaves a link behind:
//
//   a section   a line `<a id="OLD-ANCHOR"></a>[Title](page.md#anchor)` under "Moved sections", at the end of its old page
//   a page      a stub that says "This page has moved to", with such a line for each of its sections
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { hasMoved } from "../../../scripts/site/moved.mjs";
import { ROOT } from "../../../src/base/paths.ts";

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

const FILES = readdirSync(join(ROOT, "docs")).filter((name) => name.endsWith(".md"));

/** The names of the stubs in docs/. */
export const MOVED_PAGES: readonly string[] = FILES.filter((name) => hasMoved(read(`docs/${name}`)));

/** The names of all other pages there. */
export const MANUAL_PAGES: readonly string[] = FILES.filter((name) => !MOVED_PAGES.includes(name));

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

/** Returns the anchors at which a document only links to a section that has moved. */
export const movedAnchorsOf = (path: string): string[] =>
  Array.from(read(path).matchAll(/^<a id="([\w-]+)"><\/a>\[[^\]]+\]\([^)]+\)/gm), ([, id = ""]) => id);
