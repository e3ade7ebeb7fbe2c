// When a container with a domain counts as crashing.
import { expect, it } from "vitest";
import { RestartLoops } from "../../../src/docker/containers/restart-loops.ts";
import type { Listed } from "../../../src/docker/mirror/answers.ts";
import { expectRemedy } from "../../support/diagnostics.ts";

const COMPOSE = { "com.docker.compose.project": "shop", "com.docker.compose.service": "web" };
const SITE = { ...COMPOSE, "weft.domain": "shop.example.com" };

const listed = (State: string, Labels: Record<string, string> = SITE): Listed[] => [{ Id: "1", Names: ["/shop-web-1"], State, Labels }];

/** Returns the number of warnings after each state. They are five seconds apart. */
function counts(states: string, labels?: Record<string, string>): string {
  const loops = new RestartLoops();
  return states
    .split(" ")
    .map((state, at) => loops.warnings(listed(state, labels), at * 5000).length)
    .join(" ");
}

it.each([
  ["one crash", "restarting running running running", "0 0 0 0"],
  ["a loop, also while it runs for a moment", "restarting running restarting running restarting", "0 0 1 1 1"],
  ["a loop that a user stops", "restarting restarting restarting exited running", "0 0 1 0 0"],
  ["a container that stays down", "exited exited exited exited", "0 0 0 0"],
])("judges %s", (_, states, expected) => {
  expect(counts(states)).toBe(expected);
});

it("leaves containers without a domain alone", () => {
  expect(counts("restarting restarting restarting", COMPOSE)).toBe("0 0 0");
});

it("names the service and its log, and ends when the container keeps running", async () => {
  const loops = new RestartLoops();
  let now = { state: "restarting", atMs: 20_000 };
  loops.warnings(listed("restarting"), 0);
  const repair = (): void => {
    now = { state: "running", atMs: 50_000 };
  };
  const shown = await expectRemedy("container-restarting", () => loops.warnings(listed(now.state), now.atMs), repair);
  expect(shown).toMatchObject({ object: "shop/web", urgent: true, steps: [{ text: "docker logs --tail 20 shop-web-1" }] });
});
