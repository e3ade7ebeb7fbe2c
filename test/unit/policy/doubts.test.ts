// Labels that may come from a container's image grant nothing, but still close and limit it.

import * as fc from "fast-check";
import { beforeEach, describe, expect, it } from "vitest";
import { closingInDoubt } from "../../../src/policy/doubts.ts";
import { policiesOn } from "../../../src/policy/policies.ts";
import type { Station } from "../../../src/policy/stations.ts";
import { OPERATORS, type PolicyRecord, type Selector } from "../../../src/records/policies.ts";
import { sentences } from "../../support/diagnostics.ts";
import {
  ask,
  bench,
  ENDPOINT,
  events,
  known,
  plugin,
  replaceController,
  run,
  sandboxes,
  start,
  useDocker,
} from "../../support/docker/docker-double.ts";
import { ControlledCluster } from "../../support/sim/cluster-controllers.ts";

type Labels = Record<string, string>;

const from = (selector: Selector) => [{ peers: [{ kind: "sandboxes" as const, selector }], ports: [] }];
const NO_AGENT: Selector = { expressions: [{ key: "role", operator: "NotIn", values: ["agent"] }] };

it("allow a container nothing that it wouldn't have with any choice of them", async () => {
  const key: fc.Arbitrary<string> = fc.constantFrom("a", "b", "c");
  const expression = fc.record({ key, operator: fc.constantFrom(...OPERATORS), values: fc.subarray(["1", "2"]) });
  const labels = fc.dictionary(key, fc.constantFrom("1", "2"), { maxKeys: 2 });
  const subjects = fc.array(fc.record({ labels, expressions: fc.array(expression, { maxLength: 2 }) }), { maxLength: 4 });
  await fc.assert(
    fc.property(subjects, labels, labels, (selectors, given, others) => {
      const policies = selectors.map((subject, at): PolicyRecord => ({ name: `${at}`, createdAt: "", subject, egress: from({}) }));
      const doubted = Object.entries(others).filter(([one]) => !(one in given));
      const station = (label: Station["label"]): Station => ({ isService: false, names: [], addresses: [], label });
      const closing = closingInDoubt(policies, "egress", {
        ...station((one) => given[one] ?? (one in others ? undefined : null)),
        doubtful: { labels: Object.fromEntries(doubted), names: [] },
      });
      const allowing = closing.filter(({ egress }) => egress!.length > 0).map(({ name }) => name);
      for (let choice = 0; choice < 1 << doubted.length; choice++) {
        const real: Labels = { ...given, ...Object.fromEntries(doubted.filter((_, at) => choice & (1 << at))) };
        const sure = station((one) => real[one] ?? null);
        const due = policiesOn(policies, "egress", sure).map(({ name }) => name);
        if (due.length === 0) continue;
        expect(closing).not.toEqual([]);
        expect(due).toEqual(expect.arrayContaining(allowing));
      }
    }),
    { numRuns: 2000 },
  );
});

