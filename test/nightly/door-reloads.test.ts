// Reloads and kept connections, with Weft's own Caddy, Debian's, and the oldest that Weft accepts.
// @needs caddy-package oldest-caddy partner:door:newest
import { join } from "node:path";
import { describe } from "vitest";
import { debianArchitecture } from "../../scripts/package.ts";
import { caddyFor } from "../../scripts/release/caddy.ts";
import { testReloads } from "../support/domains/door-reloads.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { oldestCaddy } from "../support/programs/go-programs.ts";

describe("the packaged Caddy", () => testReloads(async () => join(await caddyFor(debianArchitecture()), "caddy")));
describe("Debian's Caddy", () => testReloads(async () => join(await unpackPartner("door", "newest"), "bin/caddy")));
describe("the oldest Caddy", () => testReloads(oldestCaddy));
