// How a service follows the labels for its options (src/projects/labels.ts).
//
// A service that labels made has the label `weft.settings-from-labels`, with the texts that it last took from them. A setting only changes
// when its text does, so what a user has set by hand stays.
import { isDeepStrictEqual } from "node:util";
import { shellWord } from "../../base/shell-word.ts";
import type { PortSpec } from "../../net/port-spec.ts";
import {
  AFFINITY,
  HEALTH,
  type Labels,
  type OptionLabel,
  type OptionTexts,
  PUBLISH,
  portWords,
  READERS,
  readOptions,
  SLEEP,
  WAKE_BY,
  WAKE_TIMEOUT,
  words,
} from "../../projects/labels.ts";
import type { PublishedPort, ServiceRecord } from "../../records/records.ts";
import { parseHealth, WAKE_TIMEOUT_MS } from "../../records/service-texts.ts";
import type { UpdateServiceRequest } from "../types.ts";

const TAKEN_LABEL = "weft.settings-from-labels";

/** Each group is changed by itself, so that a port in use doesn't keep a service awake. */
export const OPTION_GROUPS: readonly (readonly OptionLabel[])[] = [[HEALTH], [SLEEP, WAKE_BY, WAKE_TIMEOUT], [PUBLISH], [AFFINITY]];

/** The texts that the service has last taken from labels. */
export function takenTexts({ labels }: ServiceRecord): OptionTexts {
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
  if (group.includes(AFFINITY)) return { labelAdd, affinity: after[AFFINITY] ?? "none" };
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

/** The service as it would be if its containers had none of these labels. */
export function withoutOptions(service: ServiceRecord, groups = OPTION_GROUPS): ServiceRecord {
  return groups.reduce((before: ServiceRecord, group): ServiceRecord => {
    const change = optionChange(before, {}, group);
    if (change === null) return before;
    const { sleep, ...rest } = before;
    return {
      ...{ ...rest, labels: { ...before.labels, ...change.labelAdd }, health: change.health === null ? null : before.health },
      ...(change.affinity === "none" && { affinity: false }),
      ...(sleep && change.sleep !== null && { sleep }),
      ports: before.ports.filter((port) => !change.publishRemove?.some((spec) => isPublished({ ports: [port] }, spec))),
    };
  }, service);
}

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
    [AFFINITY]: (text) => READERS[AFFINITY](text) === service.affinity,
    [PUBLISH]: (text) => READERS[PUBLISH](text).every((spec) => isPublished(service, spec)),
  };
  return Object.fromEntries(Object.entries(texts).filter(([label, text]) => !isMet[label as OptionLabel](text)));
}

/** The labels that only count with `weft.sleep`, if that is missing. */
export const optionsWithoutSleep = (texts: OptionTexts, service: ServiceRecord | undefined): string[] =>
  texts[SLEEP] === undefined && service?.sleep === undefined ? [WAKE_BY, WAKE_TIMEOUT].filter((label) => label in texts) : [];

/** The same as options of `weft service create` or `update`. */
export const optionFlags = (texts: OptionTexts, command: "create" | "update"): string[] =>
  Object.entries(texts).flatMap(([label, text]) => {
    if (label === PUBLISH) return portWords(text).map((word) => `--publish${command === "update" ? "-add" : ""} ${shellWord(word)}`);
    return `--${label.slice("weft.".length)} ${shellWord(label === WAKE_BY ? words(text).join(",") : text)}`;
  });
