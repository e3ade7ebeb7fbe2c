// Finds the pages of the site: README.md, those in docs/, and all that they link to, directly or not. The navigation is the index's links,
// grouped by its headings, so a new page needs only its line in docs/README.md.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, extname, join } from "node:path/posix";
import { StepError } from "../steps.mjs";
import type { Links } from "./links.ts";
import { textOf } from "./markdown.ts";
import type { MarkdownIt, Token } from "./tools.ts";

const INDEX = "docs/README.md";
/** A published site replaces the text between these marks, because it has packages, and the repository has none. */
const INSTALL_MARKER = /^<!-- install command -->$.*?^<!-- end of install command -->$/ms;

/** `path`: in the site, possibly with an anchor */
export interface Entry {
  title: string;
  path: string;
}

export interface Group {
  title: string;
  entries: Entry[];
}

export interface Page {
  /** its file or folder in the repository */
  source: string;
  /** in the site */
  path: string;
  /** Markdown */
  text: string;
  title: string;
  /** its first paragraph */
  description: string;
  sections: { title: string; anchor: string }[];
}

/** Returns a document's text, or Markdown that shows a folder or a source file. */
function markdownOf(links: Links, source: string) {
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

/** Returns the text and anchor of each heading or paragraph with the tag. */
const blocksOf = (tokens: readonly Token[], tag: string) =>
  tokens.flatMap((token, at) =>
    token.tag === tag && token.type.endsWith("_open")
      ? [{ title: textOf(tokens[at + 1]?.children ?? []), anchor: token.attrGet("id") ?? "" }]
      : [],
  );

function navigationOf(index: readonly Token[]): Group[] {
  const groups: Group[] = [];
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
 * @param markdown which tells `links` of each link that it parses
 * @param url of the published site
 */
export function findPages(markdown: MarkdownIt, links: Links, url: string | undefined): { pages: Page[]; navigation: Group[] } {
  const pages: Page[] = [];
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
