// A developer's project with bundlers and Prisma, in which Weft's tarball is installed.
// @needs tcp bundlers
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { makeTarball } from "../../../scripts/package.ts";
import { lmdbAddons } from "../../../scripts/release/inputs.ts";
import { run } from "../../../scripts/steps.mjs";
import { temporaryFolder } from "../folders.ts";
import { codeOf } from "../manual/pages.ts";
import { bundlersFolder } from "../programs/bundlers.ts";

/** Returns the code blocks of a section of docs/bundlers.md. */
export const codeFor = (bundler: string): string[] =>
  codeOf("docs/bundlers.md").flatMap(({ section, text }) => (section === bundler ? [text] : []));

/** Otherwise these tools would contact their makers. */
const OFFLINE = { NEXT_TELEMETRY_DISABLED: "1", CHECKPOINT_DISABLE: "1" };

export class WebProject {
  readonly path = temporaryFolder();

  static async create(): Promise<WebProject> {
    const project = new WebProject();
    const packages = temporaryFolder();
    const tarball = join(packages, await makeTarball(packages, await lmdbAddons()));
    await run(["cp", "-a", `${await bundlersFolder()}/.`, project.path]);
    await run(["npm", "install", "--prefix", project.path, "--offline", "--ignore-scripts", "--no-audit", tarball]);
    return project;
  }

  write(name: string, text: string): void {
    const path = join(this.path, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }

  /** Runs a program of the project's packages, and returns its output. A failure's message contains that too. */
  async tool([name, ...argv]: readonly string[], env: Record<string, string> = {}): Promise<string> {
    const how = { cwd: this.path, env: { ...OFFLINE, NODE_ENV: "production", NO_COLOR: "1", ...env } };
    return await run([join(this.path, "node_modules/.bin", name!), ...argv], how).catch((error) => {
      throw new Error(`${error.message}: ${error.output}`);
    });
  }

  /** Moves Next.js's standalone output to `folder`, where it can't find the project's packages. */
  deploy(folder: string): void {
    renameSync(join(this.path, ".next/standalone"), folder);
  }
}
