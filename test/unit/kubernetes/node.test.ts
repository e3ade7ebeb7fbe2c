// What a node warns of, with the remedies.
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import pino from "pino";
import { afterEach, beforeEach, expect, it } from "vitest";
import { systemTimers, type Timers } from "../../../src/base/clock.ts";
import type { ClusterHost } from "../../../src/cluster/view.ts";
import { readKubeconfig } from "../../../src/kubernetes/access.ts";
import { KubernetesNode } from "../../../src/kubernetes/node.ts";
import { KubernetesView } from "../../../src/kubernetes/view.ts";
import { KubernetesWatch } from "../../../src/kubernetes/watch.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { KubernetesApi } from "../../support/kubernetes/kubernetes-api.ts";

const log = pino({ level: "silent" });
/** Retries come sooner. */
const timers: Timers = { after: (ms, run) => systemTimers.after(ms < 60_000 ? ms / 20 : ms, run) };
let api: KubernetesApi;
let node: KubernetesNode;
let lists: string;

const putNode = (name: string, day: number, ...podCIDRs: string[]): void =>
  void api.put("nodes", {
    metadata: { name, creationTimestamp: `2026-01-0${day}T00:00:00Z` },
    ...{ spec: { podCIDRs }, status: { addresses: [{ type: "InternalIP", address: `192.0.2.${day}` }] } },
  });

async function start(): Promise<void> {
  const folder = temporaryFolder();
  const plugin = join(folder, "plugin");
  writeFileSync(plugin, "");
  lists = join(folder, "lists");
  mkdirSync(lists);
  const access = await readKubeconfig(api.kubeconfig());
  const watch = new KubernetesWatch({ access, log, timers, store: new MemoryStore(), changed: () => node.changed() });
  const settings = { podCidrs: ["10.1.0.0/16"], encapsulate: "auto", vni: 1, vxlanPort: 8472 } as const;
  const view = new KubernetesView({ nodeName: "a", settings, pools: {} as never });
  const folders = { lists, plugins: join(folder, "bin") };
  node = new KubernetesNode({ nodeName: "a", watch, view, settings, folders, plugin, log, moveTo: async () => {}, now: () => "" });
  await watch.open();
  const host = { changed: () => {}, follow: async () => {}, end: async () => {} } as unknown as ClusterHost;
  const hasNetwork = (): boolean => (watch.objects.nodes.get("a")?.podCidrs.length ?? 0) > 0;
  await node.start(host, { list: () => [], label: async () => {}, hasNetwork });
}

beforeEach(async () => {
  api = await KubernetesApi.start(temporaryFolder());
  putNode("a", 1, "10.1.1.0/24");
});
afterEach(async () => {
  await node.stop();
  await api.close();
});

const read = () => node.warnings;

it("follows the API server when its role is bound", async () => {
  api.forbid("networkpolicies");
  await start();
  const { text } = await expectRemedy("kubernetes-unreachable", read, () => api.forbid("networkpolicies", false));
  expect(text).toContain("bind the role");
});

it("doesn't offer kubelet a network before it has read the policies", async () => {
  api.forbid("networkpolicies");
  // So that the list of policies is the only news.
  api.forbid("services");
  putNode("a", 1);
  await start();
  const isWaitingForRange = (): boolean => node.warnings.some(({ code }) => code === "kubernetes-not-ready");
  expect(isWaitingForRange()).toBe(true);
  putNode("a", 1, "10.1.1.0/24");
  await expect.poll(isWaitingForRange).toBe(false);
  expect(readdirSync(lists)).toEqual([]);
  api.forbid("networkpolicies", false);
  await expect.poll(() => readdirSync(lists)).toHaveLength(1);
});

it("is ready when it has a range, and no other list comes first", async () => {
  putNode("a", 1);
  await start();
  await expectRemedy("kubernetes-not-ready", read, () => putNode("a", 1, "10.1.1.0/24"));
  writeFileSync(join(lists, "00-other.conflist"), "{}");
  await expectRemedy("kubernetes-not-ready", read, ({ remedy }) => rmSync(remedy.replace("remove ", "")));
});

it("takes a node's range when it has a new one", async () => {
  putNode("b", 2, "10.1.1.0/24");
  await start();
  await expectRemedy("kubernetes-report-ignored", read, () => {
    api.delete("nodes", "b");
    putNode("b", 3, "10.1.2.0/24");
  });
});
