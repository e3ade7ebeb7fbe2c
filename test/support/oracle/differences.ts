// The differences from Docker, each with its reason. differences.md is written from this list. test/nightly/oracle.test.ts fails if
// a difference has no entry here, or an entry has no difference. All patterns of an entry must match.
//
// `engine` limits an entry to one engine: "debian" is Docker 20.10, "moby" the newest one.
import type { Difference } from "./compare.ts";
import { OF_ANSWERS } from "./differences/answers.ts";
import { OF_OLDER } from "./differences/older.ts";
import { OF_REFUSALS } from "./differences/refusals.ts";
import { OF_SERVICES } from "./differences/services.ts";
import { OF_TRAFFIC } from "./differences/traffic.ts";

export interface Reason {
  id: string;
  title: string;
  reason: string;
  engine?: RegExp;
  area?: RegExp;
  name?: RegExp;
  aspect?: RegExp;
  docker?: RegExp;
  weft?: RegExp;
}

/** The first entry that matches is the reason. */
export const DIFFERENCES: readonly Reason[] = [...OF_ANSWERS, ...OF_SERVICES, ...OF_TRAFFIC, ...OF_REFUSALS, ...OF_OLDER];

const fits = (pattern: RegExp | undefined, text: string) => pattern === undefined || pattern.test(text);

/** Returns the entries that apply to an engine. */
export const reasonsFor = (engine: string): Reason[] => DIFFERENCES.filter((one) => fits(one.engine, engine));

/** Returns the entry that explains a difference, if there is one. */
export const reasonOf = (engine: string, found: { area: string; name: string } & Difference): Reason | undefined =>
  reasonsFor(engine).find(
    (one) =>
      fits(one.area, found.area) &&
      fits(one.name, found.name) &&
      fits(one.aspect, found.aspect) &&
      fits(one.docker, found.docker) &&
      fits(one.weft, found.weft),
  );
