// Configures markdown-it so that a page reads as it does on GitHub, with the same anchors. Unlike GitHub, it shows a placeholder such as
// <name> instead of dropping it as an unknown tag.
import { codeBlock, escapeHtml } from "./code.ts";
import type { MarkdownIt, Token, Tools } from "./tools.ts";

export type Rewrite = (link: string, isImage: boolean) => string;

const ELEMENTS = "a|b|br|code|details|div|em|i|img|kbd|p|picture|source|strong|sub|summary|sup";
/** An element needs its attributes to count as one, because `<source>` and `<a>` are also placeholders. */
const IS_HTML = new RegExp(`^<(?!(?:a|img|source)>)/?(?:${ELEMENTS})[\\s/>]`);

/** Returns what a reader sees of a heading, a paragraph or a link. */
export const textOf = (tokens: readonly Token[]): string =>
  tokens.map(({ type, content }) => (type === "softbreak" ? " " : type === "text" || type === "code_inline" ? content : "")).join("");

const cleanHtml = (html: string, rewrite: Rewrite) =>
  html.replace(/<!--[\s\S]*?-->|<[^<>]*>/g, (tag) => {
    if (tag.startsWith("<!--")) return "";
    if (!IS_HTML.test(tag)) return escapeHtml(tag);
    return tag.replace(/\b(href|src|srcset)="([^"]*)"/g, (_, name, link) => `${name}="${rewrite(link, name !== "href")}"`);
  });

function rewriteLinks(tokens: readonly Token[], rewrite: Rewrite) {
  for (const token of tokens) {
    if (token.type === "link_open") token.attrSet("href", rewrite(token.attrGet("href") ?? "", false));
    if (token.type === "image") token.attrSet("src", rewrite(token.attrGet("src") ?? "", true));
    if (token.type.startsWith("html_")) token.content = cleanHtml(token.content, rewrite);
    rewriteLinks(token.children ?? [], rewrite);
  }
}

function addAnchors(tokens: readonly Token[], slugger: { slug(heading: string): string }) {
  for (const [at, token] of tokens.entries())
    if (token.type === "heading_open") token.attrSet("id", slugger.slug(textOf(tokens[at + 1]?.children ?? [])));
}

/** A screen reader would announce an empty heading for each cell below it. */
function demoteEmptyHeaders(tokens: readonly Token[]) {
  for (const [at, token] of tokens.entries())
    if (token.type === "th_open" && tokens[at + 1]?.content === "") for (const end of [token, tokens[at + 2]]) if (end) end.tag = "td";
}

/** @param addressOf returns what a page's link becomes on the site */
export function createMarkdown(tools: Tools, addressOf: (source: string, link: string, isImage: boolean) => string): MarkdownIt {
  const markdown = new tools.MarkdownIt({ html: true, linkify: true });
  // Otherwise shop.example.com and install.sh would become links.
  markdown.linkify.set({ fuzzyLink: false, fuzzyEmail: false });
  markdown.core.ruler.push("site", ({ tokens, env }) => {
    rewriteLinks(tokens, (link, isImage) => addressOf(env.source, link, isImage));
    addAnchors(tokens, new tools.Slugger());
    demoteEmptyHeaders(tokens);
  });

  const code = (tokens: Token[], at: number): string =>
    codeBlock(tools, tokens[at]?.content ?? "", tokens[at]?.info.trim().split(" ")[0] ?? "");
  const rules: Record<string, typeof code> = {
    fence: code,
    code_block: code,
    table_open: () => '<div class="table" tabindex="0"><table>\n',
    table_close: () => "</table></div>\n",
    heading_open(tokens, at) {
      const token = tokens[at]!;
      const id = token.attrGet("id");
      // The search lists each heading with an id below its page, and would repeat the title.
      return token.tag === "h1" ? `<span id="${id}"></span><h1>` : `<${token.tag} id="${id}">`;
    },
    heading_close(tokens, at) {
      const { tag } = tokens[at]!;
      const link = `<a class="anchor" href="#${tokens[at - 2]?.attrGet("id")}" aria-label="Link to this section"></a>`;
      return `${tag === "h1" ? "" : link}</${tag}>\n`;
    },
  };
  Object.assign(markdown.renderer.rules, rules);
  return markdown;
}
