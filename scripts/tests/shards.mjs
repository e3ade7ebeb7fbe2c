// Divides jobs among machines that share no cache. Each machine computes the same division and takes its own part.
import { StepError } from "../steps.mjs";

/** @typedef {{ name: string, seconds: number, prerequisites: readonly { name: string, seconds: number }[] }} Weighed */

/** @param {string} text "2/8" @returns {{ number: number, count: number }} */
export function parseShard(text) {
  const [number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (number < 1 || number > count) throw new StepError(`--shard is "${text}": give the part and the number of parts, such as 2/8`);
  return { number, count };
}

/**
 * Gives each job, the longest first, to the shard that would then end first. A shard makes each prerequisite once, so jobs that need a long
 * build tend to stay together.
 * @template {Weighed} T
 * @param {readonly T[]} jobs
 * @param {number} count
 * @returns {T[][]}
 */
export function shards(jobs, count) {
  const all = Array.from({ length: count }, () => ({ jobs: /** @type {T[]} */ ([]), made: new Set(), seconds: 0 }));
  const cost = (/** @type {T} */ job, /** @type {ReadonlySet<string>} */ made) =>
    job.prerequisites.reduce((sum, { name, seconds }) => sum + (made.has(name) ? 0 : seconds), job.seconds);
  const none = new Set();
  for (const job of [...jobs].sort((a, b) => cost(b, none) - cost(a, none) || (a.name < b.name ? -1 : 1))) {
    // The job's cost counts twice, so that a shard which already has its builds is preferred to one that is only a little emptier.
    const rank = (/** @type {(typeof all)[number]} */ shard) => shard.seconds + 2 * cost(job, shard.made);
    const shard = all.reduce((best, one) => (rank(one) < rank(best) ? one : best));
    shard.seconds += cost(job, shard.made);
    shard.jobs.push(job);
    for (const { name } of job.prerequisites) shard.made.add(name);
  }
  return all.map((shard) => shard.jobs);
}
