// Which changes outdate the results of slow tests, and which tests `npm run slow -- --changed` chooses for them.
// @needs git
import { execFileSync } from "node:child_process";
import { appendFileSync, existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { dirname, extname, join } from "node:path";
import { describe, expect, it } from "vitest";
import { ACME_SOURCE, PATCHES } from "../../../scripts/release/caddy.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { shortName } from "../../runner/areas.ts";
import { touchedBy } from "../../runner/changed.ts";
import { Checkout, usedBy } from "../../runner/checkout.ts";
import { declared, sourcesOf, testFiles } from "../../runner/imports.ts";
import { substanceOf } from "../../runner/substance.ts";
import { temporaryFolder } from "../../support/folders.ts";

const SLOW = testFiles().filter((file) => file.startsWith("test/nightly/"));
const GRAFANA = "test/nightly/grafana.test.ts";
const substance = (path: string, text: string): string => substanceOf(path, Buffer.from(text));

function repository() {
  const root = temporaryFolder();
  const git = (...argv: string[]): unknown => execFileSync("git", ["-c", "user.name=a", "-c", "user.email=a@b", ...argv], { cwd: root });
  const append = (path: string, text = "more;\n"): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    appendFileSync(join(root, path), text);
  };
  git("init", "--quiet", "--initial-branch", "main");
  append(".gitignore", "built\n");
  for (const path of ["src/a.ts", "src/b.ts", "src/c.ts", GRAFANA]) append(path);
  git("add", ".");
  git("commit", "--quiet", "--message", "first");
  return { root, git, append };
}

describe("comments", () => {
  it.each([
    ["src/a.ts", '// ── top\nconst a = "é"; // end\n  /**\n   * more\n   */\nf(/"/); // "\n', 'const a = "é";\nf(/"/);\n'],
    ["wasm/a.ts", "/** it's */\n@inline\nfunction f(): void {} // end\n", "@inline\nfunction f(): void {}\n"],
    ["native/a.rs", "/// doc\nfn f<'a>(x: &'a u8) { g('\"'); } // \"\n", "fn f<'a>(x: &'a u8) { g('\"'); }\n"],
    ["native/a.c", "/*\n * why\n */\n#define A 1 // one\n", "#define A 1\n"],
    ["a.sh", "#!/bin/sh\n# why\n  # more\necho $#\n", "#!/bin/sh\necho $#\n"],
  ])("don't count in %s", (path, text, rest) => {
    expect(substance(path, text)).toBe(rest);
  });

  it.each([
    ["src/a.ts", 'f("http://a", /[/*]/, `\n// text\n`, /a*/);\n'],
    ["src/a.ts", "const // doesn't parse\n"],
    ["native/a.rs", 'f("\\"//", r#"a " // b"#, "/* c */");\n'],
    ["a.go", "//go:build linux\nvar a = `//`\n"],
    ["docs/a.md", "# Heading\n// text\n"],
  ])("aren't found in %s with %j", (path, text) => {
    expect(substance(path, text)).toBe(text);
  });
});

