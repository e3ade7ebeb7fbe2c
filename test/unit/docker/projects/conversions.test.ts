// What the daemon remembers of conversions, and its warning when a converted network is on Docker's bridge again.

import { expect, it } from "vitest";
import type { Conversion, Conversions } from "../../../../src/controller/state/engines.ts";
import { type Code, type Diagnostic, isUrgent } from "../../../../src/diagnostics/diagnostic.ts";
import { CONVERSION_LIMITS } from "../../../../src/docker/projects/conversions.ts";
import { expectRemedy } from "../../../support/diagnostics.ts";
import { bench, known, plugin, replaceController, start, useDocker } from "../../../support/docker/docker-double.ts";

useDocker();

const CONVERSION: Conversion = {
  networks: ["wiki_default"],
  file: "/srv/wiki/compose.override.yaml",
  edits: '{"created":true}',
  composeVersion: "2.26.1",
};
const OF_WIKI = { "com.docker.compose.project": "wiki" };
const NETWORK = { Id: "c".repeat(64), Name: "wiki_default", Driver: "bridge", Labels: OF_WIKI };

const conversions = (): Conversions => bench.controller.projects.conversions()!;
const warnings = (): readonly Diagnostic[] => bench.controller.warnings();
const codes = (): string[] => warnings().map(({ code }) => code);

async function restart(): Promise<void> {
  await plugin.close();
  await replaceController();
  await bench.controller.restore();
  await start();
}

/** Describing a project makes the daemon list everything. */
async function listNetworks(...networks: object[]): Promise<void> {
  known["/networks"] = networks;
  await bench.controller.projects.layout("wiki");
}

function addContainer(name: string, network: string, labels: object = {}): void {
  const ofCompose = { ...OF_WIKI, "com.docker.compose.service": name, "com.docker.compose.config-hash": "1" };
  known[`/containers/${name}/json`] = {
    Id: name,
    Name: `/wiki-${name}-1`,
    // Before the upgrade, so that its lists don't close it.
    Created: 0,
    Config: { Labels: { ...ofCompose, ...labels } },
    NetworkSettings: { Networks: { [network]: { NetworkID: network === NETWORK.Name ? NETWORK.Id : "other" } } },
    State: { Running: true },
  };
}

it("keeps a conversion through a restart, until it is forgotten", async () => {
  await conversions().set("wiki", CONVERSION);
  await restart();
  expect(conversions().get("wiki")).toEqual(CONVERSION);
  expect(conversions().get("shop")).toBeNull();
  await conversions().set("wiki", null);
  await conversions().set("unknown", null);
  await restart();
  expect(conversions().get("wiki")).toBeNull();
});

it("forgets it with `weft project rm`, although nothing else of the project is left", async () => {
  await conversions().set("wiki", CONVERSION);
  await bench.controller.projects.remove("wiki", false);
  expect(conversions().get("wiki")).toBeNull();
  await expect(bench.controller.projects.remove("wiki", false)).rejects.toThrow("project wiki not found");
});

it.each<[string, Partial<Conversion>, string]>([
  ["", {}, 'invalid project name ""'],
  ["wiki; reboot", {}, "invalid project name"],
  ["w".repeat(256), {}, "the project's name has 256 bytes, and the limit is 255"],
  ["wiki", { networks: Array.from({ length: 257 }, (_, at) => `n${at}`) }, "it has 257 networks, and the limit is 256"],
  ["wiki", { networks: ["n".repeat(256)] }, "a network's name has 256 bytes"],
  ["wiki", { file: "compose.yaml" }, "use an absolute path"],
  ["wiki", { file: "/f".repeat(2049) }, "the file's path has 4098 bytes"],
  ["wiki", { edits: "é".repeat(128 * 1024 + 1) }, "the list of its edits has 262146 bytes, and the limit is 262144"],
])("refuses invalid record %#, and keeps the last one", async (project, change, refusal) => {
  await conversions().set("wiki", CONVERSION);
  await expect(conversions().set(project, { ...CONVERSION, ...change })).rejects.toThrow(refusal);
  expect(conversions().get("wiki")).toEqual(CONVERSION);
});

it("remembers a limited number of projects, and still changes those", async () => {
  for (let at = 0; at < CONVERSION_LIMITS.projects; at++) await conversions().set(`p${at}`, CONVERSION);
  await expect(conversions().set("wiki", CONVERSION)).rejects.toThrow("`weft project rm p0`");
  await conversions().set("p1", { ...CONVERSION, networks: [] });
  await bench.controller.projects.remove("p0", false);
  await conversions().set("wiki", CONVERSION);
});

it.each([
  ["converted again", () => listNetworks({ ...NETWORK, Driver: "weft" })],
  ["undone", () => conversions().set("wiki", null)],
])("warns urgently about a network that is on the bridge again, also after a restart, until it is %s", async (_, cure) => {
  await conversions().set("wiki", CONVERSION);
  addContainer("app", NETWORK.Name);
  await restart();
  await listNetworks(NETWORK);
  expect(warnings().filter(isUrgent)).toMatchObject([{ code: "conversion-lost", subject: { kind: "project", name: "wiki" } }]);
  const { text, steps } = await expectRemedy("conversion-lost", warnings, cure);
  expect(text).toMatch(/network wiki_default is on Docker's bridge again.*no longer apply.*lost their names/);
  expect(text).toContain("didn't read /srv/wiki/compose.override.yaml, or that file was replaced");
  expect(steps.map((step) => step.text)).toEqual(["weft project convert wiki", "weft project convert wiki --undo"]);
});

it.each<[string, readonly object[], string[]]>([
  ["is on Weft", [{ ...NETWORK, Driver: "weft" }], CONVERSION.networks],
  ["was removed", [], CONVERSION.networks],
  ["is another project's", [{ ...NETWORK, Labels: { "com.docker.compose.project": "shop" } }], CONVERSION.networks],
  ["wasn't converted", [NETWORK], ["wiki_back"]],
  ["is being changed", [NETWORK], []],
])("is silent about a network that %s", async (_, listed, networks) => {
  await conversions().set("wiki", { ...CONVERSION, networks });
  addContainer("app", NETWORK.Name);
  await listNetworks(...listed);
  expect(codes()).not.toContain("conversion-lost" satisfies Code);
});

it("is silent while the project is down, even if others keep its network", async () => {
  await conversions().set("wiki", CONVERSION);
  addContainer("guest", NETWORK.Name, { "com.docker.compose.project": "shop" });
  await listNetworks(NETWORK);
  expect(codes()).not.toContain("conversion-lost" satisfies Code);
});

it("replaces the reports of idle labels and options on that network, but not on others", async () => {
  const subjects = (): string[] => warnings().map(({ code, subject }) => `${code} ${subject.name}`);
  addContainer("app", NETWORK.Name, { "weft.egress": "none" });
  addContainer("job", "wiki_back", { "weft.egress": "none" });
  await listNetworks(
    { ...NETWORK, Created: "2025-01-01T00:00:00Z", Options: { "weft.egress": "none" } },
    { ...NETWORK, Id: "other", Name: "wiki_back" },
  );
  await expect
    .poll(subjects)
    .toEqual(["labels-without-network wiki-app-1", "labels-without-network wiki-job-1", "network-label-idle wiki_default"]);
  await conversions().set("wiki", CONVERSION);
  expect(subjects()).toEqual(["conversion-lost wiki", "labels-without-network wiki-job-1"]);
});
