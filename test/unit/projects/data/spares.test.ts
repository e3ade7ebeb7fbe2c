// What a spare may do: the rules and gates that its host declares. test/nightly/projects-spares.test.ts sends real traffic.
import { describe, expect, it, onTestFinished, vi } from "vitest";
import type { WeftError } from "../../../../src/base/errors.ts";
import { render } from "../../../../src/base/phrase.ts";
import { NO_GRANDFATHERING } from "../../../../src/controller/state/grandfathering.ts";
import { admits } from "../../../../src/nat/gates.ts";
import { bareAddress } from "../../../../src/net/text.ts";
import { CALLER_LISTS } from "../../../../src/policy/rules.ts";
import type { Labels } from "../../../../src/projects/labels.ts";
import { dependsOnOf } from "../../../../src/records/projects.ts";
import type { PublishedPort } from "../../../../src/records/records.ts";
import { DataStory } from "../../../support/sim/data-stories.ts";
import { earlierVersion } from "../../../support/sim/earlier-hosts.ts";
import { type ComposeServices, READ_ONLY, VOLUME, WITHOUT_PORTS } from "../../../support/sim/sim-compose.ts";

const earlier = await earlierVersion();

const INTERNET = ["198.51.100.7", "2001:db8::7"];

async function told(steps: string): Promise<DataStory> {
  const story = await DataStory.begin("a b");
  await story.tell(steps);
  return story;
}

const containerOn = (story: DataStory, host: string, service: string) =>
  story
    .at(host)
    .on.controller.sandboxes.list()
    .find(({ sandbox }) => sandbox.name === `shop-${service}-1`)!;

const endpointOn = (story: DataStory, host: string, service: string) => containerOn(story, host, service).endpoints[0]!.endpoint;
const addressOn = (story: DataStory, host: string, service: string): string => bareAddress(endpointOn(story, host, service).ipv4!);

/** As in the engine, each egress list needs a rule for the address. */
function maySend(story: DataStory, host: string, service: string, address: string): boolean {
  const { datapath } = story.at(host).on;
  const { id } = endpointOn(story, host, service);
  const lists = datapath.all("limits").flatMap(({ port, lists }) => (port === id ? lists.split(" ").map(Number) : []));
  const rules = datapath.all("rules").filter(({ port }) => port === id);
  return lists.every((list) => list >= CALLER_LISTS || rules.some((rule) => rule.list === list && admits([rule.prefix], address)));
}

/** The containers to which the host's database may connect: "a/app b/app". */
function reachedBy(story: DataStory, host: string): string {
  const all = story.alive.flatMap((name) =>
    story
      .at(name)
      .compose.runningOf("shop")
      .map((service) => [name, service] as const),
  );
  const others = all.filter(([name, service]) => name !== host || service !== "db");
  const reached = others.filter(([name, service]) => maySend(story, host, "db", addressOn(story, name, service)));
  return reached
    .map((names) => names.join("/"))
    .sort()
    .join(" ");
}

