// Which id a project gets, what is recreated for it, and which services get an owner's label.
import { describe, expect, it } from "vitest";
import { parse } from "yaml";
import { apartFromWeft, type Config, type NetworkConfig } from "../../../../src/cli/compose/config.ts";
import { type Network, nameOf } from "../../../../src/cli/compose/docker.ts";
import type { Project } from "../../../../src/cli/compose/project.ts";
import { hasOnlyWeftSettings } from "../../../../src/cli/compose/without-compose.ts";
import { downgradeSetting, ownerSetting } from "../../../../src/cli/converting/drivers/settings.ts";
import { chooseIdentity, type Identity, NO_IDENTITY, newId } from "../../../../src/cli/converting/identity.ts";
import { ownerSettings } from "../../../../src/cli/converting/owners.ts";
import type { IdAnswer } from "../../../../src/cli/converting/record.ts";
import { inPanel } from "../../../../src/cli/converting/refusal.ts";
import { type Scope, scopeOf } from "../../../../src/cli/converting/scope.ts";
import { type Goal, plainWish } from "../../../../src/cli/converting/wish.ts";
import { container, network } from "../../../support/converting/answers.ts";

interface Scene {
  readonly goal?: Goal;
  readonly files?: Readonly<Record<string, NetworkConfig>>;
  readonly live?: readonly Network[];
  /** Undefined: the daemon mustn't be asked. */
  readonly answer?: Partial<IdAnswer>;
  readonly clusterId?: string;
}

const LABEL = "weft-project-id";
const NEW_ID = expect.stringMatching(/^[a-z][a-z0-9]{11}$/);
const OLDER = "host b runs an older Weft: upgrade it";
const SPANNING: NetworkConfig = { driver: "weft", ipam: { driver: "weft" } };

const withId = (id: string): NetworkConfig => ({ ...SPANNING, labels: { [LABEL]: id } });

function spanning(key: string, id?: string): Network {
  const plain = network(key, { Driver: "weft", IPAM: { Driver: "weft", Config: [] } });
  return id === undefined ? plain : { ...plain, Labels: { ...plain.Labels, [LABEL]: id } };
}

const WITHOUT_ID: Scene = { files: { default: SPANNING }, live: [spanning("default")] };
const TYPED: Scene = { files: { default: withId("mine") }, live: [spanning("default")] };
const RUNNING: Scene = { files: { default: withId("mine") }, live: [spanning("default", "mine")] };
const UPDATED: Scene = { files: { default: SPANNING }, live: [spanning("default", "mine")] };

const configOf = ({ files = {} }: Scene): Config => ({ services: { web: {}, db: {} }, networks: files });
const projectOf = ({ live = [network("default")] }: Scene): Project => ({
  name: "shop",
  containers: [container("web")],
  others: [],
  networks: live,
});

function identity(scene: Scene): Promise<Identity> {
  const checkId = async (): Promise<IdAnswer> => {
    expect(scene.answer).toBeDefined();
    return { id: "", whyNone: "", refusal: "", ...scene.answer };
  };
  return chooseIdentity(
    { project: projectOf(scene), wish: plainWish(scene.goal ?? "cluster"), checkId },
    configOf(scene),
    scene.clusterId ?? "",
  );
}

