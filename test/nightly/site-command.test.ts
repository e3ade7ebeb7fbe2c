// scripts/site.ts as a maintainer runs it, on a small manual: its options, its errors, and what it does to the output folder.
// @reads README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs/ bench/README.md test/support/oracle/differences.md
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parseOptions } from "../../scripts/site/options.ts";
import { writeOutput } from "../../scripts/site/output.ts";
import { ROOT } from "../../src/base/paths.ts";
import { runSite, smallCheckout, writeFiles } from "../support/manual/manual-site.ts";

const FILES = {
  "README.md": '# Weft\n\n<img src="docs/map.png" alt="A map">\n\n[Install](docs/install.md#steps), [the manual](docs/)\n',
  "CONTRIBUTING.md": "# Contributing\n",
  "docs/README.md": "# The manual\n\n## Start\n\n- [Installation](install.md)\n",
  "docs/map.png": "an image",
  "docs/install.md": `# Installation

<!-- install command -->
Build the packages.
<!-- end of install command -->

Use {{.Name}}, {% raw %}, <name>, <source> or \`<id> {{.ID}}\` at shop.example.com.

<host> begins this line. See [a script](../examples/run.sh), [its folder](../examples) and [home](../README.md).

## Steps
## Steps
## \`weft.egress\`: what's [allowed](#steps)?
## [0.4.0] - 2026-12-30
`,
  "examples/run.sh": "echo '<b>' ```\n",
};

const scratch = mkdtempSync(join(tmpdir(), "weft-t-site-"));
afterAll(() => rmSync(scratch, { recursive: true }));
const newFolder = (): string => mkdtempSync(join(scratch, "folder-"));
const read = (...path: string[]): string => readFileSync(join(...path), "utf8");

async function checkout(changes: Record<string, string> = {}): Promise<string> {
  const root = newFolder();
  await smallCheckout(root, { ...FILES, ...changes });
  return root;
}

