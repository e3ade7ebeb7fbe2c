// Divides jobs among machines that share no cache. Each machine computes the same division and takes its own part.
import { StepError } from "../../scripts/steps.mjs";

export interface Weighed {
  name: string;
  seconds: number;
  prerequisites: readonly { name: string; seconds: number }[];
}

/** @param text "2/8" */
export function parseShard(text: string): { number: number; count: number } {
  const [number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (number < 1 || number > count) throw new StepError(`--shard is "${text}": give the part and the number of parts, such as 2/8`);
  return { number, count };
}

/**
 * Gives each job, the longest first, to the shard that would then end first. A shard makes each prerequisite once, so jobs that need a long
 * build tend to stay together.
 */
export function shards<T extends Weighed>(jobs: readonly T[], count: number): T[][] {
  const all = Array.from({ length: count }, () => ({ jobs: [] as T[], made: new Set<string>(), seconds: 0 }));
  const cost = (job: T, made: ReadonlySet<string>) =>
    job.prerequisites.reduce((sum, { name, seconds }) => sum + (made.has(name) ? 0 : seconds), job.seconds);
  const none = new Set<string>();
  for (const job of [...jobs].sort((a, b) => cost(b, none) - cost(a, none) || (a.name < b.name ? -1 : 1))) {
    // The job's cost counts twice, so that a shard which already has its builds is preferred to one that is only a little emptier.
    const rank = (shard: (typeof all)[number]) => shard.seconds + 2 * cost(job, shard.made);
    const shard = all.reduce((best, one) => (rank(one) < rank(best) ? one : best));
    shard.seconds += cost(job, shard.made);
    shard.jobs.push(job);
    for (const { name } of job.prerequisites) shard.made.add(name);
  }
  return all.map((shard) => shard.jobs);
}