describe("the id", () => {
  it.each<[string, Scene, Partial<Identity>]>([
    ["is new for a bridge", { answer: {} }, { id: NEW_ID }],
    ["is new for a project that spans the cluster", { ...WITHOUT_ID, answer: {} }, { id: NEW_ID }],
    ["is new in place of an empty one", { files: { default: withId("") }, answer: {} }, { id: NEW_ID }],
    ["is the cluster's", { ...WITHOUT_ID, clusterId: "theirs", answer: { id: "theirs" } }, { id: "theirs" }],
    ["is none beside older hosts", { answer: { whyNone: OLDER } }, { whyNone: OLDER }],
    ["is that of the files", { ...TYPED, answer: {} }, { id: "mine" }],
    ["is that of any network in the files", { files: { back: { labels: { [LABEL]: "mine" } } }, answer: {} }, { id: "mine" }],
    ["is that of the files beside older hosts", { ...TYPED, answer: { whyNone: OLDER } }, { id: "mine", whyNone: OLDER }],
    [
      "is that of the files, although the cluster has another",
      { ...TYPED, clusterId: "theirs", answer: { id: "theirs" } },
      { id: "mine", otherId: "theirs" },
    ],
    ["is that of copied files on a new host", { ...TYPED, clusterId: "mine", answer: { whyNone: "it is a stranger" } }, { id: "mine" }],
    ["is none for a stranger", { clusterId: "theirs", answer: { whyNone: "it is a stranger" } }, { whyNone: "it is a stranger" }],
    ["stays", RUNNING, { id: "mine" }],
    ["is put back after an update", { ...UPDATED, answer: {} }, { id: "mine" }],
    ["is put back while the user has to choose", { ...UPDATED, answer: { refusal: "two copies are in use: choose" } }, { id: "mine" }],
    ["waits until the files have their drivers back", { live: [spanning("default")] }, { whyNone: expect.stringContaining("have lost") }],
    ["is none without --cluster", { files: { default: SPANNING }, goal: "weft" }, {}],
    ["is none for an external network", { files: { default: { external: true, name: "shop_default" } } }, {}],
    ["is none with --undo", { ...RUNNING, goal: "bridge" }, {}],
    ["is that of the files for apply", { ...TYPED, goal: "files", answer: {} }, { id: "mine" }],
    ["isn't made up by apply", { ...WITHOUT_ID, goal: "files" }, {}],
  ])("%s", async (_, scene, expected) => {
    expect(await identity(scene)).toEqual({ ...NO_IDENTITY, ...expected });
  });

  it.each<[Scene, RegExp]>([
    [{ files: { default: withId("my shop") } }, /default has the invalid weft-project-id "my shop".*up to 64 letters.*Correct it/s],
    [{ files: { default: withId("a".repeat(65)) }, goal: "files" }, /invalid/],
    [{ files: { default: withId("a"), back: withId("b") } }, /a on default, b on back.*Give all these networks the same/s],
    [{ ...WITHOUT_ID, answer: { refusal: "two copies are in use: choose" } }, /because two copies are in use: choose\./],
    [{ ...TYPED, answer: { refusal: "two copies are in use: choose" } }, /because two copies are in use: choose\./],
    [{ ...TYPED, goal: "files", answer: { refusal: "two copies are in use: choose" } }, /because two copies are in use: choose\./],
  ])("is refused in case %#", async (scene, message) => {
    await expect(identity(scene)).rejects.toThrow(message);
  });

  it("is text for both versions of YAML, whichever letter precedes its digits", () => {
    for (let first = 0; first < 26; first++) {
      const draws: number[] = [first];
      const id = newId((count) => (draws.pop() ?? count - 1) % count);
      expect(id).toMatch(/^[a-z]9{11}$/);
      expect(parse(id, { version: "1.1" })).toBe(id);
      expect(parse(id, { version: "1.2" })).toBe(id);
    }
  });

  it("counts as one of Weft's settings", () => {
    expect(apartFromWeft(configOf(TYPED))).toBe(apartFromWeft(configOf({})));
    expect(hasOnlyWeftSettings([["override.yaml", Buffer.from(`networks: { default: { labels: [${LABEL}=mine] } }`)]])).toBe(true);
  });
});

describe("for the id, --cluster", () => {
  const CHANGE = `the label ${LABEL}: not set -> mine`;
  const scope = (scene: Scene, id = "mine"): Scope =>
    scopeOf(projectOf(scene), configOf(scene), plainWish("cluster"), { sleepers: new Map(), conversion: null }, id);

  it("recreates a network that lacks it, and only the containers that this host has", () => {
    expect(scope(WITHOUT_ID).networks).toMatchObject([{ idChange: CHANGE, changes: [] }]);
    expect(scope(WITHOUT_ID).containers.map(nameOf)).toEqual(["shop-web-1"]);
    expect(scope(TYPED).networks).toMatchObject([{ idChange: CHANGE, changes: [CHANGE] }]);
  });

  it("only changes the files if no network lacks it", () => {
    expect(scope(UPDATED)).toMatchObject({ networks: [{ isKept: true }], containers: [] });
    const unused: Scene = { ...RUNNING, files: { ...RUNNING.files, back: SPANNING } };
    expect(scope(unused)).toMatchObject({ networks: [{ key: "back", isKept: true }], containers: [] });
  });

  it("changes nothing if the project has it, or gets none", () => {
    expect(scope(RUNNING).networks).toEqual([]);
    expect(scope(WITHOUT_ID, "").networks).toEqual([]);
  });

  it("applies no other setting of the network", () => {
    const files = { default: { ...SPANNING, driver_opts: { "weft.gateway": "true" } } };
    expect(scope({ ...WITHOUT_ID, files }).obstacles).toEqual([expect.stringContaining("(weft.gateway: not set -> true)")]);
  });

  it("names the line for a panel", () => {
    expect(inPanel({ project: projectOf(WITHOUT_ID), wish: plainWish("cluster"), env: {} })[0]).toContain(`labels: { ${LABEL}: ID }`);
    expect(inPanel({ project: projectOf(RUNNING), wish: plainWish("cluster"), env: {} })).toEqual([
      "It has no network of its own to change.",
    ]);
  });
});

describe("weft.copies", () => {
  const services: Config["services"] = {
    db: {},
    site: { labels: { "weft.domain": "shop.example.com" } },
    member: { labels: { "weft.service": "shop" } },
    chosen: { labels: { "weft.domain": "shop.example.com", "weft.copies": "true" } },
    apart: { labels: { "weft.domain": "shop.example.com" }, networks: { back: null } },
    stateless: { labels: { "weft.domain": "shop.example.com" } },
  };
  const WITH_DATA = ["db", "site", "member", "chosen", "apart", "removed"];

  it("is only written for a downgrade if the project has an id", () => {
    const settings = ownerSettings({ services }, { ...NO_IDENTITY, id: "mine" }, WITH_DATA, ["default"]);
    expect(settings).toEqual(["member", "site"].map(downgradeSetting));
  });

  it.each(["", "mine"])("is written for all data beside older hosts, with the id %j", (id) => {
    const settings = ownerSettings({ services }, { ...NO_IDENTITY, id, whyNone: OLDER }, WITH_DATA, ["default"]);
    expect(settings).toEqual(["db", "member", "site"].map(ownerSetting));
  });
});
