// Reads `weft status` by its fields and codes. A test that looked for a sentence's absence would pass after any rewording.
import type { Code } from "../../src/diagnostics/diagnostic.ts";
import type { WeftHost } from "./weft-host.ts";

/** An entry of `Diagnostics` in `weft status --format json`. */
export interface Listed {
  readonly Code: Code;
  readonly Severity: string;
  readonly Subject: { readonly Kind: string; readonly Name: string };
  readonly Text: string;
}

/** Another firewall on the host drops traffic of Weft's networks or ports. */
export const BLOCKED: readonly Code[] = ["firewall-blocks-network", "firewall-blocks-port"];
/** A member doesn't sleep, wake or serve as it should. */
export const SLEEP_TROUBLE: readonly Code[] = [
  "sleep-prevented",
  "sleep-failed",
  "sleep-port-taken",
  "wake-failed",
  "wake-slow",
  "member-unhealthy",
];

/** Returns the errors and warnings, without the notes. Versions that have no codes have this field too. */
export const warningsOn = async (host: WeftHost): Promise<string[]> => (await host.json("status")).Warnings;

/** Returns the errors, warnings and notes. */
export const diagnosticsOn = async (host: WeftHost): Promise<Listed[]> => (await host.json("status")).Diagnostics;

/** Returns the texts of the diagnostics with these codes. `json`: the output of `weft status --format json`. */
export function diagnosedIn(json: string, ...codes: readonly Code[]): string[] {
  const all: Listed[] = JSON.parse(json).Diagnostics;
  return all.filter((one) => codes.includes(one.Code)).map((one) => one.Text);
}

/** Returns the texts of the host's diagnostics with these codes. */
export async function diagnosed(host: WeftHost, ...codes: readonly Code[]): Promise<string[]> {
  return diagnosedIn(await host.weft("status", "--format", "json"), ...codes);
}
