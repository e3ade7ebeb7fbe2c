// The differences from Docker, each with its reason. differences.md is written from this list. test/nightly/oracle.test.ts fails if
// a difference has no entry here, or an entry has no difference. All patterns of an entry must match.
//
// `engine` limits an entry to one engine: "debian" is Docker 20.10, "moby" the newest one.
import { OF_ANSWERS } from "./differences/answers.mjs";
import { OF_OLDER } from "./differences/older.mjs";
import { OF_REFUSALS } from "./differences/refusals.mjs";
import { OF_SERVICES } from "./differences/services.mjs";
import { OF_TRAFFIC } from "./differences/traffic.mjs";

/**
 * @typedef {{ id: string, title: string, reason: string, engine?: RegExp, area?: RegExp, name?: RegExp, aspect?: RegExp,
 *   docker?: RegExp, weft?: RegExp }} Reason
 */

/** The first entry that matches is the reason. @type {readonly Reason[]} */
export const DIFFERENCES = [...OF_ANSWERS, ...OF_SERVICES, ...OF_TRAFFIC, ...OF_REFUSALS, ...OF_OLDER];

/** @param {RegExp | undefined} pattern @param {string} text */
const fits = (pattern, text) => pattern === undefined || pattern.test(text);

/** Returns the entries that apply to an engine. @param {string} engine */
export const reasonsFor = (engine) => DIFFERENCES.filter((one) => fits(one.engine, engine));

/**
 * Returns the entry that explains a difference, if there is one.
 * @param {string} engine @param {{ area: string, name: string } & import("./compare.mjs").Difference} found
 */
export const reasonOf = (engine, found) =>
  reasonsFor(engine).find(
    (one) =>
      fits(one.area, found.area) &&
      fits(one.name, found.name) &&
      fits(one.aspect, found.aspect) &&
      fits(one.docker, found.docker) &&
      fits(one.weft, found.weft),
  );
