// Warns of a container that a site needs, if it has ended by itself and Docker doesn't start it again: after a crash or a reboot without a
// restart policy, or when its attempts are used up. Exit codes can't tell that from `docker stop`, but Docker's files can.
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { DOMAIN_LABEL } from "../../projects/labels.ts";
import { nameOf } from "../mirror/answers.ts";
import type { Compared } from "./comparison.ts";
import { neededBySites, type SitePart } from "./site-parts.ts";

/** Containers with the same result can replace each other. */
const roleOf = ({ container, isSite, object }: SitePart): string => (isSite ? container.Labels![DOMAIN_LABEL]! : object);

/** `exitCodeOf` gets Docker's id. It returns null for a container that was stopped or sleeps, and if the answer isn't known. */
export function exitedSites(all: readonly Compared[], exitCodeOf: (id: string) => number | null): Diagnostic[] {
  // Other states have their own errors, or aren't on Weft's networks.
  const stopped = new Set(all.flatMap(({ container, state }) => (state === "stopped" && container.State === "exited" ? container : [])));
  if (stopped.size === 0) return [];
  const parts = neededBySites(all.map(({ container }) => container));
  const filled = new Set(parts.filter(({ container }) => !["exited", "created"].includes(container.State)).map(roleOf));
  return parts.flatMap((part) => {
    const { container, object, isSite, effect } = part;
    const code = stopped.has(container) && !filled.has(roleOf(part)) ? exitCodeOf(container.Id) : null;
    // Sites also depend on jobs, such as migrations.
    if (code === null || (code === 0 && !isSite)) return [];
    const name = nameOf(container);
    const warn = diagnostic("container-exited", name, { object });
    const advice = remedy`see ${command(`docker logs --tail 20 ${name}`)}, and run ${command(`docker start ${name}`)}. With the restart policy unless-stopped, Docker does that itself`;
    return warn`container ${name} has exited, although nobody stopped it, so ${effect}: ${advice}`;
  });
}
