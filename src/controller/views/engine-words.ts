// Puts errors into the words of Docker, podman and CNI runtimes.
//
// Errors of drivers, of the controller and of other hosts, which may have other versions, are written for users of `weft network create`.
// Users of another program have typed another command, where the same flag may mean something else: in Docker, `-d macvlan` creates one of
// Docker's own networks. So all errors for such a program pass through `inWordsOf`. Whole commands, in backticks, stay as they are.
import { invalidArgument, type WeftError } from "../../base/errors.ts";
import { nearest } from "../../base/nearest.ts";

/** The options that choose a Weft network, and how to create one. */
export const NETWORK_OPTION = "weft.network";
export const DRIVER_OPTION = "weft.driver";
/** What containers can connect to, and who can connect to them. These options belong to Weft's network. */
export const LIMIT_OPTIONS = ["weft.egress", "weft.ingress"];

/** The first option with limits. If there is one, nothing may leave through Docker's bridge, which Weft doesn't see. */
export const limitIn = (given: Readonly<Record<string, unknown>>): string | undefined =>
  LIMIT_OPTIONS.find((key) => given[key] !== undefined);

export const unknownOption = (key: string, meant: string): WeftError =>
  invalidArgument(`unknown option "${key}"; did you mean "${meant}"?`);

/** Throws for an option that is probably a misspelling of one of these: "weft.netwrk", or "network". */
export function refuseMisspelt(keys: Iterable<string>, own: readonly string[]): void {
  for (const key of keys) {
    const meant = own.includes(key) ? null : nearest(key, own, key.startsWith("weft.") ? 2 : 1);
    if (meant !== null) throw unknownOption(key, meant);
  }
}

export type EngineProgram = "docker" | "podman" | "cni";

type Words = readonly (readonly [flag: RegExp, instead: string])[];

/** `docker network create` and `podman network create` have the other flags as well. */
const BY_OPTIONS: Words = [
  [/(?<![^\s`])-d ([\w-]+)/g, `-o ${DRIVER_OPTION}=$1`],
  [/(?<![^\s`])--host-prefix\b/g, "-o weft.range.ipv4"],
  [/(?<![^\s`])--encapsulate (\w+)/g, "-o weft.encapsulate=$1"],
];

/** Fields of the plugin in a CNI list. */
const BY_FIELDS: Words = [
  [/(?<![^\s`])-d ([\w-]+)/g, '"driver": "$1"'],
  [/(?<![^\s`])--host-prefix\b/g, '"weft.range.ipv4" in "options"'],
  [/(?<![^\s`])--encapsulate (\w+)/g, '"options": { "weft.encapsulate": "$1" }'],
  [/(?<![^\s`])-o ([\w.-]+)=([^\s`,;]*)/g, '"options": { "$1": "$2" }'],
  [/(?<![^\s`])--opt ([\w.-]+)/g, '"options": { "$1": "" }'],
  [/(?<![^\s`])-o /g, "option "],
  [/(?<![^\s`])--subnet ([\da-f.:]+\/\d+)/g, '"subnets": ["$1"]'],
  [/(?<![^\s`])--subnet\b/g, '"subnets"'],
  [/(?<![^\s`])--(ipv6|internal)\b/g, '"$1": true'],
  [/("driver": "[^"]*") (?="options")/g, "$1, "],
];

const WORDS: Readonly<Record<EngineProgram, Words>> = { docker: BY_OPTIONS, podman: BY_OPTIONS, cni: BY_FIELDS };

/** Returns the message with the flags that its reader can use. */
export function inWordsOf(program: EngineProgram, message: string): string {
  const translate = (text: string): string => WORDS[program].reduce((all, [flag, instead]) => all.replaceAll(flag, instead), text);
  return message
    .split(/(`[^`]*`)/)
    .map((part) => (/^`[^-]/.test(part) ? part : translate(part)))
    .join("");
}
