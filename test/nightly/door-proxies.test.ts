// Who counts as the client behind proxies, with the newest Caddy. door-proxies-oldest.test.ts does the same with the oldest.
// @needs partner:door:newest
import { join } from "node:path";
import { testProxies } from "../support/domains/door-proxies.ts";
import { unpackPartner } from "../support/packages/partners.ts";

testProxies(async () => join(await unpackPartner("door", "newest"), "bin/caddy"));
