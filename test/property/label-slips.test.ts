// A slip of one character in a protective label never drops its restriction silently. Labels are written as in Compose's list form, which
// Docker splits at the first "=", so a slip can also move text between the key and the value.
import { expect, it } from "vitest";
import { WeftError } from "../../src/base/errors.ts";
import { KNOWN_LABELS } from "../../src/controller/views/label-warnings.ts";
import { containerLists } from "../../src/docker/containers/lists.ts";
import { RESTRICTIONS } from "../../src/net/access.ts";
import { type Domain, parseDomains, restrictedBy } from "../../src/net/domain.ts";
import type { OwnLists } from "../../src/policy/audit.ts";
import { readEgress } from "../../src/policy/words.ts";
import { meantLabel } from "../../src/records/label-spelling.ts";
import { type Random, random } from "../support/random.ts";

const FIRST_SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: 2 }, (_, at) => FIRST_SEED + at);
const SLIPS_PER_SEED = 3000;
/** Punctuation is more likely than a letter or digit, because it changes the meaning. */
const KEYS = [..."abcdefghijklmnopqrstuvwxyzEW0123456789", ...`,;:./=-_ #?&*'"@[]\\\n\t`.repeat(4)];
const HASH = `$2y$05$${"a".repeat(53)}`;
const NO_RECORDS = { keptLists: () => undefined, keepLists: async () => {}, hasDamaged: () => false };

/** Deletes, inserts, replaces or swaps a character at an offset from `first` on. */
function slip(dice: Random, text: string, first = 0, end = text.length): string {
  const at = first + dice.below(end - first);
  const [before, here, after] = [text.slice(0, at), text[at]!, text.slice(at + 1)];
  const swapped = before + after.slice(0, 1) + here + after.slice(1);
  return dice.pick([before + after, before + dice.pick(KEYS) + here + after, before + dice.pick(KEYS) + after, swapped]);
}

function labelsOf(line: string): Record<string, string> {
  const [, key = "", value = ""] = /^([^=]*)(?:=(.*))?$/s.exec(line)!;
  return { [key]: value };
}

/** Null: Weft refuses it. */
async function unlessRefused<T>(read: () => T | Promise<T>): Promise<T | null> {
  try {
    return await read();
  } catch (error) {
    if (error instanceof WeftError && error.code === "INVALID_ARGUMENT") return null;
    throw error;
  }
}

const listsOf = (line: string): Promise<OwnLists | null> =>
  unlessRefused(() =>
    containerLists(NO_RECORDS, [], {
      id: "1",
      subject: "web",
      driverOptions: [],
      labels: labelsOf(line),
      createdAt: undefined,
    }),
  );

const ENTRIES = {
  egress: ["api.github.com:443", "*.example.com:443", "db:5432", "shop/db", "10.1.0.0/16:53/udp", "[2001:db8::1]:8000-8010"],
  ingress: ["web:5432", "door:80", "shop/web", "192.168.0.0/16:443/tcp", "2001:db8::/32", "a"],
};

it.each(SEEDS)("refuses a container with a slip in an allowlist, or restricts it, with seed %i", async (seed) => {
  const dice = random(seed);
  let refused = 0;
  for (let round = 0; round < SLIPS_PER_SEED; round++) {
    const direction = dice.pick(["egress", "ingress"] as const);
    const entries = dice.chance(0.3) ? ["none"] : Array.from({ length: 1 + dice.below(3) }, () => dice.pick(ENTRIES[direction]));
    const valid = `weft.${direction}=${entries.join(dice.pick([",", ", ", " "]))}`;
    const line = slip(dice, valid, 0, dice.chance(0.5) ? valid.indexOf("=") + 1 : valid.length);
    const lists = await listsOf(line);
    if (lists === null) refused++;
    else expect(lists[direction], JSON.stringify(line)).toBeDefined();
    // A slip may name another server, but never all of them.
    expect(readEgress(lists?.[direction] ?? []).map(({ kind }) => kind)).not.toContain("internet");
    if (round % 100 === 0) expect(await listsOf(valid), valid).toEqual({ [direction]: entries });
  }
  expect(refused).toBeGreaterThan(SLIPS_PER_SEED / 4);
});

const PLACES = ["shop.example.com", "shop.example.com/admin", "shop.example.com/a/index.html", "*.example.com", "nas.lan"];
const ROUTES = ["", ",port=8080", ",https", ",to=192.168.1.5:5000"];
const OPTIONS = [
  ["from=lan", "from=local", "from=192.168.1.0/24", "from=2001:db8::/32,10.0.0.1"],
  [`password=anna:${HASH}`, `password=anna:${HASH},bob:${HASH}`],
  ["auth=http://login:4180", "auth=http://login:4180/", "auth=http://login.sso/api/verify?rd=x"],
];

const kindsAt = (domains: readonly Domain[], place: Domain): string[] =>
  RESTRICTIONS.filter((kind) => restrictedBy(domains, place, kind) !== undefined);

it.each(SEEDS)("closes a site with a slip in its options, or keeps each restriction, with seed %i", async (seed) => {
  const dice = random(seed);
  let accepted = 0;
  for (let round = 0; round < SLIPS_PER_SEED; round++) {
    const chosen = OPTIONS.filter(() => dice.chance(0.5)).map((some) => dice.pick(some));
    const options = chosen.length === 0 ? ["from=lan"] : dice.chance(0.5) ? chosen : chosen.reverse();
    const start = dice.pick(["", "www.example.org "]) + dice.pick(PLACES);
    const valid = `${start}${dice.pick(ROUTES)},${options.join(",")}${dice.pick(["", " blog.example.org"])}`;
    const wanted = parseDomains(valid);
    const place = wanted.find((one) => kindsAt(wanted, one).length > 0)!;
    // A slip in the name or path is another valid place, which nothing can tell from the one that was meant.
    const text = slip(dice, valid, start.length);
    const domains = await unlessRefused(() => parseDomains(text));
    if (domains === null) continue;
    accepted++;
    const restricted = domains.find((one) => kindsAt(domains, one).length > 0) ?? place;
    expect(kindsAt(domains, restricted), JSON.stringify(text)).toEqual(kindsAt(wanted, place));
  }
  expect(accepted).toBeGreaterThan(SLIPS_PER_SEED / 20);
});

it.each(SEEDS)("reports a slip in the key of any other label of Weft's, with seed %i", (seed) => {
  const dice = random(seed);
  for (let round = 0; round < SLIPS_PER_SEED; round++) {
    const key = dice.pick(KNOWN_LABELS);
    const line = slip(dice, `${key}=value`, 0, key.length + 1);
    const [[given, value]] = Object.entries(labelsOf(line)) as [[string, string]];
    if (given !== key) expect(meantLabel(given, value, KNOWN_LABELS), line).not.toBeNull();
  }
});