describe("with Docker", () => {
  useDocker();
  let rates: unknown[];

  beforeEach(async () => {
    for (const name of ["web", "stranger"]) await bench.controller.sandboxes.create({ name, networks: [{ network: "shop" }] });
    rates = [];
    Object.assign(bench.namespaces, { limitRate: async (_: string, { outgoing }: { outgoing: unknown }) => void rates.push(outgoing) });
  });

  const container = () => sandboxes().find(({ sandbox }) => sandbox.engine === "docker");
  const named = (name = "box") => expect.poll(() => container()?.sandbox.name).toBe(name);
  /** The image has all of its labels. */
  const runInDoubt = async (labels: Labels, given: Labels = {}): Promise<void> => {
    await run("box", { Labels: { ...labels, ...given } }, labels);
    await named();
  };
  const apply = (...policies: Omit<PolicyRecord, "name" | "createdAt">[]) =>
    bench.controller.policies.apply(
      "shop",
      policies.map((one, at) => ({ name: `p${at}`, ...one })),
      false,
    );
  const allows = (client: string, server: string): boolean =>
    bench.controller.policies.explain({ from: client, to: server, port: null, network: "shop" }).isAllowed;

  it("close it to all but the policy's clients, and `weft status` says so", async () => {
    await apply({ subject: { labels: { app: "db" } }, ingress: from({ name: "web" }) });
    await runInDoubt({ app: "db", maintainer: "someone" });
    expect([allows("web", "box"), allows("stranger", "box")]).toEqual([true, false]);
    expect(bench.controller.policies.list("shop")[0]!.closes).toEqual(["box"]);
    expect(sentences(bench.controller.warnings())).toEqual([
      expect.stringMatching(/^labels of container box can restrict it but grant it nothing.*: app; recreate/),
    ]);
  });

  it("limit where it connects", async () => {
    await apply({ subject: { labels: { role: "agent" } }, egress: from({ name: "web" }) });
    await runInDoubt({ role: "agent" });
    expect([allows("box", "web"), allows("box", "stranger")]).toEqual([true, false]);
  });

  it.each([
    ["has them", { labels: { role: "agent" } }],
    ["lacks them", NO_AGENT],
  ])("don't admit it as a client that %s", async (_, selector) => {
    await apply({ subject: { name: "web" }, ingress: from(selector) });
    await runInDoubt({ role: "agent" });
    expect(allows("box", "web")).toBe(false);
  });

  it.each([
    ["given", {}, { role: "agent" }],
    ["doubtful too", { role: "agent" }, {}],
  ])("don't open what a policy closes by a label that is %s", async (_, doubtful, given) => {
    await apply(
      { subject: { labels: { role: "agent" } }, egress: from({ name: "web" }) },
      { subject: { labels: { tier: "admin" } }, egress: from({ name: "stranger" }) },
    );
    await runInDoubt({ tier: "admin", ...doubtful }, given);
    expect([allows("box", "web"), allows("box", "stranger")]).toEqual(["role" in given, false]);
  });

  it.each([
    [{ "weft.service": "store" }, { name: "store" }],
    [{ "weft.service": "store" }, { name: "storage" }],
    [{ "weft.service": "store" }, { labels: { "weft.service": "store" } }],
    [{ "com.docker.swarm.service.name": "cache" }, { name: "cache" }],
  ])("close it like the service that it doesn't join: %o, %o", async (labels, subject) => {
    await bench.controller.services.create({ name: "store", aliases: ["storage"], networks: [{ network: "shop" }] });
    await apply({ subject, ingress: from({ name: "web" }) });
    await runInDoubt(labels);
    expect([container()!.service, allows("web", "box"), allows("stranger", "box")]).toEqual([null, true, false]);
  });

  it.each([
    ["its own", { "weft.bandwidth": "8mbit" }, {}, 1e6],
    ["that of the service that it doesn't join", { "weft.service": "slow" }, {}, 2e6],
    ["no more than its service's", { "weft.bandwidth": "1gbit" }, { "weft.service": "slow" }, 2e6],
  ])("limit its bandwidth: %s", async (_, doubtful, given, rate) => {
    await bench.controller.services.create({ name: "slow", networks: [{ network: "shop" }], labels: { "weft.bandwidth": "16mbit" } });
    await runInDoubt(doubtful, given);
    if ("weft.service" in given) await expect.poll(() => container()!.service?.name).toBe("slow");
    await bench.controller.lan.followBandwidths();
    expect(rates.at(-1)).toBe(rate);
  });

  it("are named in `weft status` if they would have granted something", async () => {
    const labels = { "weft.domain": "a.internal", "weft.egress-address": "192.0.2.9", "weft.service": "store", "weft.\x1b[2J": "" };
    await runInDoubt(labels);
    expect(sentences(bench.controller.warnings())).toEqual([expect.stringContaining(": weft.domain, weft.egress-address, weft.service; ")]);
  });

  it("restrict it with their own list", async () => {
    await runInDoubt({ "weft.egress": "none" });
    expect([container()!.sandbox.egress, sentences(bench.controller.warnings())]).toEqual([["none"], []]);
  });

  it("are all of them if the image was gone before Weft saw it", async () => {
    await apply({ subject: { labels: { app: "db" } }, ingress: from({ name: "web" }) });
    await run("box", { Labels: { app: "db" } }, {}, { Image: "sha256:2" });
    await named();
    expect([allows("web", "box"), allows("stranger", "box")]).toEqual([true, false]);
  });

  it("are all of them if Docker describes the image of another platform", async () => {
    const platform = { os: "linux", architecture: "arm64" };
    known[`/images/sha256:1/json?platform=${encodeURIComponent(JSON.stringify(platform))}`] = { Architecture: "amd64", Config: {} };
    await run("box", { Labels: { app: "web" } }, {}, { ImageManifestDescriptor: { platform } });
    await named();
    expect(container()!.sandbox).toMatchObject({ doubtful: { labels: { app: "web" } } });
  });

  it("stay the same when the image goes, until the container is removed", async () => {
    const Labels = { app: "db", stage: "test" };
    const restart = async (): Promise<void> => {
      await run("box", { Labels }, {}, { Image: "sha256:2" });
      await named();
    };
    await runInDoubt({ app: "db" }, { stage: "test" });
    await ask("NetworkDriver.DeleteEndpoint", ENDPOINT);
    await plugin.close();
    events?.destroy();
    await replaceController();
    await bench.controller.restore();
    known["/networks"] = [{ Id: ENDPOINT.NetworkID }];
    await start(20);
    await restart();
    expect(container()!.sandbox).toMatchObject({ labels: { stage: "test" }, doubtful: { labels: { app: "db" } } });

    await ask("NetworkDriver.DeleteEndpoint", ENDPOINT);
    const stored = async () => (await bench.store.survey("docker/given/")).entries.length;
    expect(await stored()).toBe(1);
    delete known["/containers/c1/json"];
    await expect.poll(stored).toBe(0);
  });

  it("leave the settings of `weft sandbox update` alone when Docker is asked again", async () => {
    await runInDoubt({ "weft.egress-address": "192.0.2.9" });
    await bench.controller.sandboxes.update("box", { settings: { "weft.egress-address": "192.0.2.9" } });
    await plugin.close();
    (known["/containers/c1/json"] as { Name: string }).Name = "/renamed";
    await start();
    await ask("Plugin.Activate");
    await named("renamed");
    const warnings = bench.controller.warnings().filter(({ code }) => code !== "egress-address-idle");
    expect([container()!.sandbox.labels, warnings]).toEqual([{ "weft.egress-address": "192.0.2.9" }, []]);
  });
});