describe("a spare's connections", () => {
  it.each([
    ["b up db app", "b/app b/db", ""],
    ["b up db, a up api, b up api", "a/api b/api b/db", ""],
    ["b up db, b restart", "b/db", ""],
    ["b up db, b reboot", "b/db", ""],
    ["b up db, a move shop/db b force", "", "a/db"],
  ])("after %s, the owner reaches %j, and the spare %j", async (steps, fromA, fromB) => {
    const story = await told(`a up db, b share, ${steps}`);
    expect([reachedBy(story, "a"), reachedBy(story, "b")]).toEqual([fromA, fromB]);
  });

  it.each([
    ["go on for a spare from before the upgrade", "a up db app:site, b up db app:site, b upgrade, b lists", true],
    ["end for an older container that only becomes a spare now", "a up db app, b up db app, b upgrade, b lists, b share", false],
  ])("%s", async (_, steps, isOpen) => {
    const story = await DataStory.begin("a b", { a: earlier, b: earlier });
    vi.spyOn(NO_GRANDFATHERING, "predates").mockReturnValue(true);
    onTestFinished(() => void vi.restoreAllMocks());
    await story.tell(`${steps}, a upgrade, a lists`);
    expect(maySend(story, "b", "db", addressOn(story, "a", "db"))).toBe(isOpen);
  });

  it("aren't limited for a copy", async () => {
    const story = await told("a up db:copies, b share, b up db:copies");
    expect([reachedBy(story, "a"), reachedBy(story, "b")]).toEqual(["b/db", "a/db"]);
  });

  it("reach the internet, itself and other sandboxes, but no VIP of its project", async () => {
    const story = await told("a up db app:site, b share, b up db");
    const { sandboxes, services } = story.at("b").on.controller;
    const other = await story.cluster.finish(
      sandboxes.create({ name: "other", networks: [{ network: endpointOn(story, "b", "db").networkId }] }),
    );
    const open = [...INTERNET, addressOn(story, "b", "db"), bareAddress(other.endpoints[0]!.endpoint.ipv4!)];
    const { networks } = services.summarize().find(({ service }) => service.composeName === "app")!;
    const vip = bareAddress(networks[0]!.endpoint.ipv4!);
    expect([...open, vip].filter((address) => maySend(story, "b", "db", address))).toEqual(open);
  });

  it("stay within the user's own list", async () => {
    const story = await told("a up db app, b share, b up db");
    const { sandbox } = containerOn(story, "b", "db");
    const lists = { egress: ["app", "198.51.100.7", addressOn(story, "a", "app")] };
    await story.cluster.finish(story.at("b").on.controller.containers.changeLists(sandbox.id, () => lists));
    expect([...INTERNET, addressOn(story, "a", "app")].filter((address) => maySend(story, "b", "db", address))).toEqual(["198.51.100.7"]);
  });

  it("are explained by its role, and count as no refusal of a list", async () => {
    const story = await told("a up db app, b share, b up db");
    const { policies, allowlists } = story.at("b").on.controller;
    const request = { from: "shop-db-1", to: "app", port: { protocol: "tcp", number: 80 } } as const;
    const { steps, network } = policies.explain(request);
    expect(steps).toEqual([{ sandbox: "shop-db-1", direction: "egress", by: "the role spare", isAllowed: false }]);
    expect(await policies.explainFailure(request, network)).toMatchObject({ cause: "spare" });
    const address = addressOn(story, "a", "app");
    allowlists.noteRefused([{ port: endpointOn(story, "b", "db").id, address, isCaller: false, protocol: 6, destinationPort: 80 }]);
    expect([allowlists.refusedBy(), story.codes()]).toEqual([[], ["b second-copy"]]);
  });
});

describe("a spare's published ports", () => {
  it("admit only the host, until it owns the data", async () => {
    const story = await told("a up db, b share, b up db");
    const { controller, nat } = story.at("b").on;
    const bound = { hostAddress: "0.0.0.0", port: 5432, count: 1, isProxied: true } as const;
    const foreignPorts: PublishedPort[] = [
      { ...bound, protocol: "tcp", hostPort: 5432, isDefaultAddress: true },
      { ...bound, protocol: "tcp", hostPort: 5433 },
      { ...bound, protocol: "udp", hostPort: 5434 },
      { ...bound, protocol: "tcp", hostPort: 5435, hostAddress: "127.0.0.1" },
    ];
    const routes = { order: [], foreign: [], foreignPorts, stubAddress: null, leavesLikeDocker: false, ports: [] };
    await story.cluster.finish(controller.containers.route(containerOn(story, "b", "db").sandbox.id, routes));
    const gates = nat.plan.gates!.filter(({ admitted }) => admitted.length === 0);
    expect(gates.map(({ port, protocol }) => `${port}/${protocol}`).sort()).toEqual(["5432/tcp", "5433/tcp", "5434/udp"]);
    expect(story.diagnostics("b").map(({ code }) => code)).not.toContain("port-restricted");
    await story.tell("a move shop/db b force");
    expect(nat.plan.gates).toBeUndefined();
  });
});

