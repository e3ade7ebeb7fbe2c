// The door with the oldest Caddy that Weft accepts. Debian doesn't have it, so it is built once, which needs Go.
// @needs oldest-caddy
import { describe } from "vitest";
import { testGuards } from "../support/domains/door-guards.ts";
import { testOptions } from "../support/domains/door-options.ts";
import { oldestCaddy } from "../support/programs/go-programs.ts";

const caddy = await oldestCaddy();

describe("guards", () => testGuards(async () => caddy));
describe("options", () => testOptions(async () => caddy));
