// Warns of a site whose container has ended by itself, and which Docker doesn't start again: after a crash or a reboot without a restart
// policy, or when its attempts are used up. Exit codes can't tell that from `docker stop`, but Docker's files can.
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { DOMAIN_LABEL, isOneOff } from "../../projects/labels.ts";
import { composeReference } from "../../records/compose-references.ts";
import { composeNamesOf } from "../../records/projects.ts";
import { type Listed, nameOf } from "../mirror/answers.ts";
import type { Compared } from "./comparison.ts";

/** Reports whether the container's labels ask for a domain. */
export const isSite = ({ Labels }: Listed): boolean => Boolean(Labels?.[DOMAIN_LABEL]) && !isOneOff({ labels: Labels ?? {} });

/** Returns "shop/web", or the container's name. While a container is down, Weft has no sandbox that would give its service. */
export function objectOf(container: Listed): string {
  const compose = composeNamesOf({ engine: "docker", labels: container.Labels ?? {} });
  return compose === null ? nameOf(container) : composeReference(compose);
}

/** `hasEndedByItself` gets Docker's id. It returns false for a container that sleeps, and if the answer isn't known. */
export function exitedSites(all: readonly Compared[], hasEndedByItself: (id: string) => boolean): Diagnostic[] {
  const sites = all.filter(({ container }) => isSite(container));
  const running = sites.filter(({ container }) => container.State !== "exited" && container.State !== "created");
  const served = new Set(running.map(({ container }) => container.Labels![DOMAIN_LABEL]));
  return sites.flatMap(({ container, state }) => {
    // Other states have their own errors, or aren't on Weft's networks.
    if (state !== "stopped" || container.State !== "exited" || served.has(container.Labels![DOMAIN_LABEL])) return [];
    if (!hasEndedByItself(container.Id)) return [];
    const name = nameOf(container);
    const warn = diagnostic("container-exited", name, { object: objectOf(container) });
    const advice = remedy`see ${command(`docker logs --tail 20 ${name}`)}, and run ${command(`docker start ${name}`)}. With the restart policy unless-stopped, Docker does that itself`;
    return warn`container ${name} has exited, although nobody stopped it, so it doesn't serve its domain: ${advice}`;
  });
}
