// Which containers Weft closes or stops, by what Docker lists. test/e2e/docker-bridge-closures.test.ts has the traffic.
import { beforeEach, expect, it } from "vitest";
import type { Conversion } from "../../../../src/controller/state/engines.ts";
import { isUrgent } from "../../../../src/diagnostics/diagnostic.ts";
import type { Closure } from "../../../../src/docker/records.ts";
import { sentences } from "../../../support/diagnostics.ts";
import { bench, failing, held, known, plugin, replaceController, start, useDocker } from "../../../support/docker/docker-double.ts";

useDocker();

const [OLD, NEW] = ["2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z"];
const OF_WIKI = { "com.docker.compose.project": "wiki" };
const NONE = { "weft.egress": "none" };
const EGRESS: Closure = { action: "close", lists: [{ direction: "egress" }] };
const CONVERSION: Conversion = { networks: ["wiki_default"], file: "", edits: "", composeVersion: "" };

const network = (Name: string, Driver: string, more: object = {}): object => ({ Id: `id-${Name}`, Name, Driver, Created: NEW, ...more });

beforeEach(() => {
  known["/images/plain/json"] = {};
  known["/images/listed/json"] = { Config: { Labels: NONE } };
  known["/images/audited/json"] = { Config: { Labels: { "weft.audit": "true" } } };
  known["/networks"] = [
    ...[network("bridge", "bridge"), network("host", "host"), network("none", "null"), network("woven", "weft")],
    ...[network("lan", "macvlan"), network("inner", "macvlan", { Internal: true })],
    network("wiki_default", "bridge", { Labels: OF_WIKI }),
    network("labelled", "bridge", { Labels: NONE }),
    network("optioned", "bridge", { Options: { "weft.ingress": "none" } }),
    network("old", "bridge", { Labels: NONE, Created: OLD }),
  ];
});

interface Wanted {
  readonly labels?: object;
  readonly on?: readonly string[];
  readonly options?: object;
  readonly image?: string;
  readonly created?: string;
  readonly owner?: string;
}

function add(Id: string, { labels = {}, on = ["bridge"], options, image = "plain", created = NEW, owner }: Wanted): void {
  known[`/containers/${Id}/json`] = {
    ...{ Id, Name: `/${Id}`, ImageID: image, Created: Date.parse(created) / 1000, Config: { Labels: labels }, State: { Running: true } },
    HostConfig: { NetworkMode: owner === undefined ? on[0] : `container:${owner}` },
    NetworkSettings: { Networks: Object.fromEntries(on.map((name) => [name, { NetworkID: `id-${name}`, DriverOpts: options }])) },
  };
}

const closureOf = async (id: string): Promise<unknown> => (await bench.store.get(`docker/closure/${id}`))?.value ?? null;

let witnesses = 0;
/** Returns the verdict on "app". That on a container after it, which needs two more answers of Docker, shows that it has been reached. */
async function verdict(): Promise<unknown> {
  const witness = `witness${witnesses++}`;
  add(witness, { labels: { "weft.audit": "false" }, options: NONE });
  await bench.controller.projects.layout("wiki");
  await expect.poll(() => closureOf(witness)).toEqual(EGRESS);
  return closureOf("app");
}

it.each<[string, Wanted, Closure["lists"]]>([
  ["a label", { labels: NONE }, EGRESS.lists],
  ["an empty label", { labels: { "weft.ingress": "" } }, [{ direction: "ingress" }]],
  ["a misspelt label", { labels: { "weft.egres": "none" } }, EGRESS.lists],
  ["driver_opts", { options: NONE, on: ["wiki_default"] }, EGRESS.lists],
  ["a label that overrides its image's", { labels: { "weft.egress": "db" }, image: "listed" }, EGRESS.lists],
  ["a label and an unknown image", { labels: NONE, image: "removed" }, EGRESS.lists],
  ["weft.audit from its image", { labels: { ...NONE, "weft.audit": "true" }, image: "audited" }, EGRESS.lists],
  ["an invalid weft.audit", { labels: { ...NONE, "weft.audit": "yes" } }, EGRESS.lists],
  ["an internal macvlan network", { labels: NONE, on: ["bridge", "inner"] }, EGRESS.lists],
  ["its network's label", { on: ["labelled"], labels: { "weft.audit": "true" } }, [{ direction: "egress", network: "labelled" }]],
  ["its network's option", { on: ["optioned"] }, [{ direction: "ingress", network: "optioned" }]],
])("closes a container on a bridge with %s", async (_, wanted, lists) => {
  add("app", wanted);
  expect(await verdict()).toEqual({ action: "close", lists });
});

