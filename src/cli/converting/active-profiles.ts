// The profiles with which Compose stops, creates and starts the project's containers, in both directions.
import { someOf } from "../../base/text.ts";
import type { Resolved } from "../compose/compose.ts";
import { unescaped } from "../compose/config.ts";
import { ALL_PROFILES, profilesFor, scheduledJobs } from "../compose/profiles.ts";
import type { Project } from "../compose/project.ts";
import { refusal } from "./refusal.ts";

/** Without any --profile, Compose would follow COMPOSE_PROFILES. An empty name wouldn't do, because files may use it as a profile. */
const NO_PROFILE = "weft-no-profile";

/** Returns Compose's options for these services. Throws a refusal if `up` would also register a job. */
export function profileOptions(project: Pick<Project, "name">, { config, profiles }: Resolved, services: readonly string[]): string[] {
  if (services.length === 0) return [];
  // Otherwise Compose has chosen the profiles by the services' names, and will do so again.
  const seesAll = profiles.length > 0;
  const active = seesAll ? profilesFor(config, services) : [ALL_PROFILES];
  const jobs = scheduledJobs(config, active);
  if (jobs.length > 0) {
    const why = `Compose can't recreate its containers without also registering the scheduled ${jobs.length === 1 ? "job" : "jobs"} ${someOf(jobs)}`;
    throw refusal(
      project,
      [why],
      [
        "Give each of them only a profile that no service has, such as `profiles: [jobs]`, and run this command again.",
        "Afterwards, you can undo that edit. A job that is already registered stays so.",
      ],
    );
  }
  if (!seesAll) return [];
  return (active.length > 0 ? active : [NO_PROFILE]).flatMap((one) => ["--profile", unescaped(one)]);
}
