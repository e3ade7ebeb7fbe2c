// Who counts as the client behind proxies, with the oldest Caddy that Weft accepts.
// @needs oldest-caddy

import { testProxies } from "../support/domains/door-proxies.ts";
import { oldestCaddy } from "../support/programs/go-programs.ts";

const caddy = await oldestCaddy();

testProxies(async () => caddy);
