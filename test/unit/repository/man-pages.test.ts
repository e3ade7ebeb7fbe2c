// The man pages that scripts/build-docs.ts makes: that they have everything, and that they are proper roff.
// groff reads them too.
// @needs groff-base

import { spawnSync } from "node:child_process";
import type { Command } from "commander";
import { beforeAll, expect, it } from "vitest";
import { manPages } from "../../../scripts/build-docs.ts";
import { shortcutsText } from "../../../src/cli/arguments.ts";
import { examplesOf } from "../../../src/cli/command.ts";
import { type CliRun, programFor } from "../../../src/cli/index.ts";
import { SETTINGS } from "../../../src/config/schema.ts";
import { wording } from "../../support/wording.ts";

const definitions = (line: readonly string[]): Promise<Command> => programFor(line, {} as CliRun);
let pages: Readonly<Record<string, string>>;

beforeAll(async () => {
  const head = { version: "1.2.3", date: "2026-01-02" };
  pages = await manPages({ ...head, programFor: definitions, examplesOf, shortForms: shortcutsText(), settings: SETTINGS });
});

/** Returns a page as a reader sees it, as one line. */
const readable = (name: string): string =>
  pages[name]!.replace(/^\.\w+ ?/gm, "")
    .replace(/\\f[BIP]|\\&/g, "")
    .replace(/\\\((aq|ga|ha|ti)/g, (_, sign: string) => ({ aq: "'", ga: "`", ha: "^", ti: "~" })[sign]!)
    .replace(/\\e/g, "\\")
    .replace(/\\-/g, "-")
    .replace(/\s+/g, " ");

it("has a page for each command, which weft(1) names", async () => {
  const names = (await definitions([])).commands.map((one) => one.name());
  expect(Object.keys(pages).sort()).toEqual(["weft.1", ...names.map((name) => `weft-${name}.1`)].sort());
  for (const name of names) expect(readable("weft.1")).toContain(`weft-${name}(1)`);
});

it("has what --help has", async () => {
  const all = (command: Command): Command[] => [command, ...command.commands.flatMap(all)];
  for (const name of (await definitions([])).commands.map((one) => one.name())) {
    const command = (await definitions([name])).commands.find((one) => one.name() === name)!;
    const text = readable(`weft-${name}.1`);
    const common = readable("weft.1");
    for (const one of all(command)) {
      const options = one.createHelp().visibleOptions(one);
      const said = [one.description(), ...options.flatMap(({ flags, description }) => [flags, description])];
      const missing = said.map((part) => part.replaceAll("`", "")).filter((part) => !text.includes(part) && !common.includes(part));
      expect({ name, missing }).toEqual({ name, missing: [] });
      for (const example of examplesOf(one)) expect(text).toContain(example.replace(/\s+/g, " ").trim());
    }
  }
  const daemon = readable("weft-daemon.1");
  expect(SETTINGS.filter(({ path, doc }) => !daemon.includes(`${path} (`) || !daemon.includes(doc.replaceAll("`", "")))).toEqual([]);
});

it("groups options as --help does", () => {
  expect(pages["weft-run.1"]).toContain(".SH OPTIONS\n.SS Common options\n");
  expect(readable("weft-run.1")).toContain("Names and DNS --network-alias <name>");
  expect(readable("weft-service.1")).toContain("Common options: --publish-add <spec>");
  expect(readable("weft-service.1")).not.toContain(wording("src/cli/option-groups.ts", "Global options"));
});

it("is proper roff", () => {
  for (const [name, text] of Object.entries(pages)) {
    const lines = text.split("\n");
    expect(lines[0]).toBe(`.TH ${name.slice(0, -2).toUpperCase().replaceAll("-", "\\-")} 1 "2026-01-02" "Weft 1.2.3" "Weft"`);
    const macros = lines.filter((line) => /^[.']/.test(line));
    expect(macros.filter((line) => !/^\.(TH|SH|SS|TP|PP|RS|RE|nf|fi|br|nh|ad)( |$)/.test(line))).toEqual([]);
    const count = (macro: string): number => macros.filter((line) => line.startsWith(`.${macro}`)).length;
    expect([count("nf"), count("RS")]).toEqual([count("fi"), count("RE")]);
    expect(text.match(/\\(?![-e&]|f[BIP]|\((aq|ga|ha|ti)).{0,9}/g)).toBe(null);
    expect(text).not.toMatch(/\n\n./);
  }
});

it("is read by groff without a warning", () => {
  for (const [name, input] of Object.entries(pages)) {
    const { error, stdout, stderr } = spawnSync("groff", ["-man", "-Tutf8", "-ww", "-z"], { input, encoding: "utf8" });
    expect(error, "groff is in Debian's package groff-base").toBeUndefined();
    expect({ name, said: `${stdout}${stderr}` }).toEqual({ name, said: "" });
  }
});
