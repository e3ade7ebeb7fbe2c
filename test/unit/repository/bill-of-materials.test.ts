// The list of packages that scanners read (scripts/bill-of-materials.ts), compared with what the product was made of.
// @needs weft
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it } from "vitest";
import { billForArm64, billWithNode } from "../../../scripts/bill-of-materials.ts";
import { ROOT } from "../../../src/base/paths.ts";

const read = (path: string): string => readFileSync(join(ROOT, path), "latin1");

interface Part {
  readonly group?: string;
  readonly name: string;
  readonly version: string;
  readonly purl: string;
  readonly licenses: readonly unknown[];
  readonly hashes: readonly unknown[];
}
const { components } = JSON.parse(read("build/weft.cdx.json")) as { components: readonly Part[] };
const listed = (kind: string): string[] =>
  components
    .filter((one) => one.purl.startsWith(`pkg:${kind}/`))
    .map(({ group, name, version }) => `${group === undefined ? "" : `${group}/`}${name} ${version}`);

it("names each package that the sources import", () => {
  const sources = readdirSync(join(ROOT, "src"), { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".ts"));
  const imports = sources.flatMap((name) => [
    ...read(`src/${name}`).matchAll(/^(?:import|\}) (?!type ).*from "((?:@[^/"]+\/)?[^./"][^/"]*)[^"]*"/gm),
  ]);
  const names = new Set(imports.map(([, id]) => id!).filter((id) => !isBuiltin(id)));
  expect(names).toContain("@grpc/grpc-js");
  const installed = [...names].map((name) => `${name} ${JSON.parse(read(`node_modules/${name}/package.json`)).version}`);
  expect(listed("npm")).toEqual(expect.arrayContaining(installed));
});

it("names each package whose licence is passed on with the bundle", () => {
  const headings = [...read("build/LICENSES").matchAll(/(?:^|\n-{80}\n\n)(\S+ \d\S+): /g)].map(([, heading]) => heading!);
  expect(new Set(listed("npm"))).toEqual(new Set(headings));
});

it("names the crates in the addon", () => {
  // The compiler notes the source of each place that may panic.
  const sources = [...read("build/weft.node").matchAll(/registry\/src\/[^/]+\/([\w-]+)-(\d[\w.+-]*)\//g)];
  const linked = new Set(sources.map(([, name, version]) => `${name} ${version}`));
  expect([...linked].map((one) => one.split(" ")[0])).toEqual(expect.arrayContaining(["napi", "ring"]));
  const crates = listed("cargo");
  expect(crates).toEqual(expect.arrayContaining([...linked]));
  // The lock file has these too, for other platforms and for the build.
  expect(crates.filter((one) => /^(windows|wasi|syn|napi-build)\b/.test(one))).toEqual([]);
});

it("names the crates in the TCP module, if the build has that", () => {
  const hasModule = existsSync(join(ROOT, "build/wasm/tcp.wasm"));
  const headings = hasModule ? [...read("build/LICENSES.tcp").matchAll(/(?:^|\n-{80}\n\n)(\S+ \d\S+): /g)] : [];
  expect(listed("cargo")).toEqual(expect.arrayContaining(headings.map(([, heading]) => heading)));
  expect(listed("cargo").some((one) => one.startsWith("smoltcp "))).toBe(hasModule);
});

it("has a licence and a hash for each, and each once", () => {
  for (const part of components) expect(part, part.purl).toMatchObject({ licenses: [{}], hashes: [{}] });
  expect(new Set(components.map(({ purl }) => purl)).size).toBe(components.length);
  expect(components.map(({ purl }) => purl)).toContain("pkg:npm/%40grpc/grpc-js@1.14.7");
});

it("names the addon for arm64 in the list for that architecture, and otherwise the same packages of npm", () => {
  const others = (JSON.parse(billForArm64(read("build/weft.cdx.json"))) as { components: readonly Part[] }).components;
  const { integrity } = JSON.parse(read("package-lock.json")).packages["node_modules/@lmdb/lmdb-linux-arm64"];
  const addon = others.find(({ purl }) => purl.startsWith("pkg:npm/%40lmdb/"));
  const content = Buffer.from(integrity.slice("sha512-".length), "base64").toString("hex");
  expect(addon).toMatchObject({ name: "lmdb-linux-arm64", licenses: [{}], hashes: [{ alg: "SHA-512", content }] });
  const withoutAddon = (list: readonly Part[]): string[] =>
    list.map(({ purl }) => purl).filter((purl) => !/^pkg:(npm\/%40lmdb|cargo)\//.test(purl));
  expect(withoutAddon(others)).toEqual(withoutAddon(components));
  expect(others.map(({ purl }) => purl)).toContainEqual(expect.stringMatching(/^pkg:cargo\/ring@/));
});

it("names Node in the list of Debian's package, which brings it", () => {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
  try {
    mkdirSync(join(folder, "bin"));
    writeFileSync(join(folder, "bin/node"), "");
    writeFileSync(join(folder, "package.json"), '{"version":"24.1.2"}');
    const others = (JSON.parse(billWithNode(read("build/weft.cdx.json"), folder)) as { components: readonly Part[] }).components;
    const [node, ...more] = others.filter((one) => !components.some(({ purl }) => purl === one.purl));
    expect([node, more]).toMatchObject([{ name: "node", version: "24.1.2", cpe: expect.stringContaining(":node.js:24.1.2:") }, []]);
    expect(others.length).toBe(components.length + 1);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
