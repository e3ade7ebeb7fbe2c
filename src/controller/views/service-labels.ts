// The labels of containers that stand for options of their service, apart from its domains (domain-labels.ts).
//
// A service that labels made has the label `weft.settings-from-labels`, with the texts that it last took from them. A setting only changes
// when its text does, so what a user has set by hand stays.
import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../../base/errors.ts";
import { type PortSpec, parsePortSpec } from "../../net/port-spec.ts";
import type { PublishedPort, ServiceRecord } from "../../records/records.ts";
import { checkWakeBy, checkWakeTimeout, parseHealth, parseSleep, parseSleepTimeMs, WAKE_TIMEOUT_MS } from "../../records/service-texts.ts";
import type { UpdateServiceRequest } from "../types.ts";

const SLEEP = "weft.sleep";
const WAKE_BY = "weft.wake-by";
const WAKE_TIMEOUT = "weft.wake-timeout";
const HEALTH = "weft.health";
const PUBLISH = "weft.publish";
const TAKEN_LABEL = "weft.settings-from-labels";

const words = (text: string): string[] => text.split(/[\s,]+/).filter(Boolean);
/** The long form of a port has commas of its own. */
const portWords = (text: string): string[] => text.split(/\s+/).flatMap((word) => (word.includes("=") ? word : words(word)));

const READERS = {
  [SLEEP]: (text: string) => parseSleep(SLEEP, text),
  [WAKE_BY]: (text: string) => checkWakeBy(words(text)),
  [WAKE_TIMEOUT]: (text: string) => checkWakeTimeout(parseSleepTimeMs(WAKE_TIMEOUT, text)),
  [HEALTH]: parseHealth,
  [PUBLISH]: (text: string) => portWords(text).map(parsePortSpec),
};

type OptionLabel = keyof typeof READERS;
type Labels = Readonly<Record<string, string>>;
/** Valid values. */
export type OptionTexts = Readonly<Partial<Record<OptionLabel, string>>>;

export const OPTION_LABELS = Object.keys(READERS) as readonly OptionLabel[];

/** Each group is changed by itself, so that a port in use doesn't keep a service awake. */
export const OPTION_GROUPS: readonly (readonly OptionLabel[])[] = [[HEALTH], [SLEEP, WAKE_BY, WAKE_TIMEOUT], [PUBLISH]];

/** An empty label counts as absent, because Compose writes that for a variable that isn't set. */
export function readOptions(labels: Labels): { readonly texts: OptionTexts; readonly mistakes: ReadonlyMap<OptionLabel, string> } {
  const texts: Partial<Record<OptionLabel, string>> = {};
  const mistakes = new Map<OptionLabel, string>();
  for (const label of OPTION_LABELS) {
    const text = labels[label]?.trim();
    if (!text) continue;
    try {
      READERS[label](text);
      texts[label] = text;
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      mistakes.set(label, error.message.replaceAll("--wake-by", WAKE_BY));
    }
  }
  return { texts, mistakes };
}

export const hasTakenOptions = ({ labels }: ServiceRecord): boolean => TAKEN_LABEL in labels;

function takenTexts({ labels }: ServiceRecord): OptionTexts {
  try {
    return readOptions(JSON.parse(labels[TAKEN_LABEL] ?? "{}")).texts;
  } catch {
    return {}; // a user has overwritten the label
  }
}

