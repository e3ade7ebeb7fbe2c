// Warns of a container that a site needs, if it keeps exiting and Docker keeps restarting. exited-sites.ts has those that stay down.
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { type Listed, nameOf } from "../mirror/answers.ts";
import { neededBySites } from "./site-parts.ts";

/** After a single crash, Docker starts the container again within this time. */
const LOOP_MS = 10_000;
/** A container in a loop runs for a moment between two crashes. Docker itself ends its backoff after 10 s. */
const RECOVERED_MS = 30_000;

interface Sightings {
  readonly firstMs: number;
  readonly lastMs: number;
}

export class RestartLoops {
  /** When each container was seen restarting, by Docker's id. */
  #seen = new Map<string, Sightings>();

  warnings(containers: readonly Listed[], nowMs: number): Diagnostic[] {
    const sites = neededBySites(containers);
    const seen = new Map<string, Sightings>();
    for (const { Id, State } of sites.map(({ container }) => container)) {
      const before = this.#seen.get(Id);
      if (State === "restarting") seen.set(Id, { firstMs: before?.firstMs ?? nowMs, lastMs: nowMs });
      else if (State === "running" && before !== undefined && nowMs - before.lastMs < RECOVERED_MS) seen.set(Id, before);
    }
    this.#seen = seen;
    return sites.flatMap(({ container, object, effect }) => {
      const sightings = seen.get(container.Id);
      if (sightings === undefined || sightings.lastMs - sightings.firstMs < LOOP_MS) return [];
      const name = nameOf(container);
      const advice = remedy`fix what ${command(`docker logs --tail 20 ${name}`)} shows`;
      const warn = diagnostic("container-restarting", name, { object });
      return warn`container ${name} keeps exiting, so ${effect}: ${advice}`;
    });
  }
}
