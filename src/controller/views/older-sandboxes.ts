// Warns of containers and sandboxes that keep the wider rules for names from before version 0.8.0 (plan/older-sandboxes.ts). Each warning
// says what to change before they are recreated, because they then get today's rules.
import { someOf } from "../../base/text.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { allowsAllLookups, entryText, opensPrivate } from "../../policy/words.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { writtenLists } from "../plan/allowlists.ts";
import { hasOlderRules } from "../plan/older-sandboxes.ts";
import type { ViewContext } from "../state/context.ts";
import { meaningOf } from "./listed-names.ts";
import { privateAdvice, privateLookups } from "./private-addresses.ts";

interface Finding {
  readonly what: string;
  /** What its traffic needs under today's rules. Absent: nothing. */
  readonly first?: string;
}

function ofWildcards(context: ViewContext, sandbox: SandboxRecord): Finding[] {
  const entries = writtenLists(context, sandbox).flat();
  const wildcards = new Set(entries.filter((one) => one.kind === "name" && !opensPrivate(one)).map(entryText));
  const lookups = wildcards.size === 0 ? [] : privateLookups(context, sandbox);
  return Array.from(wildcards, (text) => {
    const used = lookups.filter(({ wildcard }) => entryText(wildcard) === text);
    if (used[0] === undefined) return { what: `${text} still opens private addresses` };
    return { what: `${text} still opens private addresses, as for ${someOf(used.map(({ name }) => name))}`, first: privateAdvice(used[0]) };
  });
}

function ofLookups(context: ViewContext, sandbox: SandboxRecord): Finding[] {
  const narrow = writtenLists(context, sandbox).filter((allowed) => !allowed.some(allowsAllLookups));
  const entry = narrow.flat().find(({ kind }) => kind === "internet");
  if (entry === undefined) return [];
  return [{ what: `${entryText(entry)} still allows every DNS lookup`, first: "list the names that it needs, such as its VPN server's" }];
}

function ofNames(context: ViewContext, sandbox: SandboxRecord): Finding[] {
  const outside = new Set(context.openNames.of(sandbox.id).flatMap(({ name, isLocal }) => (isLocal ? [] : name)));
  const taken = [...outside].filter((name) => meaningOf(context, sandbox, name, false) === "container");
  return [
    ...taken.map((name) => ({
      what: `${name} still resolves outside, although it is a container's name`,
      first: `if you mean the server outside, list ${name.includes(".") ? `"${name}." with a dot at its end` : "its full name"}`,
    })),
    ...(context.names.foreignNames?.(sandbox.id) ?? []).map((name) => ({
      what: `${name} still leads to another project's container`,
      first: "if you mean that container, use its name",
    })),
  ];
}

/** One for each rule that makes a difference to the sandbox. */
export function olderRuleWarnings(context: ViewContext, sandbox: SandboxRecord): Diagnostic[] {
  if (!hasOlderRules(context, sandbox)) return [];
  const subject = `${sandbox.engine === undefined ? "sandbox" : "container"} ${sandbox.name}`;
  const warn = diagnostic("rules-outdated", sandbox.name);
  return [ofWildcards, ofLookups, ofNames]
    .flatMap((find) => find(context, sandbox))
    .map(
      ({ what, first }) =>
        warn`${subject} was created before the upgrade, so ${what}: ${remedy`${first ? `${first}. Then recreate it` : "recreate it"}`}`,
    );
}
