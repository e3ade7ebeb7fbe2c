// A container with an allowlist of clients, which connect to its published port from other networks. None may pass as the host.
import { afterAll, beforeAll, expect, it } from "vitest";
import type { Case, Network } from "../support/differential/corpus.ts";
import { keyOf, NOTHING, observe } from "../support/differential/observe.ts";
import { Site } from "../support/differential/site.ts";

let site: Site;
beforeAll(async () => {
  site = await Site.start([]);
  await site.become("single host");
});
afterAll(() => site?.end());

const subnet = (text: string): Network => ({ ipam: { config: [{ subnet: text }] } });

const GUARDED: Case = {
  name: "guarded",
  services: {
    app: { ports: ["8080:80"], networks: ["a", "b", "c"] },
    friend: { networks: ["b"] },
    other: { networks: ["c"] },
  },
  networks: { a: { driver_opts: { "weft.ingress": "10.62.0.0/24" } }, b: subnet("10.62.0.0/24"), c: subnet("10.63.0.0/24") },
};
const PORT = "tcp app's port 8080 at uplink";

it("admits a listed client from another of its networks, and no other", async () => {
  const expected = new Map(["friend", "the host"].map((who) => [keyOf("reach", who, PORT), "app"]));
  const seen = await observe(site, GUARDED, "weft", expected);
  const reached = ["friend", "the host", "other", "stranger", "outside"].map((who) => seen.get(keyOf("reach", who, PORT)));
  expect(reached).toEqual(["app", "app", NOTHING, NOTHING, NOTHING]);
  expect(seen.get(keyOf("source", "friend", PORT))).toBe("friend@b");
});
