// Warns of a site whose container keeps exiting. Only Docker's state "restarting" counts: after `docker stop`, programs have all kinds of
// exit codes, so a container that stays down may have been stopped on purpose.
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { DOMAIN_LABEL, isOneOff } from "../../projects/labels.ts";
import { composeReference } from "../../records/compose-references.ts";
import { composeNamesOf } from "../../records/projects.ts";
import { type Listed, nameOf } from "../mirror/answers.ts";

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
    const sites = containers.filter(({ Labels }) => Labels?.[DOMAIN_LABEL] && !isOneOff({ labels: Labels }));
    const seen = new Map<string, Sightings>();
    for (const { Id, State } of sites) {
      const before = this.#seen.get(Id);
      if (State === "restarting") seen.set(Id, { firstMs: before?.firstMs ?? nowMs, lastMs: nowMs });
      else if (State === "running" && before !== undefined && nowMs - before.lastMs < RECOVERED_MS) seen.set(Id, before);
    }
    this.#seen = seen;
    return sites.flatMap((container) => {
      const sightings = seen.get(container.Id);
      if (sightings === undefined || sightings.lastMs - sightings.firstMs < LOOP_MS) return [];
      const name = nameOf(container);
      const advice = remedy`fix what ${command(`docker logs --tail 20 ${name}`)} shows`;
      // Between two runs, Weft has no sandbox that would give the service's name.
      const compose = composeNamesOf({ engine: "docker", labels: container.Labels ?? {} });
      const warn = diagnostic("container-restarting", name, { object: compose === null ? name : composeReference(compose) });
      return warn`container ${name} keeps exiting, so it can't serve its domain: ${advice}`;
    });
  }
}
