import { expect, test } from "vitest";
import { replaces } from "../../../src/forward/host/sandbox.ts";

const REQUEST = { user: "root", network: "shop", service: null, serves: "shop/api", origin: "me@192.0.2.7" };

test.each([
  ["from the same account and address", "shop/api", "me@192.0.2.7", true],
  ["without an origin", "shop/api", undefined, false],
  ["for another service", "shop/web", "me@192.0.2.7", false],
  ["from another account", "shop/api", "pi@192.0.2.7", false],
  ["from another address", "shop/api", "me@2001:db8::7", false],
  ["of a grant", "shop/api", "grant", false],
])("--serve and a session with the same user name %s", (_, serves, origin, isReplaced) => {
  const labels = { "weft.serves": serves, ...(origin && { "weft.laptop-origin": origin }) };
  expect(replaces(REQUEST, { service: "", labels })).toBe(isReplaced);
});
