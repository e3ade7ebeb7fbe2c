// The allowlists in the labels of podman's and other CNI runtimes' containers. test/nightly/podman-lists.test.ts has the real podman.
import pino from "pino";
import { beforeEach, expect, it } from "vitest";
import { Containers, NO_LIMIT } from "../../../src/cni/containers.ts";
import { applyPodmanLabels } from "../../../src/cni/podman-labels.ts";
import { isUrgent } from "../../../src/diagnostics/diagnostic.ts";
import type { DockerApi } from "../../../src/docker/mirror/api.ts";
import type { OwnLists } from "../../../src/policy/audit.ts";
import type { Labels } from "../../../src/projects/labels.ts";
import type { SandboxRecord } from "../../../src/records/records.ts";
import { type Bench, startController, UPGRADED } from "../../support/fakes/controller.ts";

const PATH = "/run/netns/app";
const NONE = { "weft.egress": "none" };

let bench: Bench;
beforeEach(async () => {
  bench = await startController({ options: { grandfathering: UPGRADED } });
  bench.namespaces.addForeign(PATH);
});

/** `labels`: those that the runtime passes to the plugin. */
async function attach(labels: Labels = {}): Promise<SandboxRecord> {
  const network = await bench.controller.networks.create({ name: "shop" });
  const wanted = {
    ...{ container: { engine: "cni", id: "1" } as const, namespacePath: PATH, interfaceName: "eth0", network, cniNetwork: "shop" },
    ...{ name: "app", aliases: [], hostname: "", labels, addresses: [], mac: "", publish: [], limit: NO_LIMIT },
    dns: { servers: [], search: [], options: [] },
  };
  return (await new Containers(bench.controller.containers, pino({ level: "silent" })).attach(wanted, false)).sandbox;
}

async function startPodman(Labels: Labels, ofImage: Labels = {}, Created = "2026-02-01T00:00:00Z"): Promise<void> {
  const container = { Name: "/app", Created, Image: "1", Config: { Labels: { ...ofImage, ...Labels } } };
  const get = async (path: string): Promise<object> => (path.startsWith("/images/") ? { Config: { Labels: ofImage } } : container);
  await applyPodmanLabels({ get } as DockerApi, bench.controller.containers, await attach(), async () => {});
}

function lists(): OwnLists {
  const [{ egress, ingress, audit }] = bench.controller.containers.list() as [SandboxRecord];
  return { ...(egress && { egress }), ...(ingress && { ingress }), ...(audit && { audit }) };
}
const urgent = (): string[] => bench.controller.warnings().flatMap((one) => (isUrgent(one) ? one.code : []));

it.each<[Labels, Labels, OwnLists, string[]]>([
  [{ "weft.egress": "db:5432, a.test", "weft.ingress": "none" }, {}, { egress: ["db:5432", "a.test"], ingress: ["none"] }, []],
  [{}, NONE, { egress: ["none"] }, []],
  [{ ...NONE, "weft.audit": "true" }, {}, { audit: { egress: ["none"] } }, []],
  [NONE, { "weft.audit": "true" }, { egress: ["none"] }, ["label-from-image"]],
  [{ "weft.egress": "" }, {}, { egress: ["none"] }, ["container-closed"]],
  [{ "weft.ingress": "web:http" }, {}, { ingress: ["none"] }, ["container-closed"]],
  [{ "weft.egres": "a.test" }, {}, { egress: ["none"] }, ["container-closed", "label-unknown"]],
])("applies podman's labels %j, with %j from the image", async (labels, ofImage, expected, codes) => {
  await startPodman(labels, ofImage);
  expect([lists(), urgent()]).toEqual([expected, codes]);
});

it("only warns of a container from before the upgrade, urgently", async () => {
  await startPodman(NONE, {}, "2025-01-01T00:00:00Z");
  expect([lists(), urgent()]).toEqual([{}, ["label-idle"]]);
});

it.each([NONE, {}])("records when podman has created a container, so that its restart brings no stricter rules: %j", async (labels) => {
  await startPodman(labels, {}, "2025-01-01T00:00:00Z");
  expect(bench.controller.containers.list()).toMatchObject([{ containerCreatedAt: "2025-01-01T00:00:00Z" }]);
});

it("applies the labels that a CNI runtime passes, before it answers", async () => {
  await attach(NONE);
  expect([lists(), bench.datapath.all("limits").length]).toEqual([{ egress: ["none"] }, 1]);
});

it("only warns of a pod's label", async () => {
  await attach({ ...NONE, "io.kubernetes.pod.namespace": "default" });
  expect([lists(), urgent()]).toEqual([{}, ["label-idle"]]);
});
