// What the page shows is in the address: #/project/shop, #/name/shop/web, #/refused. So links, the back button and a reload just work.
import type { MapDomain } from "../line.ts";
import { FRONT_DOOR, isAddress, type Party } from "../parties.ts";
import { groupOf } from "../questions.ts";
import type { Call, Summary } from "../summary.ts";

export interface View {
  /** project; name, for a party or a domain; addresses, for those that either calls; or a question. Empty: the whole server. */
  readonly kind: string;
  readonly name: string;
}

export const linkTo = (kind = "", name = ""): string => `#/${kind}${name && `/${encodeURIComponent(name).replaceAll("%2F", "/")}`}`;

export function currentView(): View {
  const [, kind = "", name = ""] = /^#\/(\w+)(?:\/(.*))?$/.exec(location.hash) ?? [];
  // Unlike decodeURIComponent, this accepts a stray %.
  return { kind, name: new URLSearchParams(`name=${name}`).get("name")! };
}

/** The parties that a view is about, and their calls. */
export interface Focus {
  readonly title: string;
  readonly parties: readonly Party[];
  readonly calls: readonly Call[];
}

/** Undefined: the view has all projects. */
export function focusOf(summary: Summary, { kind, name }: View): Focus | undefined {
  if (kind === "addresses") {
    const calls = summary.calls.filter(({ from, to }) => isAddress(to) && [from.name, from.project].includes(name));
    return { title: `Addresses that ${name} calls`, parties: [...new Set(calls.map(({ to }) => to))], calls };
  }
  if (kind !== "project" && kind !== "name") return undefined;
  const named = [...summary.parties.values()].filter((one) => one.name === name || groupOf(one) === name);
  const parties = kind === "name" ? named : (summary.projects.find((one) => one.name === name)?.services ?? []);
  const own = new Set(parties);
  return { title: name, parties, calls: summary.calls.filter(({ from, to }) => own.has(from) || own.has(to)) };
}

/** The domains that lead to these services. */
export function domainsOf({ traffic }: Summary, parties: readonly Party[]): readonly MapDomain[] {
  const names = parties.flatMap(({ name, ends }) => [name, ...ends.flatMap((end) => (end.kind === "service" ? end.name : end.services))]);
  return (traffic.door?.domains ?? []).filter(({ service }) => names.includes(service) || names.includes(FRONT_DOOR));
}

/** What users can search for, and where each word leads. */
export function searchable(summary: Summary): Map<string, string> {
  const words = new Map(summary.projects.map(({ name }) => [name, linkTo("project", name)]));
  const shown = new Set([...summary.projects.flatMap(({ services }) => services), ...summary.calls.flatMap(({ from, to }) => [from, to])]);
  for (const party of shown) {
    const domains = party.name === FRONT_DOOR ? [] : domainsOf(summary, [party]).map(({ text }) => text);
    for (const word of [party.name, ...domains, ...party.ends.flatMap(({ name, address }) => [name, address])])
      if (word !== "" && !words.has(word)) words.set(word, linkTo("name", party.name));
    if (!words.has(groupOf(party))) words.set(groupOf(party), linkTo("name", groupOf(party)));
  }
  for (const { to, row } of summary.calls)
    for (const one of row?.calledAddresses ?? []) if (!words.has(one)) words.set(one, linkTo("name", to.name));
  for (const { from, to, flows } of summary.calls) {
    for (const { connection } of flows) {
      for (const [party, end] of [
        [from, connection.client],
        [to, connection.server],
      ] as const) {
        const address = summary.traffic.ends.get(end)?.address;
        if (address && !words.has(address)) words.set(address, linkTo("name", party.name));
      }
    }
  }
  return words;
}

/** The link of the word that matches best. */
export function find(words: ReadonlyMap<string, string>, text: string): string | undefined {
  const wanted = text.trim().toLowerCase();
  const tests = [
    (word: string) => `/${word}`.endsWith(`/${wanted}`),
    (word: string) => word.startsWith(wanted),
    (word: string) => word.includes(wanted),
  ];
  return tests.flatMap((matches) => [...words].filter(([word]) => matches(word.toLowerCase())))[0]?.[1];
}
