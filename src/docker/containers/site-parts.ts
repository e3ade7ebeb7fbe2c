// Finds the containers without which a site fails: those with a domain, and those that a running one depends on.
import { DOMAIN_LABEL, isOneOff } from "../../projects/labels.ts";
import { composeReference } from "../../records/compose-references.ts";
import { composeNamesOf, dependenciesOf } from "../../records/projects.ts";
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

/** Returns names such as "shop/db". */
function servicesNeededBy({ Labels }: Listed): string[] {
  const labels = Labels ?? {};
  const compose = composeNamesOf({ engine: "docker", labels });
  return compose === null ? [] : dependenciesOf({ labels }).map((composeName) => composeReference({ ...compose, composeName }));
}

export function neededBySites(containers: readonly Listed[]): SitePart[] {
  const all = containers.filter(({ Labels }) => !isOneOff({ labels: Labels ?? {} }));
  const parts = new Map<Listed, SitePart>();
  for (const container of all.filter(({ Labels }) => Labels?.[DOMAIN_LABEL]))
    parts.set(container, { container, object: objectOf(container), isSite: true, effect: "it doesn't serve its domain" });
  // The loop also visits the parts that it adds.
  for (const { container: user, object } of parts.values()) {
    const needed = isRunning(user) ? servicesNeededBy(user) : [];
    const effect = `${object} lacks a service that it depends on`;
    for (const container of needed.length === 0 ? [] : all)
      if (!parts.has(container) && needed.includes(objectOf(container)))
        parts.set(container, { container, object: objectOf(container), isSite: false, effect });
  }
  return [...parts.values()];
}
