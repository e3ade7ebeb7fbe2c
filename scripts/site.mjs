// `npm run site`: builds the manual as a static site, from the same Markdown files that GitHub shows. The parts are in scripts/site.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildSite } from "./site/build.mjs";
import { HELP, parseOptions } from "./site/options.mjs";
import { writeOutput } from "./site/output.mjs";
import { serveFolder } from "./site/serve.mjs";
import { loadTools, siteTools } from "./site/tools.mjs";
import { ROOT, report, step } from "./steps.mjs";

/** @param {import("./site/options.mjs").Options} options */
async function main({ help, out, url, repository, serve, port }) {
  if (help) return console.log(HELP);
  await step("site: Eleventy and Pagefind", () => siteTools().then(() => "ready"));
  const built = mkdtempSync(join(tmpdir(), "weft-site-"));
  try {
    await step("site: pages and search", async () => `${await buildSite(await loadTools(), ROOT, built, { url, repository })} pages`);
    writeOutput(built, out);
  } finally {
    rmSync(built, { recursive: true, force: true });
  }
  if (!serve) return console.log(`The site is in ${out}. Add --serve to view it.`);
  console.log(`The site is at ${(await serveFolder(out, { port })).url} until you press Ctrl-C.`);
}

try {
  await main(parseOptions(process.argv.slice(2)));
} catch (error) {
  report(error);
  process.exitCode = 1;
}
