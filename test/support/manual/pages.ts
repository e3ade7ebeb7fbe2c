// Runs the commands of a page of the documentation as a reader would type them, and compares what the page says they print.
//
//   ```console     `a$` and `b$` are hosts, and `$` is the first one. The lines below a command are its output
//   ```sh          commands of the first host, which print nothing of interest and have to succeed
//
// Commands that can't run are in manual/not-run. After a change, the option -u of vitest writes new output into the pages.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { eventually } from "../daemon.ts";
import { OMISSIONS } from "./not-run/all.ts";

export interface PageHost {
  /** Runs a shell command line. `output` is everything that it printed. */
  type(command: string): Promise<{ readonly code: number; readonly output: string }>;
}

/** By the name in the prompt. */
export type PageHosts = Readonly<Record<string, PageHost>>;

export interface Step {
  readonly host: string;
  readonly command: string;
  /** The output shown below the command, and its position on the page; null: the command must succeed. */
  readonly shown: { readonly output: string; readonly from: number; readonly to: number } | null;
}

export interface Block {
  /** The heading above it, without "#". */
  readonly section: string;
  readonly language: string;
  readonly text: string;
  /** None for a file or a drawing. */
  readonly steps: readonly Step[];
}

const HEADING_OR_BLOCK = /^#+ (?<heading>.*)$|^(?<indent> *)```(?<language>.*)\n(?<text>[\s\S]*?)^ *```$/gm;
const PROMPT = /^(?<host>[a-z]*)\$ (?<command>(?:.*\\\n)*.*)\n(?<output>(?:(?![a-z]*\$ ).*\n)*)/gm;
/** A line, including continuations after a backslash or within quotes. A comment may contain an apostrophe. */
const LINE = /(?:(?<!\S)#.*|\\[\s\S]|'[^']*'|"(?:\\[\s\S]|[^"\\])*"|[^\n'"\\])+/g;

/** Languages of code blocks that aren't commands: files and drawings. */
const WITHOUT_COMMANDS: ReadonlySet<string> = new Set(["", "ini", "js", "json", "mermaid", "python", "toml", "ts", "yaml"]);

/** `at`: the position of the text on the page. */
export const typed = (text: string, at = 0): Step[] =>
  [...text.matchAll(PROMPT)].map((match) => {
    const { host, command, output } = match.groups as { host: string; command: string; output: string };
    const to = at + match.index + match[0].length;
    return { host: host || "a", command, shown: { output, from: to - output.length, to } };
  });

const lines = (text: string): Step[] =>
  [...text.matchAll(LINE)].flatMap(([line]) => {
    const command = line.replaceAll(/('[^']*'|"(?:\\[\s\S]|[^"\\])*")|(?<!\S)#.*/g, "$1").trim();
    return command === "" ? [] : [{ host: "a", command, shown: null }];
  });

/** Returns all code blocks of the page at `path`. */
export function codeOf(path: string): Block[] {
  const blocks: Block[] = [];
  let section = "";
  for (const { index, groups } of readFileSync(join(ROOT, path), "utf8").matchAll(HEADING_OR_BLOCK)) {
    const { heading, indent, language = "", text = "" } = groups!;
    section = heading ?? section;
    if (heading !== undefined) continue;
    const isFile = WITHOUT_COMMANDS.has(language) && !/^ *[a-z]*\$ /m.test(text);
    const steps = isFile ? [] : language === "console" && indent === "" ? typed(text, index + "```console\n".length) : lines(text);
    blocks.push({ section, language, text, steps });
  }
  return blocks;
}

/** Reports whether the block is a file for Docker Compose. */
export const isComposeFile = ({ language, text }: Block): boolean => language === "yaml" && /^services:/m.test(text);

/** Returns the commands on the page at `path`, except for those that can't run. */
export function blocksOf(path: string): Block[] {
  const notRun = new Set(OMISSIONS[path]?.notRun?.flatMap(({ commands }) => commands));
  const missing = new Set(notRun);
  const isRun = ({ command }: Step): boolean => {
    missing.delete(command);
    return !notRun.has(command);
  };
  const blocks = codeOf(path).map((block) => ({ ...block, steps: block.steps.filter(isRun) }));
  expect([...missing], `these commands aren't on ${path}: take them out of manual/not-run`).toEqual([]);
  return blocks.filter(({ steps }) => steps.length > 0);
}

/** Returns the first section of a page in docs/ that has commands or a Compose file, or the section with this heading. */
export function exampleOf(page: string, heading?: string): Block[] {
  const blocks = codeOf(`docs/${page}`);
  const wanted = heading ?? blocks.find((block) => block.steps.length > 0 || isComposeFile(block))?.section;
  return blocks.filter(({ section }) => section === wanted);
}

const ID = /\b[0-9a-f]{12}\b/g;

/** Shortens ids and tokens, as the pages do. */
const asShown = (output: string): string =>
  `${output.trimEnd()}\n`
    .replace(/^\n$/, "")
    .replaceAll(/\b([0-9a-f]{12})[0-9a-f]{52}\b/g, "$1...")
    .replaceAll(/WEFT-1-[\w-]+/g, "WEFT-1-...")
    .replaceAll(/ +$/gm, "");

/** Text that differs in each run: ids, revisions, times, pids, MAC addresses, rates and key counts. */
const VARYING = [
  // The hosts have Debian's version, and the pages show a newer one. A member that has just joined has no data yet.
  /(?<=: etcd )[\d.]+, [\d.]+ MB/g,
  // The time at which a peer was last heard only appears after some datagrams.
  /(?<=\byes), .* ago\b/g,
  ID,
  /\b[0-9a-f]{32}\b/g,
  /(?<=^revision +)\d+/gm,
  /\b\d{4}-\d\d-\d\dT[\d:.]+Z/g,
  /\bprocess \d+/g,
  /(?<=, up )[\dhms ]+$/gm,
  /\b(?:[0-9a-f]{2}:){5}[0-9a-f]{2}\b/g,
  /[\d.]+(?:\/[\d.]+){2,3} ms|\b[\d.]+ ?(?:ms|milliseconds)\b/g,
  /\b(?:\d+|a|an|less than a) (?:second|minute)s?\b/gi,
  /(?<=\bkey +udp +)\d+/g,
  // The history's number of connections, their bytes, and the times of the first and the last.
  /(?<=(?:\d\/(?:tcp|udp)|lookup) +)\d+ +[\d.]+ \w?B +[\d.]+ \w?B +\w+ +\w+/g,
  // A certificate's issuer and expiry.
  /(?<= {2})\S+(?: \S+)*, until \d{4}-\d\d-\d\d/g,
  // The number of open connections, their rates and their age.
  /(?<=\d\/(?:tcp|udp) +)\d+ +[\d.]+ \w*bit +[\d.]+ \w*bit +>?\w+/g,
];
const linesOf = (output: string): string[] =>
  VARYING.reduce((rest, pattern) => rest.replaceAll(pattern, ""), output)
    .replaceAll(/ +/g, " ")
    .split("\n")
    .map((line) => line.trim())
    .sort();

/**
 * Reports whether the page shows the output. A line `...` matches any lines. Some lists are sorted by MAC address, so the order of lines
 * may differ.
 */
function isShown(output: string, shown: string): boolean {
  const [printed, wanted] = [linesOf(output), linesOf(shown)];
  if (wanted.includes("...")) return wanted.every((line) => line === "..." || printed.includes(line));
  return printed.join("\n") === wanted.join("\n");
}

/** A reader waits until a command shows the expected result. These commands don't change anything, so they are repeated until they do. */
const LOOKS = /^weft (?:\w+ ){0,2}(?:ls|ps|status)\b/;
const PATIENCE_MS = 30_000;

async function type(host: PageHost, command: string, shown: Step["shown"]): ReturnType<PageHost["type"]> {
  for (const deadline = Date.now() + PATIENCE_MS; ;) {
    const outcome = await host.type(command);
    if (shown === null || !LOOKS.test(command) || Date.now() > deadline) return outcome;
    if (isShown(asShown(outcome.output), shown.output)) return outcome;
  }
}

/** Runs the commands. Those without output on the page must succeed. Returns the others with their output. */
export async function run(steps: readonly Step[], hosts: PageHosts): Promise<ReadonlyMap<Step, string>> {
  const printed = new Map<Step, string>();
  /** What a reader copies: the last token, and real ids in place of those on the page. */
  let token = "";
  const ids = new Map<string, string>();
  for (const step of steps) {
    const host = hosts[step.host]!;
    const command = step.command.replace("WEFT-1-...", token).replaceAll(ID, (id) => ids.get(id) ?? id);
    const { code, output } = await type(host, command, step.shown);
    if (step.shown === null) expect(code, `\`${step.command}\` prints ${output}`).toBe(0);
    else printed.set(step, asShown(output));
    const now = asShown(output).match(ID) ?? [];
    for (const [at, id] of (step.shown?.output.match(ID) ?? []).entries()) ids.set(id, now[at] ?? id);
    token = /WEFT-1-[\w-]+/.exec(output)?.[0] ?? token;
    // Readers take longer to type the next command than a test.
    const [, server, port] = /(?:run -d --name|exec -d) (\S+) .*http\.server.* (\d+)$/s.exec(step.command) ?? [];
    const listens = `weft exec ${server} -- ss --no-header --listening --tcp 'sport = :${port}'`;
    if (server !== undefined) await eventually(`${server} listens`, async () => /LISTEN/.test((await host.type(listens)).output));
  }
  return printed;
}

/** Expects the page at `path` to show the output of its commands. */
export async function expectShown(path: string, printed: ReadonlyMap<Step, string>): Promise<void> {
  let page = readFileSync(join(ROOT, path), "utf8");
  for (const [{ shown }, output] of [...printed].toSorted(([one], [other]) => other.shown!.from - one.shown!.from)) {
    const { from, to } = shown!;
    if (!isShown(output, shown!.output)) page = page.slice(0, from) + output + page.slice(to);
  }
  await expect(page).toMatchFileSnapshot(join(ROOT, path));
}
