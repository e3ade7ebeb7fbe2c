// Finds the pages of the site: README.md, those in docs/, and all that they link to, directly or not. The navigation is the index's links,
// grouped by its headings, so a new page needs only its line in docs/README.md.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, extname, join } from "node:path/posix";
import { StepError } from "../steps.mjs";
import { textOf } from "./markdown.mjs";

const INDEX = "docs/README.md";
/** A published site replaces the text between these marks, because it has packages, and the repository has none. */
const INSTALL_MARKER = /^<!-- install command -->$.*?^<!-- end of install command -->$/ms;

/** @typedef {import("./links.mjs").Links} Links */
/** @typedef {import("./markdown.mjs").Token} Token */
/** @typedef {{ title: string, path: string }} Entry `path`: in the site, possibly with an anchor */
/** @typedef {{ title: string, entries: Entry[] }} Group */

/**
 * @typedef {object} Page
 * @property {string} source its file or folder in the repository
 * @property {string} path in the site
 * @property {string} text Markdown
 * @property {string} title
 * @property {string} description its first paragraph
 * @property {{ title: string, anchor: string }[]} sections
 */

/** Returns a document's text, or Markdown that shows a folder or a source file. @param {Links} links @param {string} source */
function markdownOf(links, source) {
  const path = join(links.root, source);
  if (links.isFolder(source)) {
    const names = readdirSync(path).filter((name) => !name.startsWith(".") && name !== "node_modules");
    return [`# \`${source}\`\n`, ...names.sort().map((name) => `- [\`${name}\`](${encodeURIComponent(name)})`)].join("\n");
  }
  const text = readFileSync(path, "utf8");
  if (source.endsWith(".md")) return text;
  const fence = (text.match(/`+/g) ?? []).reduce((longest, ticks) => (ticks.length < longest.length ? longest : `${ticks}\``), "```");
  return `# \`${source}\`\n\n${fence}${extname(source).slice(1)}\n${text.trimEnd()}\n${fence}\n`;
}

/** Returns the text and anchor of each heading or paragraph with the tag. @param {readonly Token[]} tokens @param {string} tag */
const blocksOf = (tokens, tag) =>
  tokens.flatMap((token, at) =>
    token.tag === tag && token.type.endsWith("_open")
      ? [{ title: textOf(tokens[at + 1]?.children ?? []), anchor: token.attrGet("id") ?? "" }]
      : [],
  );

/** @param {readonly Token[]} index @returns {Group[]} */
function navigationOf(index) {
  /** @type {Group[]} */
  const groups = [];
  for (const [at, { children }] of index.entries()) {
    const words = children ?? [];
    if (index[at - 1]?.type === "heading_open" && index[at - 1]?.tag === "h2") groups.push({ title: textOf(words), entries: [] });
    for (const [start, word] of words.entries()) {
      if (word.type !== "link_open") continue;
      const link = word.attrGet("href") ?? "";
      const end = words.findIndex(({ type }, later) => later > start && type === "link_close");
      if (!URL.canParse(link)) groups.at(-1)?.entries.push({ title: textOf(words.slice(start, end)), path: join(dirname(INDEX), link) });
    }
  }
  return groups;
}

/**
 * @param {import("./markdown.mjs").Markdown} markdown which tells `links` of each link that it parses
 * @param {Links} links
 * @param {string | undefined} url of the published site
 * @returns {{ pages: Page[], navigation: Group[] }}
 */
export function findPages(markdown, links, url) {
  /** @type {Page[]} */
  const pages = [];
  // The index can't link to CONTRIBUTING.md, because packages have the one and not the other.
  links.sources.add("README.md").add(INDEX).add("CONTRIBUTING.md");
  for (const source of links.sources) {
    let text = markdownOf(links, source);
    if (url !== undefined && source === "docs/install.md") {
      if (!INSTALL_MARKER.test(text))
        throw new StepError(
          `${source} has no place for --url's command: put it between "<!-- install command -->" and "<!-- end of install command -->"`,
        );
      text = text.replace(INSTALL_MARKER, `\`\`\`sh\ncurl -fsSL ${url}/install.sh | sudo sh\n\`\`\``);
    }
    const tokens = markdown.parse(text, { source });
    const [title, description] = ["h1", "p"].map((tag) => blocksOf(tokens, tag)[0]?.title);
    if (title === undefined) throw new StepError(`${source} has no title: begin it with a line "# TITLE"`);
    pages.push({ source, path: links.pathOf(source), text, title, description: description ?? "", sections: blocksOf(tokens, "h2") });
  }
  return { pages, navigation: navigationOf(markdown.parse(markdownOf(links, INDEX), { source: INDEX })) };
}
