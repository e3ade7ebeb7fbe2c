// Containers that don't start on a project's own network: those on an external network, those of `docker compose run`, and podman's.
import { describe, expect, it } from "vitest";
import { ownerOf, told } from "../../../support/projects/stories.ts";
import { DataStory, labelsIn, serviceIn } from "../../../support/sim/data-stories.ts";
import { type ComposeServices, SPANNING } from "../../../support/sim/sim-compose.ts";

const CHOOSE = /`weft project share shop`.*`weft project separate shop`/;
const APPS = { external: "apps" };
const ONE_OFF = { app: { "com.docker.compose.oneoff": "True" } };

const fileOf = (words: string): ComposeServices => Object.fromEntries(words.split(" ").map((word) => [serviceIn(word), labelsIn(word)]));

async function up(story: DataStory, host: string, file: ComposeServices, on: string | typeof APPS = APPS): Promise<void> {
  await story.cluster.finish(story.at(host).compose.upOnly("shop", file, on));
  await story.cluster.settle();
}

/** Host a runs the project on the cluster's network `apps`. */
async function onExternalNetwork(words = "db api app:site"): Promise<DataStory> {
  const story = await DataStory.begin("a b l");
  await story.cluster.finish(story.at("a").on.controller.networks.create({ name: "apps", driver: "overlay" }));
  await up(story, "a", fileOf(words));
  return story;
}

describe("on an external network of the cluster", () => {
  it("a second host's containers only start after `share`", async () => {
    const story = await onExternalNetwork();
    await expect(up(story, "b", fileOf("db app:site"))).rejects.toThrow(CHOOSE);
    expect([story.at("b").on.controller.sandboxes.list(), await story.members("shop-app")]).toEqual([[], "a"]);
    await story.tell("b share, b start");
    expect([story.databases(), await story.members("shop-app")]).toEqual(["a>a b>a", "a b"]);
  });

  it("a separate copy only uses its own containers, and gets no visitors", async () => {
    const story = await onExternalNetwork();
    await story.tell("b separate");
    await up(story, "b", fileOf("db app:site"));
    expect([story.databases(), story.finds("a", "app"), await story.members("shop-app")]).toEqual(["a>a b>b", "a", "a"]);
    expect(story.finds("b", "api")).not.toBe("a");
    await story.tell("b rm db, a stop app");
    expect([story.databases(), story.finds("a", "app", "shop-db-1")]).toEqual(["b>", ""]);
  });

  it("a separate copy that starts first doesn't answer for the cluster's project", async () => {
    const story = await DataStory.begin("a b");
    await story.cluster.finish(story.at("a").on.controller.networks.create({ name: "apps", driver: "overlay" }));
    await story.tell("b separate");
    await up(story, "b", fileOf("db app"));
    await up(story, "a", fileOf("db app"));
    expect([story.databases(), ownerOf(story)]).toEqual(["a>a b>b", "a"]);
  });
});

describe("a network from `docker network create`", () => {
  const create = async (story: DataStory, host: string): Promise<boolean> => {
    const settings = { options: {}, subnets: [], internal: false, enableIpv4: true, enableIpv6: false };
    const claim = story.at(host).on.controller.projects.claimNetwork({ project: "apps", composeName: "apps", ...settings });
    return (await story.cluster.finish(claim)).cluster;
  };

  it("spans the hosts without a choice, but the projects on it need one", async () => {
    const story = await DataStory.begin("a b");
    expect([await create(story, "a"), await create(story, "b")]).toEqual([true, true]);
    await up(story, "a", fileOf("db app"));
    await expect(up(story, "b", fileOf("app"))).rejects.toThrow(CHOOSE);
    await story.tell("b share, b start");
    expect([story.databases(), story.codes()]).toEqual(["a>a b>a", []]);
  });

  it("is reported if it is from before the join, until it is separated", async () => {
    const story = await told("b lists", "a");
    expect([await create(story, "a"), await create(story, "b")]).toEqual([true, false]);
    await story.tell("b join");
    expect(story.codes()).toEqual(["b project-not-joined"]);
    await story.cluster.finish(story.at("b").on.controller.projects.choose("apps", "separate"));
    expect(story.codes()).toEqual([]);
  });

  it("stays on a host that has separated it", async () => {
    const story = await DataStory.begin("a b");
    await story.cluster.finish(story.at("b").on.controller.projects.choose("apps", "separate"));
    expect([await create(story, "a"), await create(story, "b")]).toEqual([true, false]);
  });
});