it.each<[string, Wanted]>([
  ["has no list", { labels: { "weft.domain": "a.test" } }],
  ["audits its label", { labels: { ...NONE, "weft.audit": "true" } }],
  ["audits its driver_opts", { labels: { "weft.audit": "true" }, options: NONE }],
  ["has the label from its image", { labels: NONE, image: "listed" }],
  ["is also on a Weft network", { labels: NONE, on: ["labelled", "woven"] }],
  ["has no network", { labels: NONE, on: ["none"] }],
  ["is on a network from before the upgrade", { on: ["old"] }],
  ["is a swarm's task", { labels: { ...NONE, "com.docker.swarm.task.id": "1" }, on: ["lan"] }],
  ["has the same list as the container whose network it uses", { labels: NONE, on: [], owner: "vpn" }],
])("leaves a container alone that %s", async (_, wanted) => {
  add("vpn", { labels: NONE });
  add("app", wanted);
  expect(await verdict()).toBeNull();
});

it("only warns of a container from before the upgrade, urgently", async () => {
  add("app", { labels: NONE, created: OLD });
  expect(await verdict()).toBeNull();
  const warnings = bench.controller.warnings().filter((one) => one.subject.name === "app" && isUrgent(one));
  expect(sentences(warnings)).toEqual([expect.stringContaining("have no effect, and Weft would close or stop a new container")]);
});

it.each([
  ["wiki.example.com,from=lan", "0.0.0.0", true],
  ["wiki.example.com,from=lan", "127.0.0.1", false],
  ["wiki.example.com", "0.0.0.0", false],
])("says whether a sidecar's idle domain %s leaves a port at %s open", async (domain, IP, isOpen) => {
  add("vpn", {});
  Object.assign(known["/containers/vpn/json"]!, { Ports: [{ PrivatePort: 80, Type: "tcp", IP }] });
  add("app", { labels: { "weft.domain": domain }, owner: "vpn" });
  expect(await verdict()).toBeNull();
  const effect = `have no effect${isOpen ? ", and the published ports are open to everyone" : ""}, because it uses the network`;
  expect(sentences(bench.controller.warnings().filter((one) => one.subject.name === "app"))).toEqual([expect.stringContaining(effect)]);
});

it("says that a container is open if the host has no rules for it", async () => {
  add("app", { labels: NONE });
  await verdict();
  expect(sentences(bench.controller.warnings())).toContainEqual(expect.stringMatching(/^container app is open, and Weft couldn't close/));
});

it.each<[string, Wanted]>([
  ["the host's network", { on: ["host"] }],
  ["macvlan", { on: ["bridge", "lan"] }],
  ["the network of a container with another list", { on: [], owner: "vpn" }],
])("stops a container on %s", async (_, wanted) => {
  const stopped = new Promise<void>((resolve) => held.set("/containers/app/stop", async () => resolve()));
  add("vpn", { labels: { "weft.egress": "internet" } });
  add("app", { ...wanted, labels: NONE });
  expect(await verdict()).toEqual({ ...EGRESS, action: "stop" });
  await stopped;
});

it("closes a project that has lost its conversion, but not while the command line changes it or after it went back", async () => {
  const record = (conversion: Conversion | null): Promise<void> => bench.controller.projects.conversions()!.set("wiki", conversion);
  add("app", { labels: { ...OF_WIKI, ...NONE }, on: ["wiki_default"] });
  // `weft project apply` records this for a project that was never converted.
  await record(null);
  expect(await verdict()).toEqual(EGRESS);
  const steps: [Conversion | null, Closure | null][] = [
    [CONVERSION, EGRESS],
    [{ ...CONVERSION, networks: [] }, null],
    [CONVERSION, EGRESS],
    [null, null],
  ];
  for (const [conversion, closure] of steps) {
    await record(conversion);
    expect(await verdict()).toEqual(closure);
  }
  await bench.controller.projects.remove("wiki", false);
  expect(await verdict()).toEqual(EGRESS);
});

it("keeps a container closed after a restart, while Docker doesn't tell its driver_opts", async () => {
  add("app", { options: NONE });
  await verdict();
  await plugin.close();
  failing.add("/containers/app/json");
  await replaceController();
  await bench.controller.restore();
  await start();
  expect(await verdict().finally(() => failing.clear())).toEqual(EGRESS);
});

it("keeps a project closed that was closed before a failed conversion", async () => {
  const conversions = bench.controller.projects.conversions()!;
  add("app", { labels: { ...OF_WIKI, ...NONE }, on: ["wiki_default"] });
  expect(await verdict()).toEqual(EGRESS);
  expect([conversions.isClosed("wiki"), conversions.isClosed("shop")]).toEqual([true, false]);
  for (const conversion of [CONVERSION, { ...CONVERSION, networks: [] }, null]) {
    await conversions.set("wiki", conversion, true);
    expect(await verdict()).toEqual(EGRESS);
  }
});
