// The door with the Caddy of the package weft-caddy.
import { join } from "node:path";
import { debianArchitecture } from "../../scripts/package.mjs";
import { caddyFor } from "../../scripts/release/caddy.mjs";
import { testGuards } from "../support/door-guards.ts";

const caddy = join(await caddyFor(debianArchitecture()), "caddy");

testGuards(async () => caddy);
