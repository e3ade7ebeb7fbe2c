// Which profiles a command for some of a project's services activates. A profile may also hold a job with a schedule. `up` registers each
// active one with Docker, which then runs it, and fails if Docker has no support for jobs. Naming services doesn't deselect a job, and
// naming an inactive service activates all its profiles. So the commands choose the profiles themselves.
import { shellWord } from "../../base/shell-word.ts";
import { type Config, type ServiceConfig, unescaped } from "./config.ts";
import { awaitedServices } from "./stages.ts";

export const ALL_PROFILES = "*";

/** Reports whether a service or job takes part if these profiles are active. */
export const isActive = ({ profiles = [] }: ServiceConfig, active: readonly string[]): boolean =>
  profiles.length === 0 || active.some((one) => one === ALL_PROFILES || profiles.includes(one));

/** Returns the names of the jobs that `up` would register. */
export function scheduledJobs({ jobs = {} }: Config, active: readonly string[] = [ALL_PROFILES]): string[] {
  const scheduled = Object.entries(jobs).filter(([, job]) => (job.triggers?.schedule ?? []).length > 0 && isActive(job, active));
  return scheduled.map(([name]) => name).sort();
}

/** The services and jobs without which Compose refuses to load this one. */
function requiredBy(service: ServiceConfig): string[] {
  const required = Object.entries(service.depends_on ?? {}).filter(([, one]) => one.required !== false);
  return awaitedServices({ ...service, depends_on: Object.fromEntries(required) });
}

/** Returns the profiles that these services need. Among several of one service, it prefers one without a scheduled job. */
export function profilesFor(config: Config, services: readonly string[]): string[] {
  const all = new Map(Object.entries({ ...config.jobs, ...config.services }));
  const withJobs = scheduledJobs(config).flatMap((name) => all.get(name)!.profiles ?? []);
  const active: string[] = [];
  const activeNames = (): string[] => [...all].flatMap(([name, one]) => (isActive(one, active) ? name : []));
  // Compose checks the dependencies of all that is active, whichever services a command names.
  const needed = new Set([...services, ...activeNames()]);
  for (const name of needed) {
    const service = all.get(name) ?? {};
    if (!isActive(service, active)) active.push(service.profiles!.find((one) => !withJobs.includes(one)) ?? service.profiles![0]!);
    for (const other of [...requiredBy(service), ...activeNames()]) needed.add(other);
  }
  return active.sort();
}

/** Returns the start of a command for users with these profiles. `compose`: the program with its other options. */
export const withProfiles = (compose: string, profiles: readonly string[]): string =>
  [compose, ...profiles.map((one) => `--profile ${shellWord(unescaped(one))}`)].join(" ");