/** How the service follows a container's labels of this group. An invalid value changes nothing. Null: it has followed them already. */
export function optionChange(service: ServiceRecord, labels: Labels, group: readonly OptionLabel[]): UpdateServiceRequest | null {
  const [before, { texts, mistakes }] = [takenTexts(service), readOptions(labels)];
  const after: Partial<Record<OptionLabel, string | undefined>> = { ...before };
  for (const label of group) if (!mistakes.has(label)) after[label] = texts[label];
  if (group.every((label) => after[label] === before[label])) return null;
  const labelAdd = { [TAKEN_LABEL]: JSON.stringify(after) };
  /** Undefined: the labels have never set it. */
  const value = <T>(label: OptionLabel, read: (text: string) => T, removed: T): T | undefined =>
    after[label] !== undefined ? read(after[label]) : before[label] === undefined ? undefined : removed;
  if (group.includes(HEALTH)) return { labelAdd, health: value(HEALTH, parseHealth, null) ?? null };
  if (group.includes(PUBLISH)) {
    const [old, now] = [READERS[PUBLISH](before[PUBLISH] ?? ""), READERS[PUBLISH](after[PUBLISH] ?? "")];
    const publishRemove = old.filter((spec) => isPublished(service, spec) && !now.some((one) => isDeepStrictEqual(one, spec)));
    const kept = service.ports.filter((port) => !publishRemove.some((spec) => isPublished({ ports: [port] }, spec)));
    return { labelAdd, publishRemove, publishAdd: now.filter((spec) => !isPublished({ ports: kept }, spec)) };
  }
  const sleep = value(SLEEP, READERS[SLEEP], null);
  if (sleep === null || (sleep === undefined && service.sleep === undefined)) return { labelAdd, sleep: null };
  const [wakeBy, wakeTimeoutMs] = [value(WAKE_BY, words, ["none"]), value(WAKE_TIMEOUT, READERS[WAKE_TIMEOUT], WAKE_TIMEOUT_MS)];
  return { labelAdd, sleep: { ...sleep, ...(wakeBy && { wakeBy }), ...(wakeTimeoutMs && { wakeTimeoutMs }) } };
}

const isPublished = ({ ports }: { readonly ports: readonly PublishedPort[] }, spec: PortSpec): boolean =>
  ports.some(
    ({ protocol, hostAddress, hostPort, port }) =>
      protocol === spec.protocol &&
      port === spec.ports.first &&
      (spec.hostAddress === null || hostAddress === spec.hostAddress) &&
      (spec.hostPorts === null || (spec.hostPorts.first <= hostPort && hostPort <= spec.hostPorts.last)),
  );

/** The labels that the service doesn't obey. */
export function unmetOptions(service: ServiceRecord, texts: OptionTexts): OptionTexts {
  const { sleep, health } = service;
  const isMet: Record<OptionLabel, (text: string) => boolean> = {
    [SLEEP]: (text) => isDeepStrictEqual(READERS[SLEEP](text), { afterMs: sleep?.afterMs, way: sleep?.way }),
    [WAKE_BY]: (text) => isDeepStrictEqual(READERS[WAKE_BY](text), sleep?.wakeBy),
    [WAKE_TIMEOUT]: (text) => READERS[WAKE_TIMEOUT](text) === sleep?.wakeTimeoutMs,
    [HEALTH]: (text) => {
      const { protocol, port, path } = parseHealth(text);
      return protocol === health?.protocol && port === health.port && (path || "/") === (health.path || "/");
    },
    [PUBLISH]: (text) => READERS[PUBLISH](text).every((spec) => isPublished(service, spec)),
  };
  return Object.fromEntries(Object.entries(texts).filter(([label, text]) => !isMet[label as OptionLabel](text)));
}

/** The labels that only count with `weft.sleep`, if that is missing. */
export const optionsWithoutSleep = (texts: OptionTexts, service: ServiceRecord | undefined): string[] =>
  texts[SLEEP] === undefined && service?.sleep === undefined ? [WAKE_BY, WAKE_TIMEOUT].filter((label) => label in texts) : [];

/** One word for a shell. */
export const shellWord = (text: string): string => (/^[\w.,:/=-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** The same as options of `weft service create` or `update`. */
export const optionFlags = (texts: OptionTexts, command: "create" | "update"): string[] =>
  Object.entries(texts).flatMap(([label, text]) => {
    if (label === PUBLISH) return portWords(text).map((word) => `--publish${command === "update" ? "-add" : ""} ${shellWord(word)}`);
    return `--${label.slice("weft.".length)} ${shellWord(label === WAKE_BY ? words(text).join(",") : text)}`;
  });
