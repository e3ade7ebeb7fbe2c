// Reads captures by tshark, as an independent check. The tests require tshark, and fail without it.
// @needs tshark
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/**
 * Returns the fields of each packet, with tshark's names and values. If a field occurs several times, returns the first value, or with "a"
 * all values, joined by commas.
 */
export function tsharkFields(
  capture: Uint8Array,
  fields: readonly string[],
  options: readonly string[] = [],
  occurrence: "f" | "a" = "f",
): string[][] {
  using folder = mkdtempDisposableSync(join(tmpdir(), "weft-t"));
  const file = join(folder.path, "capture.pcapng");
  writeFileSync(file, capture);
  const selected = fields.flatMap((field) => ["-e", field]);
  const output = execFileSync(
    "tshark",
    ["-r", file, ...options, "-T", "fields", "-E", "separator=\t", "-E", `occurrence=${occurrence}`, ...selected],
    {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    },
  );
  return output
    .split("\n")
    .slice(0, -1)
    .map((line) => line.split("\t"));
}
