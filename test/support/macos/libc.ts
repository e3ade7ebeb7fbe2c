// Makes a Node process on Linux behave as on macOS: it reports darwin (darwin.cjs), and has BSD's ports and a clock that can jump (darwin.c).
// @needs linux gcc libc6-dev
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { c23Compiler } from "../c-compiler.ts";

export const PRELOAD: string = join(ROOT, "test/support/macos/darwin.cjs");

/** Compiles darwin.c into the folder, and returns the library's path. */
export function compileLibrary(folder: string): string {
  const path = join(folder, "darwin.so");
  const [cc, standard] = c23Compiler();
  execFileSync(cc, [standard, "-shared", "-fPIC", "-O1", "-o", path, join(ROOT, "test/support/macos/darwin.c"), "-ldl"]);
  return path;
}

export class LikeMacos {
  /** For the processes. */
  readonly env: Readonly<Record<string, string>>;
  readonly #slept: Buffer = Buffer.alloc(4);
  readonly #sleptPath: string;

  /** `folder` gets its files. */
  constructor(folder: string) {
    this.#sleptPath = join(folder, "slept");
    writeFileSync(this.#sleptPath, this.#slept);
    this.env = { NODE_OPTIONS: `--require "${PRELOAD}"`, LD_PRELOAD: compileLibrary(folder), WEFT_TEST_SLEPT: this.#sleptPath };
  }

  /** Moves the clocks of all these processes forward at once. */
  sleep(seconds: number): void {
    this.#slept.writeUInt32LE(this.#slept.readUInt32LE() + seconds);
    writeFileSync(this.#sleptPath, this.#slept, { flag: "r+" });
  }
}
