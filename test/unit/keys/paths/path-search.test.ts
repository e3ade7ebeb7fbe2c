// What a search for a path announces. test/sim/paths.test.ts has whole key services.
import { expect, it, vi } from "vitest";
import { homeOf } from "../../../../src/keys/paths/liveness.ts";
import { PathSearch } from "../../../../src/keys/paths/path-search.ts";

it("announces the end of a search that has begun since the last tick", () => {
  const home = homeOf("192.0.2.2");
  const changed = vi.fn();
  const directory = {
    abilityOf: () => ({ apart: false, relays: false, nearby: [] }),
    relays: () => [],
    relayAt: () => null,
    talkWith: () => ({ isBusy: true, unheard: 0 }),
    changed,
  };
  const host = { directory, random: () => Buffer.alloc(32) };
  const search = new PathSearch(host as never, { address: home.address, id: "peer", self: "self" }, home);
  search.comesBy("192.0.2.3");
  expect(search.path?.kind).toBe("none");
  search.takesOver(home);
  search.tick(1000, { isHeard: true, ageMs: 1000, remote: home });
  expect(search.path).toBeNull();
  expect(changed).toHaveBeenCalledOnce();
});