describe.each([
  ["the project's network", SPANNING, () => told("a up db app", "a b l")],
  ["an external network", APPS, () => onExternalNetwork("db app")],
])("`docker compose run --no-deps` on %s", (_, network, begin) => {
  it.each(["b", "l"])("is refused on %s, and doesn't reach the cluster's database after `separate`", async (host) => {
    const story = await begin();
    await expect(up(story, host, ONE_OFF, network)).rejects.toThrow(CHOOSE);
    await story.tell(`${host} rm, ${host} separate`);
    await up(story, host, ONE_OFF, network);
    expect(["", "outside"]).toContain(story.finds(host, "db"));
  });

  it("reaches it on a laptop after `share`", async () => {
    const story = await begin();
    await story.tell("l share");
    await up(story, "l", ONE_OFF, network);
    expect(story.finds("l", "db")).toBe("a");
  });
});

it("`docker compose run --no-deps` stays on the network of a project from before the join", async () => {
  const story = await told("a up db app, l up db, l join, l stop db", "a");
  await up(story, "l", ONE_OFF, SPANNING);
  expect(story.finds("l", "db")).toBe("");
});

describe("podman's copies, which can't be refused", () => {
  async function startWithPodman(story: DataStory, host: string, words: string): Promise<void> {
    const { controller, namespaces } = story.at(host).on;
    const { containers, networks, sandboxes } = controller;
    const network = networks.inspect("apps").network.id;
    const start = async (service: string, own: ComposeServices[string]): Promise<void> => {
      const [name, namespacePath] = [`shop-${service}-1`, `/run/netns/${service}`];
      const labels = { "com.docker.compose.project": "shop", "com.docker.compose.service": service, ...own };
      namespaces.addForeign(namespacePath);
      const link = await containers.attach({ engine: "podman", namespacePath, name, attach: { network } });
      const { sandbox, endpoints } = sandboxes.list().find((one) => one.sandbox.name === name)!;
      namespaces.moveHostLink(link, namespacePath, "eth0", endpoints[0]!.endpoint.mac!);
      await containers.settle();
      await containers.describe(sandbox.id, { name, hostname: name, labels, aliases: [service], network });
      await containers.followDomainLabels();
    };
    for (const [service, labels] of Object.entries(fileOf(words))) await story.cluster.finish(start(service, labels));
    await story.tell(`${host} waits`);
  }

  it("stay out of the names and services until `share`", async () => {
    const story = await onExternalNetwork();
    await startWithPodman(story, "b", "db app:site");
    const seen = async (): Promise<string[]> => [story.finds("a", "db"), story.finds("b", "db"), await story.members("shop-app")];
    expect([await seen(), story.finds("a", "app"), story.codes()]).toEqual([["a", "b", "a"], "a", ["b project-waiting"]]);
    expect(story.finds("b", "api")).not.toBe("a");
    await story.tell("b share, b waits");
    expect([await seen(), story.finds("b", "api")]).toEqual([["a", "a", "a b"], "a"]);
  });

  it("have the project if they are the first", async () => {
    const story = await DataStory.begin("a b");
    await story.cluster.finish(story.at("a").on.controller.networks.create({ name: "apps", driver: "overlay" }));
    await story.cluster.settle();
    await startWithPodman(story, "b", "app:site");
    await expect(up(story, "a", fileOf("app:site"))).rejects.toThrow(CHOOSE);
    expect([await story.members("shop-app"), story.codes()]).toEqual(["b", []]);
  });
});
