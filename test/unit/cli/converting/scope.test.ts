// What a conversion touches. test/support/converting has the whole command with real Dockers.
import { describe, expect, it } from "vitest";
import { apartFromWeft, type Config } from "../../../../src/cli/compose/config.ts";
import { type Container, type Network, nameOf } from "../../../../src/cli/compose/docker.ts";
import { hasOnlyWeftSettings } from "../../../../src/cli/compose/without-compose.ts";
import { byHand } from "../../../../src/cli/converting/refusal.ts";
import { type Scope, scopeOf } from "../../../../src/cli/converting/scope.ts";
import { type Goal, plainWish } from "../../../../src/cli/converting/wish.ts";
import { container, network } from "../../../support/converting/answers.ts";

interface Scene {
  readonly containers?: readonly Container[];
  readonly others?: readonly Container[];
  readonly networks?: readonly Network[];
  readonly config?: Partial<Config>;
  readonly goal?: Goal;
}

function scope({ containers = [container("web")], others = [], networks = [network("default")], config, goal = "weft" }: Scene): Scope {
  const services = { web: {}, app: {}, home: {}, backup: {} };
  return scopeOf({ name: "shop", containers, others, networks }, { services, ...config }, plainWish(goal), {
    sleepers: new Map(),
    conversion: null,
  });
}

const changes = (scene: Scene): string[] => scope(scene).networks.map(({ name, to }) => `${name} ${to.driver} ${to.ipam}`);
const ON_WEFT = { networks: [network("default", { Driver: "weft" })], config: { networks: { default: { driver: "weft" } } } };

describe("the networks", () => {
  it.each<[string, Scene, string[]]>([
    ["a bridge", {}, ["shop_default weft default"]],
    ["a bridge for the cluster", { goal: "cluster" }, ["shop_default weft weft"]],
    ["a bridge that the files have already changed", { config: ON_WEFT.config }, ["shop_default weft default"]],
    [
      "an ipam line that waits",
      { ...ON_WEFT, config: { networks: { default: { driver: "weft", ipam: { driver: "weft" } } } } },
      ["shop_default weft weft"],
    ],
    ["a converted one", ON_WEFT, []],
    ["a converted one that goes back", { ...ON_WEFT, goal: "bridge" }, ["shop_default bridge default"]],
    ["macvlan", { networks: [network("default", { Driver: "macvlan" })], config: { networks: { default: { driver: "macvlan" } } } }, []],
    ["an external one", { config: { networks: { default: { external: true, name: "shop_default" } } } }, []],
    ["one that Compose has only found", { networks: [network("default", { Labels: {} })] }, []],
  ])("%s", (_, scene, expected) => expect(changes(scene)).toEqual(expected));

  it("stay while other containers run on them, including the project's orphans and one-off containers", () => {
    for (const scene of [
      { others: [container("app", { project: "wiki" })] },
      { others: [container("job", { labels: { oneoff: "True" } })] },
      { containers: [container("web"), container("removed")] },
    ])
      expect(scope(scene)).toMatchObject({ networks: [], containers: [], held: [{ name: "shop_default" }], obstacles: [] });
  });

  it("take the stopped containers of others along", () => {
    const guest = container("app", { project: "wiki", status: "exited" });
    expect(scope({ others: [guest] })).toMatchObject({ guests: [guest], held: [] });
  });
});

describe("with --cluster, a network that has both drivers", () => {
  const SPANNING = { driver: "weft", ipam: { driver: "weft" } };
  const TYPED = { ...SPANNING, labels: { "weft-project-id": "mine" } };
  const live = network("default", { Driver: "weft", IPAM: { Driver: "weft", Config: [] } });
  const withId = { ...live, Labels: { ...live.Labels, ...TYPED.labels } };
  const scopeFor = (defined: object, one: Network): Scope =>
    scope({ goal: "cluster", networks: [one], config: { networks: { default: defined } } });

  it("is recreated for an id that the user has typed", () => {
    expect(scopeFor(TYPED, live).networks).toMatchObject([{ changes: ["the label weft-project-id: not set -> mine"] }]);
    expect(scopeFor(TYPED, live).containers.map(nameOf)).toEqual(["shop-web-1"]);
  });

  it("neither gets an id nor loses one", () => {
    expect([scopeFor(SPANNING, live), scopeFor(SPANNING, withId), scopeFor(TYPED, withId)].flatMap((one) => one.networks)).toEqual([]);
  });

  it("gets no other setting", () => {
    const { obstacles } = scopeFor({ ...TYPED, driver_opts: { "weft.gateway": "true" } }, live);
    expect(obstacles).toEqual([expect.stringContaining("(weft.gateway: not set -> true)")]);
  });

  it("has its id among Weft's settings", () => {
    expect(apartFromWeft({ services: { web: {} }, networks: { default: TYPED } })).toBe(apartFromWeft({ services: { web: {} } }));
    expect(hasOnlyWeftSettings([["override.yaml", Buffer.from("networks: { default: { labels: [weft-project-id=mine] } }")]])).toBe(true);
  });
});

