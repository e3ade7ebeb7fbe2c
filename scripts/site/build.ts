// Builds the site in an empty folder. Eleventy renders the pages into theme/page.njk, and Pagefind indexes the result for a search that
// runs in the browser. Pages are Eleventy's "virtual templates": they need no front matter, and it never reads the rest of the checkout.
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, run } from "../steps.mjs";
import { Links } from "./links.ts";
import { createMarkdown } from "./markdown.ts";
import type { Addresses } from "./options.ts";
import { findPages, type Page } from "./pages.ts";
import type { EleventyConfig, Tools } from "./tools.ts";

const THEME = join(ROOT, "scripts/site/theme");
const ASSETS = ["icon.svg", "page.js", "style.css"];

/**
 * Returns how much a page counts in the search, or 0 to leave it out. The changelog and the index mention every feature, but a reader who
 * searches for one wants its own page.
 */
function searchWeight(source: string) {
  if (!source.endsWith(".md") || source === "docs/README.md") return 0;
  return source.startsWith("docs/") || source === "README.md" || source === "SECURITY.md" ? 1 : 0.3;
}

/**
 * @param root of the repository
 * @returns the number of pages
 */
export async function buildSite(tools: Tools, root: string, folder: string, { url, repository }: Addresses): Promise<number> {
  const links = new Links(root, repository);
  const markdown = createMarkdown(tools, links.addressOf.bind(links));
  const { pages, navigation } = findPages(markdown, links, url);
  const order = navigation.flatMap(({ entries }) => entries).filter(({ path }) => !path.includes("#"));
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));

  function dataOf({ text, ...page }: Page) {
    const at = order.findIndex(({ path }) => path === page.path);
    return {
      ...page,
      layout: "page.njk",
      permalink: page.path,
      // Markdown is no template, so `{{.Name}}` stays as it is.
      templateEngineOverride: "md",
      top: "../".repeat(page.path.split("/").length - 1),
      groups: navigation.map((group, nth) => ({
        ...group,
        isOpen: at < 0 ? nth === 0 : group.entries.some(({ path }) => path === page.path),
      })),
      previous: order[at - 1],
      next: at < 0 ? undefined : order[at + 1],
      searchWeight: searchWeight(page.source),
      canonical: url && `${url}/${page.path.replace(/(^|\/)index\.html$/, "$1")}`,
      sourceAddress: links.inRepository(page.source),
      repository,
      version,
    };
  }

  function configure(config: EleventyConfig) {
    config.setLibrary("md", markdown);
    config.setTemplateFormats("md");
    config.setIncludesDirectory(".");
    config.setUseGitIgnore(false);
    for (const page of pages) config.addTemplate(`pages/${page.source}.md`, page.text, dataOf(page));
  }
  const eleventy = new tools.Eleventy(THEME, folder, { configPath: false, quietMode: true, config: configure });
  eleventy.disableLogger();
  await eleventy.write();

  for (const name of ASSETS) cpSync(join(THEME, name), join(folder, "theme", name));
  for (const image of links.images) cpSync(join(root, image), join(folder, image), { dereference: true });
  await run([process.execPath, tools.pagefind, "--site", folder]);
  return pages.length;
}