describe("without addresses", () => {
  let out: string;
  let url: string | undefined;
  beforeAll(async () => {
    const root = await checkout();
    out = join(root, "build/site");
    const server = spawn(process.execPath, ["scripts/site.ts", "--serve", "--port", "0"], {
      cwd: root,
      stdio: ["ignore", "pipe", "inherit"],
    });
    const ended = once(server, "close");
    for await (const line of createInterface(server.stdout)) {
      url = /http:\S+/.exec(line)?.[0];
      if (url !== undefined) break;
    }
    return async () => {
      server.kill();
      await ended;
    };
  });

  it("serves build/site on loopback, and nothing above it", async () => {
    expect(url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/$/);
    expect(await (await fetch(url!)).text()).toBe(read(out, "index.html"));
    expect((await fetch(`${url}..%2f..%2fREADME.md`)).status).toBe(404);
  });

  it("shows templates and placeholders literally", () => {
    const page = read(out, "docs/install.html").replaceAll("&#60;", "&lt;").replaceAll("&#62;", "&gt;");
    expect(page).toContain(
      "<p>Use {{.Name}}, {% raw %}, &lt;name&gt;, &lt;source&gt; or <code>&lt;id&gt; {{.ID}}</code> at shop.example.com.</p>",
    );
    expect(page).toContain("<p>&lt;host&gt; begins this line.");
  });

  it("has GitHub's anchors", () => {
    const anchors = [...read(out, "docs/install.html").matchAll(/<h2 id="(.*?)"/g)].map(([, id]) => id);
    expect(anchors).toEqual(["steps", "steps-1", "weftegress-whats-allowed", "040---2026-12-30"]);
  });

  it("shows linked files and folders itself", () => {
    expect(read(out, "index.html")).toContain('<a href="docs/install.html#steps">Install</a>, <a href="docs/index.html">the manual</a>');
    expect(read(out, "docs/map.png")).toBe("an image");
    expect(read(out, "docs/install.html")).toContain('<a href="../examples/run.sh.html">a script</a>');
    expect(read(out, "examples/index.html")).toContain('<a href="run.sh.html">');
    expect(read(out, "examples/run.sh.html")).toMatch(/&lt;b&gt;.*```/);
  });

  it("names no address, and no install command", () => {
    expect(read(out, "docs/install.html")).not.toMatch(/https?:|install\.sh|install command/);
    expect(read(out, "docs/install.html")).toContain("<p>Build the packages.</p>");
  });
});

it("uses --url and --repository, and writes the same bytes from any checkout", async () => {
  const [out, again] = [newFolder(), newFolder()];
  for (const folder of [out, again]) {
    const addresses = ["--url", "https://owner.example/weft/", "--repository", "https://git.example/owner/weft.git"];
    expect(runSite(await checkout(), "--out", folder, ...addresses)).toMatchObject({ status: 0, stderr: "" });
  }
  const page = read(out, "docs/install.html");
  expect(/<pre.*?<\/pre>/s.exec(page)?.[0].replaceAll(/<.*?>/g, "")).toBe("curl -fsSL https://owner.example/weft/install.sh | sudo sh\n");
  expect(page).not.toContain("Build the packages.");
  expect(page).toContain('<link rel="canonical" href="https://owner.example/weft/docs/install.html">');
  expect(page).toContain('<a href="https://git.example/owner/weft/blob/HEAD/examples/run.sh">a script</a>');
  expect(page).toContain('<a href="https://git.example/owner/weft/tree/HEAD/examples">its folder</a>');
  expect(existsSync(join(out, "examples"))).toBe(false);
  expect(read(again, "site-files.json")).toBe(read(out, "site-files.json"));
});

it.each([
  ["# Installation\n\n[Gone](gone.md)\n", "docs/install.md links to gone.md, which isn't in the repository"],
  ["# Installation\n\n![A badge](https://badges.example/a.svg)\n", "the site loads nothing from other servers"],
  ["# Installation\n", "docs/install.md has no place for --url's command"],
])("refuses the page %j, and writes nothing", async (text, message) => {
  const marker = message.includes("--url") ? "" : "\n<!-- install command -->\n<!-- end of install command -->\n";
  const root = await checkout({ "docs/install.md": text + marker });
  expect(runSite(root, "--url", "https://owner.example")).toMatchObject({ status: 1, stderr: expect.stringContaining(message) });
  expect(existsSync(join(root, "build/site"))).toBe(false);
});

describe("the options", () => {
  it("are listed by --help", () => {
    expect(runSite(ROOT, "--help")).toMatchObject({ status: 0, stdout: expect.stringMatching(/^Usage: .*--out.*--url.*--serve/s) });
  });

  it.each([
    [["--url", "owner.example/weft"], '--url "owner.example/weft" isn\'t a plain address'],
    [["--url", "https://owner.example/a b"], "isn't a plain address"],
    [["--url", "https://owner.example/?a&b"], "isn't a plain address"],
    [["--url", ""], "isn't a plain address"],
    [["--repository", "git@git.example:owner/weft.git"], "--repository"],
    [["--out", ""], "--out is empty"],
    [["--out"], "argument missing"],
    [["--port", "80"], "no effect without --serve"],
    [["--serve", "--port", "70000"], "isn't a port"],
    [["public"], "--help"],
  ])("%j are refused", (args, message) => {
    expect(() => parseOptions(args)).toThrow(message);
  });
});

describe("the output folder", () => {
  function folderWith(files: Record<string, string>): string {
    const folder = newFolder();
    writeFiles(folder, files);
    return folder;
  }
  const contentsOf = (folder: string): Record<string, string> =>
    Object.fromEntries(
      readdirSync(folder, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile() && entry.name !== "site-files.json")
        .map(({ parentPath, name }) => [join(parentPath, name).slice(folder.length + 1), read(parentPath, name)]),
    );

  it("loses the site's old files, and keeps all others", () => {
    const out = folderWith({ "install.sh": "script" });
    writeOutput(folderWith({ "index.html": "1", "docs/old.html": "1", "docs/edited.html": "1" }), out);
    const others = { "apt/InRelease": "signed", "docs/notes.txt": "notes", "docs/edited.html": "mine now" };
    writeFiles(out, others);
    writeOutput(folderWith({ "index.html": "2" }), out);
    expect(contentsOf(out)).toEqual({ "index.html": "2", "install.sh": "script", ...others });
  });

  it.each(["index.html", "docs", "docs/dns.html/notes.txt", "site-files.json"])("stays as it is, if its own %s is in the way", (name) => {
    const out = folderWith({ [name]: "{}" });
    const before = readdirSync(out, { recursive: true });
    expect(() => writeOutput(folderWith({ "a.html": "1", "docs/dns.html": "1", "index.html": "1" }), out)).toThrow("is in the way");
    expect(readdirSync(out, { recursive: true })).toEqual(before);
    expect(read(out, name)).toBe("{}");
  });

  it("keeps a page that somebody has changed or replaced with a link", () => {
    const [built, out] = [folderWith({ "index.html": "1" }), newFolder()];
    writeOutput(built, out);
    writeFiles(out, { "index.html": "mine now" });
    expect(() => writeOutput(built, out)).toThrow(`${out}/index.html is in the way`);
    rmSync(join(out, "index.html"));
    symlinkSync("elsewhere.html", join(out, "index.html"));
    expect(() => writeOutput(built, out)).toThrow(`${out}/index.html is in the way`);
  });
});

it("pins each package of the generator by its hash, and names no registry", () => {
  const { packages } = JSON.parse(read(ROOT, "scripts/site/package-lock.json")) as { packages: Record<string, object> };
  expect(Object.entries(packages).filter(([name, entry]) => name !== "" && ("resolved" in entry || !("integrity" in entry)))).toEqual([]);
});