it("mean the same on other hosts, which only hear of those that policies use", async () => {
  const cluster = await ControlledCluster.of(1);
  const [[{ controller: manager }], worker] = [cluster.hosts as [(typeof cluster.hosts)[number]], await cluster.joinWorker()];
  await cluster.finish(manager.networks.create({ name: "shop", driver: "overlay" }));
  for (const name of ["web", "stranger"]) await cluster.finish(manager.sandboxes.create({ name, networks: [{ network: "shop" }] }));
  await cluster.settle();
  const { containers, sandboxes } = worker.controller;
  const namespacePath = "/run/docker/netns/1";
  const hostName = await cluster.finish(containers.attach({ engine: "docker", namespacePath, name: "box", attach: { network: "shop" } }));
  const { endpoint } = sandboxes.inspect("box").endpoints[0]!;
  worker.namespaces.moveHostLink(hostName, namespacePath, "eth0", endpoint.mac!);
  await cluster.finish(containers.settle());
  const doubtful = { labels: { role: "agent", password: "42" }, names: [] };
  const description = { name: "box", hostname: "box", labels: {}, doubtful, aliases: [], network: endpoint.networkId };
  await cluster.finish(containers.describe(endpoint.sandboxId!, description));
  const policies = [
    { name: "agents", subject: { labels: { role: "agent" } }, ingress: from({ name: "web" }) },
    { name: "web", subject: { name: "web" }, ingress: from(NO_AGENT) },
  ];
  await cluster.finish(manager.policies.apply("shop", policies, false));
  await cluster.settle();
  const allows = (client: string, server: string): boolean =>
    manager.policies.explain({ from: client, to: server, port: null, network: "shop" }).isAllowed;
  expect([allows("web", "box"), allows("stranger", "box")]).toEqual([true, false]);
  expect([allows("stranger", "web"), allows("box", "web")]).toEqual([true, false]);
  const rows = cluster.hosts[0]!.host.cluster!.endpointsOf(endpoint.networkId);
  expect(rows.find(({ name }) => name === "box")!.doubtful).toEqual({ labels: { role: "agent" }, names: [] });
});
