// The packages that build the site. They have their own package.json, because everyone who installs Weft from git installs all of the top
// one. They are installed in build/, once for each version of the lock file. To change a version, run `npm install --package-lock-only
// NAME@VERSION` in this folder.
import { createHash } from "node:crypto";
import { copyFileSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { makeOnce } from "../make-once.mjs";
import { ROOT, run } from "../steps.mjs";

const HERE = join(ROOT, "scripts/site");
const MANIFESTS = ["package.json", "package-lock.json"];

/** Installs the packages unless they are there, and returns their folder. */
export function siteTools(): Promise<string> {
  const hash = createHash("sha256");
  for (const name of MANIFESTS) hash.update(readFileSync(join(HERE, name)));
  return makeOnce(join(ROOT, `build/site-tools-${hash.digest("hex").slice(0, 16)}`), async (made) => {
    for (const name of MANIFESTS) copyFileSync(join(HERE, name), join(made, name));
    await run(["npm", "ci", "--prefix", made, "--ignore-scripts", "--no-audit", "--no-fund"]);
  });
}

/** The part of markdown-it's token that the site uses. */
export interface Token {
  type: string;
  tag: string;
  content: string;
  info: string;
  children: Token[] | null;
  attrGet: (name: string) => string | null;
  attrSet: (name: string, value: string) => void;
}

export interface MarkdownIt {
  /** `source`: the page's path in the repository */
  parse(text: string, page: { source: string }): Token[];
  linkify: { set(options: { fuzzyLink: boolean; fuzzyEmail: boolean }): void };
  core: { ruler: { push(name: string, rule: (state: { tokens: Token[]; env: { source: string } }) => void): void } };
  renderer: { rules: Record<string, (tokens: Token[], at: number) => string> };
}

export interface EleventyConfig {
  setLibrary(format: string, library: MarkdownIt): void;
  setTemplateFormats(formats: string): void;
  setIncludesDirectory(folder: string): void;
  setUseGitIgnore(isUsed: boolean): void;
  addTemplate(path: string, text: string, data: object): void;
}

interface EleventyOptions {
  configPath: false;
  quietMode: boolean;
  config(config: EleventyConfig): void;
}

/** The lint runs without these packages, so this file declares what the site uses of them. */
export interface Tools {
  Eleventy: new (input: string, output: string, options: EleventyOptions) => { disableLogger(): void; write(): Promise<unknown> };
  MarkdownIt: new (options: { html: boolean; linkify: boolean }) => MarkdownIt;
  /** makes GitHub's anchors for one page */
  Slugger: new () => { slug(heading: string): string };
  highlighter: { getLanguage(name: string): unknown; highlight(code: string, options: { language: string }): { value: string } };
  /** the path of its program */
  pagefind: string;
}

export async function loadTools(): Promise<Tools> {
  const folder = await siteTools();
  const require = createRequire(join(folder, "package.json"));
  const load = async (path: string) => (await import(pathToFileURL(join(folder, "node_modules", path)).href)).default;
  return {
    Eleventy: await load("@11ty/eleventy/src/Eleventy.js"),
    MarkdownIt: require("markdown-it"),
    Slugger: await load("github-slugger/index.js"),
    highlighter: require("highlight.js"),
    pagefind: join(folder, "node_modules/.bin/pagefind"),
  };
}
