// Who counts as the client behind proxies, with the oldest Caddy that Weft accepts.
// @needs oldest-caddy
import { oldestCaddy } from "../../scripts/tests/go-programs.mjs";
import { testProxies } from "../support/domains/door-proxies.ts";

const caddy = await oldestCaddy();

testProxies(async () => caddy);
