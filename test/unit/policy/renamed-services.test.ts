// A Compose service that a policy protects gets another name.
import { beforeEach, describe, expect, it } from "vitest";
import { withComposeLabels } from "../../../src/records/compose-references.ts";
import { sentences } from "../../support/diagnostics.ts";
import { startContainer } from "../../support/fakes/compose-containers.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";
import { type ComposeServices, SimCompose, VOLUME } from "../../support/sim/sim-compose.ts";

const NETWORK = "erp_default";
const CLIENTS = { web: {}, other: {} };
const DATA = { ...VOLUME, source: "rows" };
const DAY_MS = 86_400_000;

let bench: Bench;
let compose: SimCompose;
let nowMs: number;

async function start(earlier?: Pick<Bench, "store" | "namespaces">): Promise<void> {
  const options = { clock: { nowIso: () => new Date(nowMs).toISOString() } };
  bench = await startController({ ...(earlier && { store: earlier.store, namespaces: earlier.namespaces }), options });
  await bench.controller.restore();
}

beforeEach(async () => {
  nowMs = Date.parse("2026-01-31T12:00:00Z");
  await start();
  compose = new SimCompose(bench);
});

const follow = (): Promise<void> => bench.controller.containers.followDomainLabels();

async function protect(name: string): Promise<void> {
  const ingress = [{ peers: [{ kind: "sandboxes" as const, selector: withComposeLabels({ name: "erp/web" }) }], ports: [] }];
  await bench.controller.policies.apply(NETWORK, [{ name: name.replace("/", "-"), subject: withComposeLabels({ name }), ingress }], false);
  await follow();
}

async function deploy(services: ComposeServices, laterMs = DAY_MS): Promise<void> {
  nowMs += laterMs;
  await compose.up("erp", { ...CLIENTS, ...services });
  await follow();
}

/** The clients that can connect to the service. The engine must have a list for its port unless both can. */
function clientsOf(service: string): string[] {
  const { policies, sandboxes } = bench.controller;
  const admitted = Object.keys(CLIENTS).filter(
    (one) => policies.explain({ from: `erp/${one}`, to: `erp/${service}`, port: null }).isAllowed,
  );
  const { id } = sandboxes.inspect(`erp-${service}-1`).endpoints[0]!.endpoint;
  expect(bench.datapath.all("limits").some(({ port, lists }) => port === id && lists !== "")).toBe(admitted.length < 2);
  return admitted;
}

const warnings = (): string[] =>
  sentences(bench.controller.networks.inspect(NETWORK).warnings.filter(({ code }) => code === "policy-orphaned"));
const EVERYONE = ["web", "other"];

describe.each(["erp/db", "db"])("a policy for %s", (subject) => {
  it("follows the volume to the new name, and to no other new service", async () => {
    await deploy({ db: DATA });
    await protect(subject);
    await deploy({ cache: {}, postgres: DATA, search: VOLUME });
    expect(["postgres", "cache", "search"].map(clientsOf)).toEqual([["web"], EVERYONE, EVERYONE]);
    expect(warnings()).toEqual([]);
    await deploy({ pg: DATA });
    expect(clientsOf("pg")).toEqual(["web"]);
    await bench.controller.policies.remove(NETWORK, [subject.replace("/", "-")]);
    expect(clientsOf("pg")).toEqual(EVERYONE);
  });

  it("closes a service without that volume that appears as the old one goes, until the advice is followed", async () => {
    await deploy({ db: {} });
    await protect(subject);
    await deploy({ postgres: {} });
    expect(["postgres", "web"].map(clientsOf)).toEqual([[], EVERYONE]);
    expect(warnings()).toEqual([expect.stringContaining("closes erp/postgres, which appeared when")]);
    await protect("erp/postgres");
    await bench.controller.policies.remove(NETWORK, [subject.replace("/", "-")]);
    expect([clientsOf("postgres"), warnings()]).toEqual([["web"], []]);
  });
});

it.each([
  [DATA, ["web"]],
  [{}, []],
])("keeps %j protected through `down`, a restart of the daemon and a rename a week later", async (db, expected) => {
  await deploy({ db });
  await protect("erp/db");
  await compose.remove("erp", "db");
  await follow();
  await compose.down("erp");
  await start(bench);
  compose.attach(bench);
  await deploy({ postgres: db }, 7 * DAY_MS);
  expect(clientsOf("postgres")).toEqual(expected);
});

it("leaves a service alone that comes long after the old one went, unless it has the volume", async () => {
  await deploy({ db: DATA });
  await protect("erp/db");
  await deploy({});
  await deploy({ search: {}, postgres: DATA }, 365 * DAY_MS);
  expect(["search", "postgres"].map(clientsOf)).toEqual([EVERYONE, ["web"]]);
});

it("leaves a service alone that shares the volume, also through a rename", async () => {
  await deploy({ db: DATA });
  await protect("erp/db");
  await deploy({ db: DATA, backup: DATA });
  expect(clientsOf("backup")).toEqual(EVERYONE);
  await deploy({ postgres: DATA, backup: DATA });
  expect(["backup", "postgres"].map(clientsOf)).toEqual([EVERYONE, ["web"]]);
});

it.each([
  ["rows,media", EVERYONE],
  ["rows", ["web"]],
])("follows to the service with %s, and to one with only the media folder unless the first has everything", async (source, ofPlayer) => {
  await deploy({ db: { ...VOLUME, source: "rows,media" } });
  await protect("erp/db");
  await deploy({ postgres: { ...VOLUME, source }, player: { ...VOLUME, source: "media" } });
  expect(["postgres", "player"].map(clientsOf)).toEqual([["web"], ofPlayer]);
});

describe("a new service, from its first packet", () => {
  const labels = (file: string) => ({ "com.docker.compose.project.config_files": `/srv/erp/${file}` });

  async function startBeside(services: string[], file = "compose.yml"): Promise<void> {
    await deploy({ db: labels("compose.yml") });
    await protect("erp/db");
    nowMs += DAY_MS;
    const { id } = bench.controller.networks.inspect(NETWORK).network;
    await startContainer(bench, "erp/postgres", id, { labels: labels(file), composeOutline: { neighbours: [], aliases: [], services } });
  }

  it("is closed if the old one still runs, but has left the file", async () => {
    await startBeside(["web", "other", "postgres"]);
    expect(["postgres", "db"].map(clientsOf)).toEqual([[], ["web"]]);
  });

  it("is open if the file has both, even while the old one has no container", async () => {
    await startBeside(["web", "other", "postgres", "db"]);
    await compose.remove("erp", "db");
    await follow();
    expect(clientsOf("postgres")).toEqual(EVERYONE);
  });

  it("is open if it comes from another file of the project", async () => {
    await startBeside(["postgres"], "tools.yml");
    expect(clientsOf("postgres")).toEqual(EVERYONE);
  });
});

it("keeps nothing of a project without policies", async () => {
  await deploy({ db: DATA });
  await protect("erp/db");
  await bench.controller.policies.remove(NETWORK, ["erp-db"]);
  await follow();
  expect(await bench.store.list("project/")).toEqual([]);
});
