// Whether converting goes on, asks or refuses, for each answer of the daemon.
import { beforeEach, describe, expect, it } from "vitest";
import type { PreviewDataRequest } from "../../../../src/api/generated/weft/v1/PreviewDataRequest.ts";
import { forbidden, invalidArgument } from "../../../../src/base/errors.ts";
import type { Resolved } from "../../../../src/cli/compose/compose.ts";
import type { Config, NetworkConfig } from "../../../../src/cli/compose/config.ts";
import type { Network } from "../../../../src/cli/compose/docker.ts";
import { requireMembership, Undecided } from "../../../../src/cli/converting/membership.ts";
import type { Request } from "../../../../src/cli/converting/request.ts";
import { scopeOf } from "../../../../src/cli/converting/scope.ts";
import { commandFor, plainWish, type Wish } from "../../../../src/cli/converting/wish.ts";
import { container, network } from "../../../support/converting/answers.ts";

interface Scene {
  readonly wish?: Partial<Wish>;
  readonly defined?: NetworkConfig;
  readonly live?: Network;
  readonly status?: string;
  /** As PreviewData has it. An error is thrown. */
  readonly membership?: string | Error;
  /** As PreviewShare has it. */
  readonly now?: string | Error;
  readonly role?: string;
  readonly hasOlderRules?: boolean;
  /** What the user types. Absent: there is no terminal. */
  readonly typed?: string | null;
}

const SPANNING: NetworkConfig = { driver: "weft", ipam: { driver: "weft" } };
const LIVE = network("default", { Driver: "weft", IPAM: { Driver: "weft", Config: [] } });
const WAITING: Scene = { membership: "waiting", now: "waiting" };
const EXPLANATION = "The daemon explains it.";

let asked: PreviewDataRequest[];
let question: string;
beforeEach(() => {
  asked = [];
});

function check({ defined = {}, live = network("default"), membership = "member", status = "running", ...scene }: Scene): Promise<boolean> {
  const config: Config = { services: { db: { image: "postgres" } }, networks: { default: defined } };
  const request = {
    docker: { image: async () => ({}) },
    project: { name: "shop", containers: [container("db", { status })], others: [], networks: [live] },
    wish: { ...plainWish("cluster"), ...scene.wish },
    facts: { sleepers: new Map(), conversion: null, layout: { services: [{ name: "shop/db", hasOlderRules: scene.hasOlderRules }] } },
    ask: scene.typed === undefined ? null : type,
    async previewData(one: PreviewDataRequest): Promise<object> {
      asked.push(one);
      if (membership instanceof Error) throw membership;
      return { membership, explanation: EXPLANATION, services: [{ name: "db", role: scene.role }] };
    },
    previewShare: async () =>
      scene.now instanceof Error
        ? Promise.reject(scene.now)
        : {
            membership: scene.now ?? "member",
            hosts: ["a"],
            spares: [{ service: "db", owner: "a", unusedPath: "/data" }],
            hostOnlyNetworks: live === LIVE ? ["shop_default"] : [],
          },
  } as unknown as Request;
  async function type(text: string): Promise<string | null> {
    question = text;
    return scene.typed ?? null;
  }
  const resolved = { compose: { invocation: { name: "shop", folder: "/srv/shop" } }, config } as Resolved;
  return requireMembership(request, resolved, scopeOf(request.project, config, request.wish, request.facts));
}

async function answered(scene: Scene): Promise<Wish> {
  const error = await check(scene).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(Undecided);
  return await (error as Undecided).askUser();
}

it("asks the daemon about the networks as they will be", async () => {
  expect(await check({ defined: { labels: { "weft-project-id": "mine" } } })).toBe(true);
  expect(asked).toMatchObject([
    { name: "shop", ids: ["mine"], services: [{ name: "db", spans: true }], folder: "/srv/shop", shared: false },
    { shared: true },
  ]);
});

it.each<[string, Scene]>([
  ["a conversion for this host", { wish: { goal: "weft" } }],
  ["going back", { wish: { goal: "bridge" }, defined: SPANNING, live: LIVE }],
  ["applying nothing", { wish: { goal: "files" }, defined: SPANNING, live: LIVE }],
  ["a copy that is to be separate", { wish: { choice: "separate" } }],
])("needs no choice for %s", async (_, scene) => {
  await check({ ...WAITING, ...scene });
  expect(asked).toEqual([]);
});

it.each(["separate", "other"])("lets a copy that is %s have other network settings", async (membership) => {
  expect(await check({ membership })).toBe(false);
});

describe("on a host that waits", () => {
  it.each<[string, Scene]>([
    ["--cluster on the bridge", {}],
    ["--cluster on a network from before joining", { defined: SPANNING, live: LIVE }],
    ["converting with a copied ipam line", { wish: { goal: "weft" }, defined: SPANNING }],
    ["applying", { wish: { goal: "files", networks: ["shop_default"] }, defined: SPANNING, live: LIVE }],
  ])("refuses %s, and names both commands", async (_, scene) => {
    await expect(check({ ...WAITING, ...scene })).rejects.toThrow(
      /on a\.\n.*db on this host is a spare.*at \/data on this host stays, but goes unused.*^ {2}weft project share shop$.*^ {2}weft project separate shop$/ms,
    );
  });

  it("takes the answer in a terminal, after showing what sharing does", async () => {
    expect(await answered({ ...WAITING, typed: "separate" })).toEqual({ ...plainWish("cluster"), choice: "separate" });
    expect(question).toContain("clients use the data on a");
    const wish = await answered({ ...WAITING, defined: SPANNING, live: LIVE, typed: "share" });
    expect(wish).toMatchObject({ choice: "shared", networks: ["shop_default"] });
    expect(commandFor("shop", { ...wish, files: ["live.yaml"] })).toBe("weft project share shop -f live.yaml");
  });

  it.each(["", "y", "s", null])("takes %j for no choice", async (typed) => {
    await expect(answered({ ...WAITING, typed })).rejects.toThrow("project shop stays as it is");
  });
});

it.each<[string, Scene]>([
  ["a start that the daemon refuses for another reason", { membership: "waiting", typed: "share" }],
  ["such a start after sharing", { ...WAITING, wish: { choice: "shared" } }],
  ["sharing with another id", { membership: "other", wish: { choice: "shared" } }],
  ["a member's spare that would idle", { role: "idle" }],
  ["a spare that would idle", { role: "idle", wish: { choice: "shared" } }],
])("refuses %s, with the daemon's explanation", async (_, scene) => {
  await expect(check(scene)).rejects.toThrow(`project shop stays as it is.\n${EXPLANATION}`);
});

it("says how to get from another id to the cluster's", async () => {
  await expect(check({ membership: "waiting", now: forbidden("it has another id") })).rejects.toThrow(
    /project separate shop.*again.*project share shop/,
  );
});

it("accepts a spare that would idle if it stays stopped, or is from before the upgrade", async () => {
  expect(await check({ role: "idle", status: "exited" })).toBe(true);
  expect(await check({ role: "idle", hasOlderRules: true })).toBe(true);
});

it("refuses an id that the daemon finds invalid", async () => {
  await expect(check({ membership: invalidArgument("invalid weft-project-id") })).rejects.toThrow(
    /stays as it is.*invalid weft-project-id/s,
  );
});
