// Makes this host a node of Kubernetes. Other hosts don't load this file.
import { systemClock, systemTimers } from "../base/clock.ts";
import { forbidden, type WeftError } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { CNI_PLUGIN_PATH } from "../base/paths.ts";
import type { Config } from "../config/load.ts";
import type { NetworkPools } from "../ipam/ipam.ts";
import { awaitKubeconfig, readServiceAccount } from "../kubernetes/access.ts";
import { KubernetesNode } from "../kubernetes/node.ts";
import { KubernetesView } from "../kubernetes/view.ts";
import { KubernetesWatch } from "../kubernetes/watch.ts";
import { KUBERNETES_PREFIX } from "../store/keys.ts";
import { partOf } from "../store/part.ts";
import type { Store } from "../store/store.ts";

/** The value of kubernetes.config in a pod. */
const POD = "pod";

export interface OpenNode {
  readonly node: KubernetesNode;
  readonly view: KubernetesView;
  /** The last addresses that Kubernetes had for this host. */
  readonly addresses: readonly string[];
}

const now = (): string => systemClock.nowIso().replace(/\.\d+/, "");

/** `moveTo`: makes VXLAN use these addresses of this host. */
export async function openKubernetes(
  { kubernetes, nodeName, vxlanPort }: Config,
  log: Logger,
  store: Store,
  pools: NetworkPools,
  moveTo: (addresses: readonly string[]) => Promise<void>,
): Promise<OpenNode> {
  const { config, podCidrs, encapsulate, vni, cniLists, cniPlugins } = kubernetes;
  const access = config === POD ? readServiceAccount() : await awaitKubeconfig(config!);
  const watch: KubernetesWatch = new KubernetesWatch({
    ...{ access, log, timers: systemTimers, store: partOf(store, KUBERNETES_PREFIX) },
    changed: () => node.changed(),
  });
  const settings = { podCidrs, encapsulate, vni, vxlanPort };
  const view = new KubernetesView({ nodeName, pools, settings });
  const folders = { lists: cniLists, plugins: cniPlugins };
  const node: KubernetesNode = new KubernetesNode({ nodeName, watch, view, settings, folders, plugin: CNI_PLUGIN_PATH, moveTo, log, now });
  await watch.open();
  if (watch.objects.nodes.size > 0) view.update(watch.objects);
  return { node, view, addresses: watch.objects.nodes.get(nodeName)?.addresses ?? [] };
}

export const inBoth = (): WeftError =>
  forbidden(
    "this host is in a Weft cluster, so it can't be a Kubernetes node too: remove the setting kubernetes.config, start the daemon, run `weft cluster leave`, and then set it again",
  );