describe("a result", () => {
  it.each([
    ["src/a.ts", "more;\n", true],
    ["src/a.ts", "// more\n", false],
    [GRAFANA, "more;\n", true],
    [GRAFANA, "// more\n", false],
    ["test/support/hosts.ts", "more;\n", true],
    ["test/support/helper.py", "more\n", true],
    ["packaging/caddy/01-new.patch", "+// more\n", true],
    ["test/nightly/other.test.ts", "more;\n", false],
    ["docs/metrics.md", "more\n", true],
    ["docs/dns.md", "more\n", false],
    ["CHANGELOG.md", "more\n", false],
    ["built", "more\n", false],
  ])("after %s gets %j, is outdated: %s", (path, text, isOutdated) => {
    const { root, append } = repository();
    const before = new Checkout(root).codeOf(GRAFANA, {});
    append(path, text);
    expect(new Checkout(root).codeOf(GRAFANA, {}) !== before).toBe(isOutdated);
  });

  it("is outdated by Weft's own variables", () => {
    const checkout = new Checkout(repository().root);
    expect(checkout.codeOf(GRAFANA, { TERM: "xterm" })).toBe(checkout.codeOf(GRAFANA, {}));
    expect(checkout.codeOf(GRAFANA, { WEFT_WORLD: "tidy" })).not.toBe(checkout.codeOf(GRAFANA, {}));
  });

  it("depends on every document whose name is a string in its test", () => {
    const exists = (path: string): boolean => existsSync(join(ROOT, path));
    const undeclared = SLOW.flatMap((file) => {
      // These two only list documents.
      const sources = [...sourcesOf(file)].filter(([path]) => path.startsWith("test/") && !/not-run|debian-package/.test(path));
      const names = sources.flatMap(([, text]) => Array.from(text.matchAll(/"([\w/-]+\.md)"/g), ([, name]) => name!));
      const paths = names.flatMap((name) => [name, `docs/${name}`].find(exists) ?? []);
      return paths.filter((path) => !usedBy(file)(path)).map((path) => `${file}: // @reads ${path}`);
    });
    expect([...new Set(undeclared)]).toEqual([]);
    expect(SLOW.flatMap((file) => declared(file, "reads")).filter((path) => !exists(path))).toEqual([]);
  });
});

describe("--changed", () => {
  it("finds committed, new and removed files, but not changed comments", () => {
    const { root, git, append } = repository();
    git("checkout", "--quiet", "-b", "fix");
    append("src/a.ts");
    git("commit", "--quiet", "--all", "--message", "second");
    append("src/b.ts", "// more\n");
    rmSync(join(root, "src/c.ts"));
    append("src/d.ts");
    const checkout = new Checkout(root);
    expect(checkout.changes().paths).toEqual(["src/a.ts", "src/c.ts", "src/d.ts"]);
    expect(checkout.changes("HEAD").paths).toEqual(["src/c.ts", "src/d.ts"]);
    expect(() => checkout.changes("mian")).toThrow(/can't compare with "mian": .*--base/);
  });

  it.each([
    ["src/dns/resolver.ts", ["dns"]],
    ["src/doors/certificates/issuer.ts", ["domains"]],
    ["src/controller/changes/sleep/wake.ts", ["sleep"]],
    ["wasm/esp/replay.ts", ["datapath", "encryption"]],
    ["src/base/errors.ts", ["host", "versions"]],
    ["packaging/debian/postinst", ["packages"]],
  ])("chooses for %s the areas %j", (path, areas) => {
    expect(touchedBy([path], [])[0]!.areas).toEqual(areas);
  });

  it("chooses the tests of the shipped Caddy for each file of its recipe and of src/doors", () => {
    const filesIn = (folder: string): string[] =>
      readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).flatMap((name) => (extname(name) ? join(folder, name) : []));
    const paths = ["scripts/release/caddy.ts", ...[PATCHES, ACME_SOURCE, "src/doors"].flatMap(filesIn)];
    const tests = ["door-packaged-caddy", "door-transparent", "door-access-log"].map((name) => `test/nightly/${name}.test.ts`);
    expect(SLOW).toEqual(expect.arrayContaining(tests));
    expect(touchedBy(paths, tests).filter((one) => one.tests.length < tests.length)).toEqual([]);
  });

  it.each([
    ["src/faults/faults.ts", ["fault-examples", "faults-cluster", "faults-nat", "faults"]],
    [GRAFANA, ["grafana"]],
    ["test/support/sleep/first-clients.py", ["sleep-protocols"]],
    ["docs/metrics.md", ["first-examples", "grafana", "pages", "site-command", "site-pages", "site"]],
    ["test/unit/dns/resolver.test.ts", []],
  ])("chooses for %s the tests %j", (path, names) => {
    expect(touchedBy([path], SLOW)[0]!.tests.map(shortName)).toEqual(names);
  });
});
