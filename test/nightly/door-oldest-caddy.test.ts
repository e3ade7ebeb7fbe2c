// The door with the oldest Caddy that Weft accepts. Debian doesn't have it, so it is built once, which needs Go.
// @needs oldest-caddy
import { oldestCaddy } from "../../scripts/tests/go-programs.mjs";
import { testGuards } from "../support/domains/door-guards.ts";

const caddy = await oldestCaddy();

testGuards(async () => caddy);
