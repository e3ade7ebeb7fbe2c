// Each chain, set and map that Weft declares in nft's language starts with `weft_`, so no keyword of a later nftables can be the same.
// nightly/nftables-versions.test.ts loads the same rulesets with other versions.
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { chain } from "../../../src/nat/table.ts";
import { allRulesets } from "../../support/firewalls/rulesets.ts";

const SOURCES = readdirSync(join(ROOT, "src"), { recursive: true, encoding: "utf8" })
  .filter((path) => path.endsWith(".ts"))
  .map((path) => ({ path, text: readFileSync(join(ROOT, "src", path), "utf8") }));

it("nft finds no other name in any ruleset, except the table that the manual names", () => {
  const names = allRulesets().flatMap((input) => {
    const listing = execFileSync("unshare", ["--net", "sh", "-c", "nft -f - && nft -j list ruleset"], { input, encoding: "utf8" });
    const objects: Record<string, { name?: string }>[] = JSON.parse(listing).nftables;
    return objects.flatMap(Object.entries).flatMap(([kind, { name }]) => (name === undefined ? [] : `${kind} ${name}`));
  });
  expect(new Set(names.filter((name) => !/^\w+ weft_/.test(name)))).toEqual(new Set(["table weft"]));
});

it("these rulesets have every chain, set and map in the source", () => {
  const declaration = /\b(?:chain\(|prefixSet\(|address(?:Set|Map)\(|collection\(\s*"(?:set|map)",)\s*["`]([a-z_]+)/g;
  const declared = SOURCES.flatMap(({ text }) => Array.from(text.matchAll(declaration), ([, name]) => name));
  expect(declared).toEqual(expect.arrayContaining(["tunnel", "metadata", "bridges", "hairpin"]));
  const all = allRulesets().join("\n");
  const missing = declared.filter((name) => !new RegExp(`(chain|set|map) weft_${name}\\d* `).test(all));
  expect(missing, "add what needs them to src/nat/sample-rules.ts").toEqual([]);
});

it("no other file writes rules", () => {
  const writing = SOURCES.filter(({ text }) => /\.runNftables\(|[nN]ft\.apply\(/.test(text)).map(({ path }) => path);
  expect(writing.sort(), "add its ruleset to test/support/firewalls/rulesets.ts").toEqual([
    "daemon/rootless.ts",
    "gvproxy/network.ts",
    "nat/bridge-guard.ts",
    "nat/host-nat.ts",
    "nat/nft-in-image.ts",
    "nat/nft.ts",
    "purge/published-ports.ts", // It only deletes elements.
    "purge/purge.ts",
  ]);
});

it("the names of interfaces and raw headers stay as they are", () => {
  expect(chain("a", ['iifname "br@lan" oifname @b @th,64,8 8 goto c'])).toEqual([
    "chain weft_a {",
    '  iifname "br@lan" oifname @weft_b @th,64,8 8 goto weft_c',
    "}",
  ]);
});
