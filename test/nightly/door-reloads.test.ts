// Reloads and kept connections, with Weft's own Caddy, Debian's, and the oldest that Weft accepts.
// @needs caddy-package oldest-caddy partner:door:newest
import { join } from "node:path";
import { describe } from "vitest";
import { debianArchitecture } from "../../scripts/package.mjs";
import { caddyFor } from "../../scripts/release/caddy.mjs";
import { oldestCaddy } from "../../scripts/tests/go-programs.mjs";
import { testReloads } from "../support/domains/door-reloads.ts";
import { unpackPartner } from "../support/packages/partners.ts";

describe("the packaged Caddy", () => testReloads(async () => join(await caddyFor(debianArchitecture()), "caddy")));
describe("Debian's Caddy", () => testReloads(async () => join(await unpackPartner("door", "newest"), "bin/caddy")));
describe("the oldest Caddy", () => testReloads(oldestCaddy));
