// Finds the containers without which a site fails: those with a domain, and those that a running one depends on.
import { DOMAIN_LABEL, isOneOff } from "../../projects/labels.ts";
import { composeReference } from "../../records/compose-references.ts";
import { composeNamesOf } from "../../records/projects.ts";
import { isRunning, type Listed, nameOf } from "../mirror/answers.ts";

export interface SitePart {
  readonly container: Listed;
  /** "shop/web", or the container's name. While a container is down, Weft has no sandbox that would give its service. */
  readonly object: string;
  /** Whether it has the domain itself. */
  readonly isSite: boolean;
  /** Follows "so" in a sentence about its failure. */
  readonly effect: string;
}

function objectOf(container: Listed): string {
  const compose = composeNamesOf({ engine: "docker", labels: container.Labels ?? {} });
  return compose === null ? nameOf(container) : composeReference(compose);
}

/** Compose's label has entries such as "db:service_started:false". Returns names such as "shop/db". */
function dependenciesOf({ Labels }: Listed): string[] {
  const compose = composeNamesOf({ engine: "docker", labels: Labels ?? {} });
  const entries = Labels?.["com.docker.compose.depends_on"]?.split(",") ?? [];
  return compose === null ? [] : entries.map((entry) => composeReference({ ...compose, composeName: entry.split(":")[0]! }));
}

export function neededBySites(containers: readonly Listed[]): SitePart[] {
  const all = containers.filter(({ Labels }) => !isOneOff({ labels: Labels ?? {} }));
  const parts = new Map<Listed, SitePart>();
  for (const container of all.filter(({ Labels }) => Labels?.[DOMAIN_LABEL]))
    parts.set(container, { container, object: objectOf(container), isSite: true, effect: "it doesn't serve its domain" });
  // The loop also visits the parts that it adds.
  for (const { container: user, object } of parts.values()) {
    const needed = isRunning(user) ? dependenciesOf(user) : [];
    const effect = `${object} lacks a service that it depends on`;
    for (const container of needed.length === 0 ? [] : all)
      if (!parts.has(container) && needed.includes(objectOf(container)))
        parts.set(container, { container, object: objectOf(container), isSite: false, effect });
  }
  return [...parts.values()];
}
