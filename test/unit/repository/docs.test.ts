// Documents that list what the code lists must list all of it, and what they name must exist.
// test/unit/datapath/docs.test.ts checks docs/engine.md.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { anchorsOf, MANUAL_PAGES } from "../../support/manual/documents.ts";
import { OMISSIONS } from "../../support/manual/not-run/all.ts";
import { blocksOf } from "../../support/manual/pages.ts";

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

describe("ARCHITECTURE.md", () => {
  it.each(["src", "wasm", "native/src"])("says what each folder of %s is for", (parent) => {
    const [, section = ""] = read("ARCHITECTURE.md").split(`\n### ${parent}\n`);
    const [, rows = ""] = (section.split("\n#")[0] ?? "").split("|---|---|");
    const named = [...rows.matchAll(/^\| ([^|]+) \|/gm)].flatMap(([, cell = ""]) => cell.split(", "));
    const folders = readdirSync(join(ROOT, parent), { withFileTypes: true }).filter((entry) => entry.isDirectory());
    expect(folders.map(({ name }) => name).filter((name) => !named.includes(name))).toEqual([]);
    expect(named.filter((name) => !existsSync(join(ROOT, parent, name)))).toEqual([]);
  });

  it.each(["ARCHITECTURE.md", "CONTRIBUTING.md"])("names files that are there, as does %s", (document) => {
    const named = [...read(document).matchAll(/(?<![\w./-])(?:src|wasm|native|test|docs|bench)\/[\w./-]*\w/g)].map(([path]) => path);
    const there = (path: string): boolean => ["", ".ts", ".rs"].some((ending) => existsSync(join(ROOT, path + ending)));
    expect(named.filter((path) => !there(path))).toEqual([]);
  });
});

describe("docs/peers.md", () => {
  it("gives each host of an overlay that is in no cluster addresses and a VNI that fit the other's", () => {
    const commands = [...read("docs/peers.md").matchAll(/weft network create -d overlay(?:[^\n]*\\\n)*[^\n]*/g)].map(
      ([command]) => command,
    );
    expect(commands.length).toBeGreaterThan(1);
    expect(commands.filter((command) => !/--ip-range .*vxlanid_list=/s.test(command))).toEqual([]);
  });
});

describe("commands in documents", () => {
  it.each(Object.keys(OMISSIONS))("that no test runs are on %s", (page) => {
    expect(() => blocksOf(page)).not.toThrow();
  });
});

/** The links of a document that lead to files or headings here. `path`: from the top folder. */
const linksOf = (document: string): { link: string; path: string; heading: string | undefined }[] =>
  [...read(document).matchAll(/\]\(((?!https?:)([^)#]*)(?:#([^)]+))?)\)/g)].map(([, link = "", path, heading]) => ({
    link,
    path: path ? join(dirname(document), path) : document,
    heading,
  }));

const documents = ["", "docs", "bench"].flatMap((folder) =>
  readdirSync(join(ROOT, folder))
    .filter((name) => name.endsWith(".md"))
    .map((name) => join(folder, name)),
);

describe("docs/README.md", () => {
  it("links to each page of docs/ once", () => {
    const linked = linksOf("docs/README.md").flatMap(({ path }) => (path.startsWith("docs/") ? [path] : []));
    expect(linked.sort()).toEqual(MANUAL_PAGES.flatMap((name) => (name === "README.md" ? [] : [`docs/${name}`])).sort());
  });
});

// People read these pages in a terminal and side by side in reviews.
describe("prose in documents", () => {
  /** Code, tables, headings and HTML stay as they are. */
  const proseOf = (document: string): string[] =>
    read(document)
      .replaceAll(/^ *```[\s\S]*?^ *```$|<!--[\s\S]*?-->/gm, "")
      .split("\n")
      .filter((line) => !/^\s*[|#<]/.test(line));

  it.each(documents)("of %s is at most 100 columns wide", (document) => {
    // A single long word, such as a link, can't be broken.
    expect(proseOf(document).filter((line) => line.length > 100 && /\S\s+\S/.test(line.replace(/^\s*([-*>]|\d+\.)\s/, "")))).toEqual([]);
  });
});

describe("tables in documents", () => {
  /** What a reader sees of each cell: links without their targets. */
  const cellsOf = (document: string): string[] =>
    [...read(document).matchAll(/^```[\s\S]*?^```|^\|(.*)\|$/gm)].flatMap(([, row = ""]) =>
      row
        .replaceAll(/\]\([^)]*\)/g, "")
        .split(/(?<!\\)\|/)
        .map((cell) => cell.trim()),
    );

  it.each(documents)("of %s have no paragraphs", (document) => {
    expect(cellsOf(document).filter((cell) => cell.length > 160)).toEqual([]);
  });
});

describe("links in documents", () => {
  it.each(documents)("of %s lead to files and to headings in them", (document) => {
    const leads = ({ path, heading }: { path: string; heading: string | undefined }): boolean =>
      existsSync(join(ROOT, path)) && (heading === undefined || anchorsOf(path).includes(heading));
    expect(linksOf(document).flatMap((one) => (leads(one) ? [] : [one.link]))).toEqual([]);
  });
});

describe("documents in packages", () => {
  /** Reports whether `files` in package.json has the path, from which all packages are made. npm adds README.md by itself. */
  const isPacked = (path: string): boolean =>
    [...(JSON.parse(read("package.json")).files as string[]), "README.md"].some((pattern) =>
      new RegExp(`^${pattern.replaceAll(".", "\\.").replaceAll("*", "[^/]*")}(/|$)`).test(path),
    );

  it("are all that the code names, and what they link to", () => {
    const sources = ["bin", "native/src", "packaging", "proto", "src"].flatMap((folder) =>
      readdirSync(join(ROOT, folder), { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => readFileSync(join(entry.parentPath, entry.name), "utf8")),
    );
    const named = sources.flatMap((text) =>
      [...text.matchAll(/(?:\bdocs\/|documentPath\(")([\w-]+\.md)/g)].map(([, name]) => `docs/${name}`),
    );
    expect(named).toContain("docs/networks.md");
    const pages = readdirSync(join(ROOT, "docs")).filter((name) => name.endsWith(".md"));
    const linked = pages.flatMap((name) => linksOf(`docs/${name}`).map(({ path }) => path));
    expect([...named, ...linked].filter((path) => !isPacked(path) || !existsSync(join(ROOT, path)))).toEqual([]);
  });
});
