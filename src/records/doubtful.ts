// Labels of a container that may come from its image instead of its user. The image's author chooses them, so they grant nothing. But the
// user may have given them too, so they still close and limit. They are kept apart from the sandbox's `labels`, where code that doesn't
// know about them can't trust them by mistake.
import { labelKeys, type PolicyRecord } from "./policies.ts";

export interface Doubtful {
  readonly labels: Readonly<Record<string, string>>;
  /** The names that the container would have because of them, as a member of a service. */
  readonly names: readonly string[];
}

/** What other hosts are told: only labels that the network's policies use, as in `toldLabels`. Undefined: nothing. */
export function toldDoubts(policies: readonly PolicyRecord[] | undefined, doubtful: Doubtful | undefined): Doubtful | undefined {
  if (policies === undefined || doubtful === undefined) return undefined;
  const used = labelKeys(policies);
  const labels = Object.entries(doubtful.labels).filter(([key]) => used.includes(key));
  return labels.length + doubtful.names.length === 0 ? undefined : { labels: Object.fromEntries(labels), names: doubtful.names };
}
