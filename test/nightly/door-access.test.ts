// Who may visit a domain, with the newest Caddy and with the oldest that Weft accepts.
// @needs oldest-caddy partner:door:newest
import { join } from "node:path";
import { describe } from "vitest";
import { testAccess } from "../support/domains/door-access.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { oldestCaddy } from "../support/programs/go-programs.ts";

const oldest = await oldestCaddy();

describe("the newest Caddy", () => testAccess(async () => join(await unpackPartner("door", "newest"), "bin/caddy")));
describe("the oldest Caddy", () => testAccess(async () => oldest));
