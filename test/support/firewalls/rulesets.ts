// Every text that Weft gives to libnftables as a table, and a library that rejects some of them.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { versionNumber } from "../../../src/base/versions.ts";
import { rootlessRules } from "../../../src/daemon/rootless.ts";
import { gvproxyRules } from "../../../src/gvproxy/network.ts";
import { sampleRulesets } from "../../../src/nat/sample-rules.ts";

/** As this kernel gets them, and an old one. */
export const allRulesets = (): string[] => [
  ...new Set([...sampleRulesets(), ...sampleRulesets(versionNumber("4.18"))]),
  rootlessRules(false),
  gvproxyRules("192.168.127.254", "10.0.2.2", false),
];

/** What a library of `rejectingLibrary` says about Weft's table. */
export const REJECTION = "Error: unknown datatype inet_service";

/** Puts a copy of a libnftables into the folder, for LD_LIBRARY_PATH. It accepts simple rules, but lacks a word that Weft's table has. */
export function rejectingLibrary(original: string, folder: string): string {
  const copy = join(folder, "libnftables.so.1");
  writeFileSync(copy, readFileSync(original, "latin1").replaceAll("inet_service\0", "inet_renamed\0"), "latin1");
  return copy;
}
