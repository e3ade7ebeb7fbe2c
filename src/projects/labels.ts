// The labels with which containers ask for a service, and what a service owes to them.
//
// A service that labels made has the label `weft.from-labels`, which lists the domains that came from them. So every host can tell these
// from what users have added.
import { WeftError } from "../base/errors.ts";
import { render } from "../base/phrase.ts";
import { type Domain, domainText } from "../net/domain.ts";
import { parsePortSpec } from "../net/port-spec.ts";
import { COMPOSE_SERVICE_LABEL, composeNamesOf, PROJECT_LABEL } from "../records/projects.ts";
import type { SandboxRecord, ServiceRecord } from "../records/records.ts";
import { checkAffinity, checkWakeBy, checkWakeTimeout, parseHealth, parseSleep, parseSleepTimeMs } from "../records/service-texts.ts";

export type Labels = Readonly<Record<string, string>>;
type Labelled = Pick<SandboxRecord, "engine" | "labels">;

/** Names the service of which a container is a member. Pods have it as an annotation. */
export const SERVICE_LABEL = "weft.service";
/** Names the domains that lead to the container's service, as `--domain` does. Pods have it as an annotation. */
export const DOMAIN_LABEL = "weft.domain";
/** Says whether all copies of a Compose service with data answer, or only the owner's (data/owners.ts). */
export const COPIES_LABEL = "weft.copies";
export const SLEEP = "weft.sleep";
export const WAKE_BY = "weft.wake-by";
export const WAKE_TIMEOUT = "weft.wake-timeout";
export const HEALTH = "weft.health";
export const PUBLISH = "weft.publish";
export const AFFINITY = "weft.affinity";
export const MADE_LABEL = "weft.from-labels";

/** Together, they name the service of a Compose file. */
export const COMPOSE_LABELS = [PROJECT_LABEL, COMPOSE_SERVICE_LABEL];
export const ONE_OFF_LABEL = "com.docker.compose.oneoff";
/** Marks the container of a `pre_start` hook. */
export const HOOK_LABEL = "com.docker.compose.hook";
const SWARM_LABEL = "com.docker.swarm.service.name";
export const SERVICE_NAME_MAX = 63;

export const words = (text: string): string[] => text.split(/[\s,]+/).filter(Boolean);
/** The long form of a port has commas of its own. */
export const portWords = (text: string): string[] => text.split(/\s+/).flatMap((word) => (word.includes("=") ? word : words(word)));

/** The labels for a service's options, each with the function that reads it. */
export const READERS = {
  [SLEEP]: (text: string) => parseSleep(SLEEP, text),
  [WAKE_BY]: (text: string) => checkWakeBy(words(text)),
  [WAKE_TIMEOUT]: (text: string) => checkWakeTimeout(parseSleepTimeMs(WAKE_TIMEOUT, text)),
  [HEALTH]: parseHealth,
  [PUBLISH]: (text: string) => portWords(text).map(parsePortSpec),
  [AFFINITY]: checkAffinity,
};

export type OptionLabel = keyof typeof READERS;
/** Valid values. */
export type OptionTexts = Readonly<Partial<Record<OptionLabel, string>>>;

export const OPTION_LABELS = Object.keys(READERS) as readonly OptionLabel[];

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
      mistakes.set(label, render(error.phrase, "docker"));
    }
  }
  return { texts, mistakes };
}

/** Returns the value of the label `weft.copies`. Without a valid one, it is "implied" if other labels ask for copies, and else "none". */
export function copiesAskedBy(labels: Labels): string {
  const value = labels[COPIES_LABEL]?.trim().toLowerCase();
  if (value === "true" || value === "false") return value;
  return labels[DOMAIN_LABEL] || labels[SERVICE_LABEL] ? "implied" : "none";
}

/** Containers of `docker compose run` and of hooks have their service's labels, but run other programs. */
export const isOneOff = ({ labels }: Pick<SandboxRecord, "labels">): boolean => labels[ONE_OFF_LABEL] === "True" || HOOK_LABEL in labels;

/** Reports whether it is a container that wants domains. */
export const wantsDomains = (sandbox: Labelled): boolean =>
  sandbox.engine !== undefined && Boolean(sandbox.labels[DOMAIN_LABEL]) && !isOneOff(sandbox);

/** A pod's labels come from whoever may create pods, who has no say in the host's ports. */
export const isPod = ({ labels }: Pick<SandboxRecord, "labels">): boolean => "io.kubernetes.pod.namespace" in labels;

/** Reports whether the labels for options count for it. */
export const wantsOptions = (sandbox: Labelled): boolean => sandbox.engine !== undefined && !isPod(sandbox) && !isOneOff(sandbox);

/** Reports whether its labels create a service if there is none. */
export const wantsService = (sandbox: Labelled): boolean =>
  wantsDomains(sandbox) || (wantsOptions(sandbox) && OPTION_LABELS.some((label) => sandbox.labels[label]));

/** The name that the container wants for its service. Replicas have the same, and so has a container that replaces another. */
export function serviceNameOf({ name, labels }: Pick<SandboxRecord, "name" | "labels">): string {
  const ofCompose = COMPOSE_LABELS.map((key) => labels[key]);
  const own = labels[SWARM_LABEL] || (ofCompose.every(Boolean) ? ofCompose.join("-") : name);
  const valid = own.replace(/[^\w-]/g, "-").slice(0, SERVICE_NAME_MAX);
  return labels[SERVICE_LABEL] || valid.replace(/^[-_]+|[-_]+$/g, "");
}

/** Without Compose's labels, a container is a project of its own name. */
export const projectOf = (sandbox: Labelled & Pick<SandboxRecord, "name">): string =>
  composeNamesOf(sandbox)?.project ?? (sandbox.labels[SWARM_LABEL] || sandbox.name);

export const isMadeByLabels = ({ labels }: ServiceRecord): boolean => MADE_LABEL in labels;

/** The service's domains that came from labels. */
export function labelledDomains({ labels, domains = [] }: ServiceRecord): Domain[] {
  const listed = labels[MADE_LABEL]?.split(" ") ?? [];
  return domains.filter((domain) => listed.includes(domainText(domain)));
}

/** The label of a service that has these domains from labels. */
export const madeLabel = (domains: readonly Domain[]): Record<string, string> => ({ [MADE_LABEL]: domains.map(domainText).join(" ") });