describe("a new spare", () => {
  const needing = (list: string): Labels => ({ "com.docker.compose.depends_on": list });
  const WORKER = { ...VOLUME, ...WITHOUT_PORTS };

  async function up(story: DataStory, host: string, services: ComposeServices): Promise<void> {
    await story.cluster.finish(story.at(host).compose.upOnly("shop", services));
    await story.tell(`${host} lists`);
  }

  /** Starts the services on a. */
  async function sharedWith(services: ComposeServices): Promise<DataStory> {
    const story = await DataStory.begin("a b");
    await up(story, "a", services);
    await story.tell("b share");
    return story;
  }

  it.each<[string, ComposeServices]>([
    ["another service depends on it", { db: WORKER, app: needing("db:service_healthy:false") }],
    ["it is a job that needs nothing", { init: WORKER, app: needing("init:service_completed_successfully:false") }],
    [
      "it is a server that needs another",
      { db: {}, api: { ...VOLUME, ...needing("db:service_started:false") }, app: needing("api:service_started:false") },
    ],
    ["it has a domain", { db: { ...WORKER, "weft.domain": "shop.example.com" } }],
    ["it has a port, and needs nothing", { db: VOLUME }],
    ["it has a port, and only waits for a job", { db: { ...VOLUME, ...needing("init:service_completed_successfully:false") } }],
  ])("starts if %s", async (_, services) => {
    const story = await sharedWith(services);
    await up(story, "b", services);
    expect(story.codes()).toContain("b second-copy");
  });

  it.each<[string, Labels]>([
    ["without ports", WORKER],
    ["that needs another service", { ...VOLUME, ...needing("app:service_started:false") }],
  ])("%s is refused at each start, as the preview says", async (_, worker) => {
    const story = await sharedWith({ app: {}, worker });
    const mounts = [{ type: "volume", source: "results", target: "/data", readOnly: false, volumeOptions: {} }];
    const outline = { name: "worker", labels: {}, lacksPorts: "ports" in worker, dependsOn: dependsOnOf({ labels: worker }) };
    const services = [{ ...outline, mounts, spans: true, sharesWith: "", externalNetworks: [] }];
    const preview = story
      .at("b")
      .on.controller.projects.previewData({ name: "shop", ids: [], services, otherServices: [], folder: "/srv" });
    expect(preview.services).toMatchObject([{ name: "worker", role: "idle" }]);
    expect(preview.explanation).toMatch(/data in \/data\..*:ro.*different data.*weft\.copies: "true".*`weft project move shop\/worker b`/);
    const refusal = (): Promise<unknown> =>
      up(story, "b", { app: {}, worker }).catch((error: WeftError) => render(error.phrase, "compose"));
    const said = await refusal();
    expect(preview.explanation).toContain(`because ${said}.`);
    expect(await refusal()).toBe(said);
    expect(story.at("b").compose.runningOf("shop")).toEqual(["app"]);
  });

  it.each<[string, Labels, string]>([
    ["a migration", VOLUME, "service_completed_successfully"],
    ["a worker without ports", WORKER, "service_started"],
  ])("is refused as %s, although another service waits for it", async (_, labels, condition) => {
    const services = { db: {}, job: { ...labels, ...needing("db:service_healthy:false") }, app: needing(`job:${condition}:false`) };
    await expect(up(await sharedWith(services), "b", services)).rejects.toThrow("service job would do nothing");
  });

  it.each<[string, boolean, Record<string, Record<string, string>>, boolean]>([
    ["starts without ports if only the files have its dependent", true, { app: { db: "service_started" } }, true],
    ["is refused with ports if only the files say what it needs", false, { db: { primary: "service_started" } }, false],
  ])("%s, as with --no-deps", async (_, lacksPorts, inFiles, starts) => {
    const story = await sharedWith({ db: VOLUME });
    const { projects } = story.at("b").on.controller;
    const { admit } = projects;
    const firstStart = { lacksPorts, dependencies: async () => new Map(Object.entries(inFiles)) };
    vi.spyOn(projects, "admit").mockImplementation((container) => admit({ ...container, firstStart }));
    const start = up(story, "b", { db: VOLUME });
    await (starts ? start : expect(start).rejects.toThrow("would do nothing"));
    expect(story.at("b").compose.runningOf("shop")).toEqual(starts ? ["db"] : []);
  });

  it.each<[string, Labels]>([
    ["weft.copies", { ...WORKER, "weft.copies": "true" }],
    [":ro", { ...WITHOUT_PORTS, ...READ_ONLY }],
  ])("works after the remedy %s", async (_, worker) => {
    const story = await sharedWith({ app: {}, worker: WORKER });
    await expect(up(story, "b", { worker: WORKER })).rejects.toThrow("would do nothing");
    for (const host of ["a", "b"]) await up(story, host, { worker });
    expect([maySend(story, "b", "worker", addressOn(story, "a", "app")), story.codes()]).toEqual([true, []]);
  });

  it("starts once `move` has made it the owner, and the former owner can still restart", async () => {
    const story = await sharedWith({ worker: WORKER });
    await expect(up(story, "b", { worker: WORKER })).rejects.toThrow("would do nothing");
    await story.tell("a stop worker, a move shop/worker b, b start worker, a start worker, a reboot");
    expect(story.alive.map((host) => story.at(host).compose.runningOf("shop"))).toEqual([["worker"], ["worker"]]);
  });
});
