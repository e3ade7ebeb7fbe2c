// The order in which users read warnings. They follow the first advice, so a cause comes before what it breaks.
import type { Code } from "./diagnostic.ts";

/** These make other hosts seem down, and their data seem lost. */
const CAUSES: readonly string[] = ["cluster-port-closed", "firewall-blocks-cluster", "no-encrypted-path"] satisfies Code[];

/** Keeps the order of all others. */
export const causesFirst = <One extends { readonly code: string }>(all: readonly One[]): One[] => [
  ...all.filter(({ code }) => CAUSES.includes(code)),
  ...all.filter(({ code }) => !CAUSES.includes(code)),
];
