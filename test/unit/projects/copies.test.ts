// Which copies of a database get its name. test/nightly/docker-split-projects.test.ts has real Dockers and real queries.
import { beforeEach, expect, it } from "vitest";
import { copiesOf, isRival, roleIn } from "../../../src/projects/copies.ts";
import type { Claim } from "../../../src/projects/records.ts";

/** By host, and then by service: when its container started. Null: it is stopped. */
let hosts: Map<string, Map<string, string | null>>;
let claims: Map<string, Claim>;
let [nowMs, hasManager] = [0, true];

beforeEach(() => {
  [hosts, claims, nowMs, hasManager] = [new Map(), new Map(), 0, true];
});

function pass(host: string): void {
  const containers = [...hosts.get(host)!];
  const copies = copiesOf({
    now: new Date(nowMs).toISOString(),
    before: claims.get(host),
    others: hasManager ? [...claims].flatMap(([other, claim]) => (other === host ? [] : claim)) : [],
    running: new Map(containers.flatMap(([name, startedAt]) => (startedAt ? [[name, { startedAt, isBalanced: name === "site" }]] : []))),
    listed: new Map(containers.map(([name]) => [name, name !== "app"])),
  });
  if (containers.length === 0) claims.delete(host);
  else claims.set(host, { names: containers.map(([name]) => name), networks: [], services: [], copies });
}

/** Runs steps such as "a up db app". Returns the second copies, as "a/db". */
function after(story: string): string[] {
  for (const [host = "", verb, ...services] of story.split(", ").map((step) => step.split(" "))) {
    const containers = hosts.get(host) ?? new Map<string, string | null>();
    hosts.set(host, containers);
    if (verb === "waits") nowMs += 120_000;
    if (verb === "offline") hasManager = false;
    // Compose creates all containers before it starts the first.
    for (const name of verb === "up" ? services : []) containers.set(name, containers.get(name) ?? null);
    for (const name of verb === "down" ? [...containers.keys()] : services.length > 0 ? services : [""]) {
      const time = new Date(++nowMs).toISOString();
      if (verb === "rm" || verb === "down") containers.delete(name);
      else if (name !== "") containers.set(name, verb === "stop" ? null : verb === "restart" ? time : (containers.get(name) ?? time));
      for (const one of [host, ...hosts.keys(), ...hosts.keys()]) pass(one);
    }
  }
  return [...claims].flatMap(([host, claim]) => claim.names.flatMap((name) => (roleIn(claim, name) === "second" ? `${host}/${name}` : [])));
}

const SPLIT = "b up db, a up app";

it.each([
  `${SPLIT}, a up db app`,
  `${SPLIT}, b up db app, a up db app`,
  `${SPLIT}, a down, a up db app`,
  `${SPLIT}, a down, a up app db`,
  `${SPLIT}, b stop db, a up db app`,
  `${SPLIT}, a offline, a up db app`,
  `${SPLIT}, a up db app, a restart db, b restart db`,
  `${SPLIT}, a up db app, b down`,
  `${SPLIT}, a up db app, b down, b up db`,
  `${SPLIT}, b down, a up db app, b up db`,
  `${SPLIT}, a up db app, b down, a restart db, b up db`,
  "b up db, c up app, a up db app",
  "b up db app, a up app, a up db app",
  "a up db app, a stop db, b up db, a up db app",
  "a up db app, a rm db, b up db, a up db app",
  "a up db app, b up db, a rm db, a waits, a up db app",
])("keeps the name on b: %s", (story) => {
  expect(after(story)).toEqual(["a/db"]);
});

it.each([
  "a up db app, b up db app, c up app db",
  "a up db app, b up db app, b down, b up db app, a down, a up app db",
  "a up db app, b up db app, a stop db, a waits, a up db",
  "a up db app, b up db app, b rm db, b up db",
  "a up db app, a stop app db, b up db app, a up app db",
  "a up db app, b up db, a restart db, a down, a up db app",
  "a up site, b up db, c up site",
  `${SPLIT}, c up app`,
  `${SPLIT}, b down, c up db`,
  `${SPLIT}, b down, a down, a up db app`,
  `${SPLIT}, b offline, b restart db, b rm db, b up db`,
  `${SPLIT}, c up db, b down, c down, c up db`,
])("lets every copy have it: %s", (story) => {
  expect(after(story)).toEqual([]);
});

it("takes nothing from a copy that ran before its host was upgraded", () => {
  after(SPLIT);
  claims.set("c", { names: ["db"], networks: [], services: [] });
  expect(after("c up db")).toEqual([]);
});

it.each([
  [`${SPLIT}, a down, b down, a up db app, b up db`, true],
  ["a up db app, b up db app", false],
  ["a up db app, b up db, b stop db", false],
])("after %s, a warning of two copies is %s", (story, expected) => {
  after(story);
  expect(isRival(claims.get("a")!, claims.get("b")!, "db")).toBe(expected);
});

it.each([
  ["shop.example.com", true],
  ["other.example.com", false],
])("when a serves shop.example.com and b %s, each with its own database, a warning of two copies is %s", (domain, expected) => {
  after("a up db app, b up db app");
  const serving = (host: string, name: string): Claim =>
    ({ ...claims.get(host)!, services: [{ domains: [{ name }] }] }) as unknown as Claim;
  expect(isRival(serving("a", "shop.example.com"), serving("b", domain), "db")).toBe(expected);
});
