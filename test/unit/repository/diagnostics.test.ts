// Keeps diagnostics values: each code is documented, raised and proved, and no code reads Weft's own sentences.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { CODES, type Code, isUrgent } from "../../../src/diagnostics/diagnostic.ts";
import { anchorOf } from "../../support/manual/documents.ts";
import { code, expectSections, table } from "../../support/manual/made-sections.ts";
import { REMEDIES } from "../../support/manual/remedies.ts";
import { FEATURES, featureOf } from "../../support/manual/warning-groups.ts";

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const filesBelow = (folder: string): string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".ts") && !name.includes("generated/"))
    .map((name) => join(folder, name));

const SOURCES = filesBelow("src").filter((path) => !path.startsWith("src/diagnostics/codes/"));
const ALL = Object.keys(CODES).sort() as Code[];

function rowOf(name: Code): string[] {
  const [severity, subject, meaning] = CODES[name];
  const urgent = isUrgent({ code: name, severity }) ? "yes" : "no";
  return [`<a id="${name}"></a>${code(name)}`, severity, urgent, subject, meaning, REMEDIES[name]];
}

it("docs/diagnostics.md lists all codes by feature; -u writes the tables", () => {
  const ungrouped = ALL.filter((name) => featureOf(name) === undefined);
  expect(ungrouped, "add them to test/support/manual/warning-groups.ts").toEqual([]);
  const contents = FEATURES.map((title) => `- [${title}](#${anchorOf(title)})`).join("\n");
  const sections = FEATURES.map((title) => {
    const rows = ALL.filter((name) => featureOf(name) === title).map(rowOf);
    return `### ${title}\n\n${table(["code", "severity", "urgent", "about", "meaning", "remedy"], rows)}`;
  });
  return expectSections("docs/diagnostics.md", "src/diagnostics/codes", "test/unit/repository/diagnostics.test.ts", {
    codes: [contents, ...sections].join("\n\n"),
  });
});

it("each code is raised somewhere", () => {
  const source = SOURCES.map(read).join("\n");
  expect(ALL.filter((code) => !source.includes(`"${code}"`))).toEqual([]);
});

it("each code has a test that provokes it, applies its remedy and sees it clear", () => {
  const proved = filesBelow("test").flatMap((path) => Array.from(read(path).matchAll(/expectRemedy\(\s*"([\w-]+)"/g), ([, code]) => code));
  expect(ALL.filter((code) => !proved.includes(code))).toEqual([]);
});

const SENTENCE = String.raw`(?:\b(?:message|[wW]arning|problem|remedy|reason|sentence|Error)\b|render\([^()]*\))`;
const READS = new RegExp(
  String.raw`${SENTENCE}[!?)]*\.(?:includes|startsWith|endsWith|match|matchAll|replace|replaceAll|split|search|indexOf)\(` +
    String.raw`|\.(?:test|exec)\([^,;]{0,40}?${SENTENCE}(?:\)|$)` +
    String.raw`|[wW]arnings(?:\(\))?\.(?:some|filter|find)\(\(text\) => text\.`,
);

/** Files that read messages, and whose these are. */
const READERS: Readonly<Record<string, string>> = {
  "src/api/lists.ts": "V8's",
  "src/api/warnings.ts": "only whether one has its subject's name, to put that in front",
  "src/cli/domain.ts": "likewise",
  "src/cli/detached.ts": "the kernel's",
  "src/cli/docker-words.ts": "commander's",
  "src/cli/session.ts": "none: a template's output",
  "src/docker/containers/failed-starts.ts": "Docker's",
  "src/docker/networks/shared-networks.ts": "Docker's",
  "src/doors/process/caddy.ts": "Caddy's",
  "src/doors/certificates/refusals.ts": "the CA's, and the prefix that weft-acme puts before a DNS provider's",
  "src/forward/host/trial.ts": "setpriv's",
  "src/forward/host/waiting.ts": "none: it joins lines",
  "src/history/post.ts": "Node's, for their first line",
  "src/map/summary.ts": "none: the names of drop reasons",
  "src/nat/bridge-guard.ts": "nftables'",
  "src/nat/nft.ts": "nftables'",
  "src/netns/health-probe.ts": "the kernel's and OpenSSL's",
  "src/plugins/tls.ts": "OpenSSL's",
  "src/portable/library/own-client.ts": "protobufjs'",
  "src/ports/native.ts": "Node's",
  "src/remote/errors.ts": "commander's, on an older host",
  "src/store/etcd-server/process.ts": "etcd's",
  "src/store/etcd/failures.ts": "etcd's",
  "src/store/lmdb-failures.ts": "LMDB's",
};

it("no code reads Weft's own sentences", () => {
  expect(
    ["error.message.includes(subnet)", "/is it running/.test(answers.message)", "(error as Error).message.split(x)"].every((line) =>
      READS.test(line),
    ),
  ).toBe(true);
  const reading = SOURCES.filter((path) =>
    read(path)
      .split("\n")
      .some((line) => !/^\s*(\/\/|\/?\*)/.test(line) && READS.test(line)),
  );
  expect(reading.sort(), "use a diagnostic's code, or an error's facts").toEqual(Object.keys(READERS).sort());
});
