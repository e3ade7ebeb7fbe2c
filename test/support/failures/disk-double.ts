// A disk that a test can make slow or failing, for programs that are started with its environment (disk-double.c).
import { rmSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { c23Compiler } from "../c-compiler.ts";
import { must } from "../hosts.ts";

const SOURCE = fileURLToPath(new URL("disk-double.c", import.meta.url));

export class DiskDouble {
  readonly env: Readonly<Record<string, string>>;
  readonly #control: string;

  private constructor(folder: string) {
    this.#control = join(folder, "disk");
    this.env = { LD_PRELOAD: join(folder, "disk.so"), WEFT_TEST_DISK: this.#control };
  }

  /** `folder`: for its files. The caller removes it. */
  static async make(folder: string): Promise<DiskDouble> {
    await must([...c23Compiler(), "-shared", "-fPIC", "-o", join(folder, "disk.so"), SOURCE, "-ldl"]);
    return new DiskDouble(folder);
  }

  slow(syncMs: number): void {
    writeFileSync(this.#control, `slow ${syncMs}`);
  }

  fail(errno: "EIO" | "EROFS" | "ENOSPC"): void {
    writeFileSync(this.#control, `fail ${errno === "EROFS" ? 30 : constants.errno[errno]}`);
  }

  /** Writes succeed, but can't be synced. */
  failSyncs(): void {
    writeFileSync(this.#control, `torn ${constants.errno.EIO}`);
  }

  good(): void {
    rmSync(this.#control, { force: true });
  }
}
