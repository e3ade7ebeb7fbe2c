// `npm run site`: builds the manual as a static site, from the same Markdown files that GitHub shows. The parts are in scripts/site.
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildSite } from "./site/build.ts";
import { HELP, type Options, parseOptions } from "./site/options.ts";
import { writeOutput } from "./site/output.ts";
import { serveFolder } from "./site/serve.ts";
import { loadTools, siteTools } from "./site/tools.ts";
import { ROOT, report, step } from "./steps.mjs";

async function main({ help, out, url, repository, serve, port }: Options) {
  if (help) return console.log(HELP);
  await step("site: Eleventy and Pagefind", () => siteTools().then(() => "ready"));
  using built = mkdtempDisposableSync(join(tmpdir(), "weft-site-"));
  await step("site: pages and search", async () => `${await buildSite(await loadTools(), ROOT, built.path, { url, repository })} pages`);
  writeOutput(built.path, out);
  if (!serve) return console.log(`The site is in ${out}. Add --serve to view it.`);
  console.log(`The site is at ${(await serveFolder(out, { port })).url} until you press Ctrl-C.`);
}

try {
  await main(parseOptions(process.argv.slice(2)));
} catch (error) {
  report(error);
  process.exitCode = 1;
}
