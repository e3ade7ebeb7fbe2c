// The command line of scripts/site.ts.
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { ROOT, StepError } from "../steps.mjs";

const DEFAULT_PORT = 8080;
const HIGHEST_PORT = 65535;

export const HELP = `Usage: npm run site -- [OPTION]...

Builds README.md, docs/ and what they link to as a static site with navigation and search.
docs/README.md determines the navigation. The site works at any address, also below a path.

Options:
  --out DIR          where to write it (default: build/site). Other files in DIR are left alone
  --url URL          where it will be published. docs/install.md then shows the command that
                     installs Weft from there
  --repository URL   the repository on GitHub. Links to source files then lead there; otherwise
                     the site shows these files itself
  --serve            afterwards, serve the site on 127.0.0.1
  --port PORT        for --serve (default: ${DEFAULT_PORT}; 0 chooses a free one)

Examples:
  npm run site -- --serve
  npm run site -- --url https://owner.example/weft --out public`;

/** Neither ends with a slash. */
export interface Addresses {
  /** of the published site */
  url?: string | undefined;
  repository?: string | undefined;
}

export type Options = Addresses & { help: boolean; out: string; serve: boolean; port: number };

/** Readers paste the address into a shell, so it may contain nothing that a shell interprets. */
function address(flag: string, text?: string) {
  if (text === undefined) return undefined;
  if (!/^https?:\/\/[\w.-]+(:\d+)?(\/[\w.~%+/-]*)?$/.test(text) || !URL.canParse(text))
    throw new StepError(`${flag} "${text}" isn't a plain address: give http or https, a host and a path, as in https://owner.example/weft`);
  return text.replace(/\/+$/, "");
}

function flagsOf(args: string[]) {
  const text = { type: "string" } as const;
  try {
    return parseArgs({
      args,
      options: { out: text, url: text, repository: text, port: text, serve: { type: "boolean" }, help: { type: "boolean", short: "h" } },
    }).values;
  } catch (error) {
    throw new StepError(`${(error as Error).message}\n\`npm run site -- --help\` lists the options.`);
  }
}

/** Throws StepError for bad input. */
export function parseOptions(args: string[]): Options {
  const { help = false, serve = false, out = join(ROOT, "build/site"), port, url, repository } = flagsOf(args);
  if (out === "") throw new StepError("--out is empty: give a folder");
  if (port !== undefined && !serve) throw new StepError("--port has no effect without --serve: add that");
  if (port !== undefined && (!/^\d+$/.test(port) || Number(port) > HIGHEST_PORT))
    throw new StepError(`--port "${port}" isn't a port: give a number from 0 to ${HIGHEST_PORT}`);
  return {
    help,
    serve,
    port: Number(port ?? DEFAULT_PORT),
    out: resolve(out),
    url: address("--url", url),
    repository: address("--repository", repository)?.replace(/\.git$/, ""),
  };
}
