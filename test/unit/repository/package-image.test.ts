// @needs linux nftables
import { copyFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, expect, it, vi } from "vitest";
import { thisSystem } from "../../../scripts/package-image.ts";
import { temporaryFolder } from "../../support/folders.ts";

afterEach(() => vi.unstubAllEnvs());

it("puts a library from an unusual folder beside libc, where the image's loader finds it", async () => {
  const libraries = async (): Promise<[string, string][]> => [...(await thisSystem("").libraries([]))];
  const [path, source] = (await libraries()).find(([one]) => one.endsWith("/libmnl.so.0"))!;
  const unusual = join(temporaryFolder(), "libmnl.so.0");
  copyFileSync(source, unusual);
  vi.stubEnv("LD_LIBRARY_PATH", dirname(unusual));

  const found = await libraries();
  expect(found).toContainEqual([path, unusual]);
  expect(found.map(([one]) => one)).toContain(join(dirname(path), "libc.so.6"));
});