it("recreates the containers on these networks and those that lean on them, but no others", () => {
  const containers = [
    container("web"),
    container("app", { networks: [], host: { NetworkMode: "container:id-shop-web" } }),
    container("backup", { networks: ["none"], host: { VolumesFrom: ["id-shop-app:ro"] } }),
    container("home", { networks: ["host"] }),
  ];
  expect(scope({ containers }).containers.map(nameOf)).toEqual(["shop-web-1", "shop-app-1", "shop-backup-1"]);
});

it.each<[Scene, string]>([
  [{ containers: [container("web", { status: "paused" })] }, "docker unpause shop-web-1"],
  [
    { networks: [network("default", { Internal: true })] },
    "shop_default (internal: true -> false): make them match, or run `weft project apply shop`",
  ],
  [{ config: { networks: { default: { ipam: { config: [{ subnet: "10.0.0.0/24" }] } } } } }, "172.18.0.0/16 -> 10.0.0.0/24"],
  [{ others: [container("app", { project: "wiki" })], config: ON_WEFT.config }, "in use by the project wiki"],
  [{ others: [container("app", { project: "wiki", networks: [], host: { NetworkMode: "container:id-shop-web" } })] }, "the project wiki"],
])("finds obstacle %#", (scene, text) => expect(scope(scene).obstacles).toEqual([expect.stringContaining(text)]));

it.each<[object, string[], string[]]>([
  [{ driver_opts: { "weft.gateway": "true" } }, ["weft.gateway: not set -> true"], ["172.18.0.0/16"]],
  [{ ipam: { config: [{ subnet: "10.0.0.0/24" }] } }, ["subnet: 172.18.0.0/16 -> 10.0.0.0/24"], []],
  [{ enable_ipv6: true, labels: { a: "$$b" } }, ["enable_ipv6: false -> true", "the label a: not set -> $b"], ["172.18.0.0/16"]],
])("applies %j, and keeps the subnets that it doesn't replace", (settings, changes, keptSubnets) => {
  expect(scope({ ...ON_WEFT, goal: "files" }).networks).toEqual([]);
  const config = { networks: { default: { driver: "weft", ...settings } } };
  expect(scope({ ...ON_WEFT, config, goal: "files" }).networks).toMatchObject([{ changes, keptSubnets }]);
});

it("expects ports to close only for the settings that move them", () => {
  const options = { "com.docker.network.bridge.gateway_mode_ipv6": "routed", "com.docker.network.driver.mtu": "1400" };
  const config = { networks: { default: { driver: "weft", enable_ipv6: true, internal: true, driver_opts: options } } };
  expect(scope({ ...ON_WEFT, config, goal: "files" }).networks[0]!.portChanges).toEqual([
    "internal: false -> true",
    "com.docker.network.bridge.gateway_mode_ipv6: not set -> routed",
  ]);
});

it("prints the lines for its own bridge, and none for a network that another project uses", () => {
  const others = [container("app", { project: "wiki", networks: ["shop_proxy"] })];
  const project = { name: "shop", containers: [container("web")], others, networks: [network("default"), network("proxy")] };
  const lines = byHand({ project, wish: plainWish("weft"), env: {} });
  expect(lines.filter((line) => line.startsWith(" "))).toEqual([
    "  networks:",
    '    default: { driver: weft, driver_opts: { weft.ports.masquerade: "true" } }',
    "  docker compose -p shop --profile '*' stop; docker network rm shop_default; docker compose -p shop up -d --force-recreate",
  ]);
});
