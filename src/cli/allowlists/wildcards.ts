// Finds the domains whose subdomains may keep changing, as at video CDNs. `suggest` only offers their wildcards in a note: names can't tell
// whether other customers of a provider have subdomains there too, such as buckets. The Public Suffix List lacks most such domains.
import { getDomain } from "tldts";

/** So many numbered names directly below a domain make a pattern, and so do more names of any form. */
const [NUMBERED_MIN, NAMES_MIN] = [3, 10];

/** The nearest first, up to the registered domain. Anyone can have a name below a public suffix such as co.uk or s3.amazonaws.com. */
function domainsAbove(name: string): string[] {
  const parent = name.slice(name.indexOf(".") + 1);
  return [null, name].includes(getDomain(name, { allowPrivateDomains: true })) ? [] : [parent, ...domainsAbove(parent)];
}

/** Returns "*.example.com" for each of the names that a wildcard could replace. */
export function wildcardsFor(names: Iterable<string>): Map<string, string> {
  const all = [...new Set(names)].flatMap((name) => domainsAbove(name).map((domain, depth) => ({ name, domain, depth })));
  const found = new Map<string, string>();
  for (const [domain, below] of [...Map.groupBy(all, (one) => one.domain)].sort(([a], [b]) => b.length - a.length)) {
    const left = below.filter(({ name }) => !found.has(name));
    const numbered = left.filter(({ name, depth }) => depth === 0 && /^[^.]*\d/.test(name));
    if (numbered.length >= NUMBERED_MIN || left.length >= NAMES_MIN) for (const { name } of below) found.set(name, `*.${domain}`);
  }
  return found;
}
