// Makes build/map.html, the page of `weft map`: one file with its script and its style sheet, which needs nothing else.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { rolldown } from "rolldown";
import { ROOT, StepError } from "./steps.mjs";

const SOURCE = join(ROOT, "src/map/page");
/** The most that loads quickly even over a slow ssh connection. */
const MAX_BYTES = 80_000;

const read = (name: string) => readFileSync(join(SOURCE, name), "utf8");

const bundle = await rolldown({ input: join(SOURCE, "main.ts"), platform: "browser", logLevel: "warn" });
const { output } = await bundle.generate({ format: "iife", minify: true });
const script = output[0].code.trim();
if (/<\/script|<!--/i.test(script)) throw new StepError("the map's script has a text that would end it: write </ and <!-- in another way");
const style = `${read("style.css")}${read("cards.css")}${read("panel.css")}`
  .replaceAll(/\/\*[\s\S]*?\*\//g, "")
  .replaceAll(/\s+/g, " ")
  .replaceAll(/\s*([{};,])\s*/g, "$1")
  .trim();
// Functions, because "$&" would have a special meaning in strings.
const page = read("index.html")
  .replace("<style></style>", () => `<style>${style}</style>`)
  .replace('<script type="module"></script>', () => `<script type="module">${script}</script>`);
const bytes = Buffer.byteLength(page);
if (bytes > MAX_BYTES) throw new StepError(`build/map.html has ${bytes} bytes, over ${MAX_BYTES}: find out what has made it grow`);
writeFileSync(join(ROOT, "build/map.html"), page);
