// This host as a Kubernetes node: it follows the API server, passes changes on to the controller, and tells kubelet and the API server when
// pods can have traffic.
//
//   objects ─ changed ─> view (what the controller sees) ─> controller: routes, ranges, policies
//                     └> labels of this node's pods, addresses of this host, files of CNI
import { isDeepStrictEqual } from "node:util";
import { unavailable } from "../base/errors.ts";
import { type Job, job } from "../base/jobs.ts";
import type { Logger } from "../base/log.ts";
import { phraseOf } from "../base/phrase.ts";
import type { ClusterHost } from "../cluster/view.ts";
import { type Diagnostic, diagnostic, type Phrase, remedy, say } from "../diagnostics/diagnostic.ts";
import type { Id, SandboxRecord } from "../records/records.ts";
import { type CniFolders, rivalList, writeCniFiles } from "./cni-files.ts";
import { flannelAnnotations } from "./flannel.ts";
import { type NodeObject, readObject } from "./objects.ts";
import { podLabels } from "./policies.ts";
import { isOfFlannel, nodeMac, POD_NETWORK_ID, type PodNetworkSettings } from "./rows.ts";
import type { KubernetesView } from "./view.ts";
import type { KubernetesWatch } from "./watch.ts";

/** What the node needs from the controller. */
export interface PodHost {
  /** The containers' sandboxes. */
  list(): readonly SandboxRecord[];
  label(id: Id, labels: Readonly<Record<string, string>>): Promise<void>;
  /** Reports whether this node's pods can have addresses and traffic. */
  hasNetwork(id: Id): boolean;
}

export interface KubernetesNodeOptions {
  readonly nodeName: string;
  readonly watch: KubernetesWatch;
  readonly view: KubernetesView;
  readonly settings: Pick<PodNetworkSettings, "vni" | "encapsulate">;
  readonly folders: CniFolders;
  /** The path of this installation's CNI plugin. */
  readonly plugin: string;
  /** Makes VXLAN use these addresses of this host. */
  readonly moveTo: (addresses: readonly string[]) => Promise<void>;
  /** RFC 3339, without fractions. */
  readonly now: () => string;
  readonly log: Logger;
}

/** What CNI reports about pods. */
const NAMESPACE = "io.kubernetes.pod.namespace";
const NAME = "io.kubernetes.pod.name";
const UID = "io.kubernetes.pod.uid";

const notReady = diagnostic("kubernetes-not-ready");

const withoutRange = (node: string): Phrase =>
  say`node ${node} has no range for pods yet: ${remedy`start kube-controller-manager with --allocate-node-cidrs and --cluster-cidr`}`;

/** Kubelet and Weft receive a new pod at the same time. */
const POD_MS = 5000;
const PAUSE_MS = 20;
/** Pods also start without the API server. */
const NODE_MS = 2000;

export class KubernetesNode {
  readonly #options: KubernetesNodeOptions;
  readonly #steps: Job;
  #host: ClusterHost | null = null;
  #pods: PodHost | null = null;
  /** The uid of the node whose network was reported to the API server. */
  #reported = "";
  /** Why this node's pods have no network; null: they have one. */
  #notReadyReason: Phrase | null = null;
  /** The ranges from which new pods get their addresses. */
  #ranges: readonly string[] = [];

  constructor(options: KubernetesNodeOptions) {
    this.#options = options;
    this.#steps = job("kubernetes", () => this.#step(), { pauseMs: PAUSE_MS });
  }

  /** Call this after updates from the API server. */
  changed(): void {
    if (this.#host !== null) this.#steps.cause();
  }

  async start(host: ClusterHost, pods: PodHost): Promise<void> {
    [this.#host, this.#pods] = [host, pods];
    await this.#step();
    this.#options.watch.start();
  }

  async stop(): Promise<void> {
    await this.#options.watch.stop();
    await this.#steps.end();
    await this.#host?.end();
  }

  /**
   * Returns the labels of a pod that is about to start, which policies use to recognise it. `given`: from CNI. Null: the pod isn't known,
   * and policies close it until it is. Rejects if the pod would get an address that other nodes refuse.
   */
  async labelsOf(given: Readonly<Record<string, string>>): Promise<Readonly<Record<string, string>> | null> {
    const { watch } = this.#options;
    const { [NAMESPACE]: namespace, [NAME]: name, [UID]: uid } = given;
    if (namespace === undefined || name === undefined) return given; // another program's container
    const pod = await watch.pod(namespace, name, uid ?? "", watch.isConnected ? POD_MS : 0);
    const labels = pod && { ...podLabels(pod, watch.objects.namespaces.get(namespace)!), ...given };
    await this.#checkRanges();
    return labels;
  }

  /**
   * A node that is created again gets other ranges, and kubelet may hear of a new pod before the watch of nodes reports that. An address
   * of the old ranges would leave the pod unreachable for good (claims.ts), so this asks the API server itself.
   */
  async #checkRanges(): Promise<void> {
    const { watch, nodeName } = this.#options;
    const own = await watch.client
      .get(`/api/v1/nodes/${nodeName}`, AbortSignal.timeout(NODE_MS))
      .then((given) => readObject("nodes", given))
      .catch(() => null);
    if (own === null) return;
    if (own.podCidrs.length === 0) throw unavailable(withoutRange(nodeName));
    if (!isDeepStrictEqual(own.podCidrs, this.#ranges))
      throw unavailable(`Weft hasn't applied the new range ${own.podCidrs.join(" and ")} of node ${nodeName} yet: kubelet will try again`);
  }

  /** Returns why a container of the pod with these labels may have NET_ADMIN. Null: none can. Undefined: the pod isn't known. */
  netAdminRisk(labels: Readonly<Record<string, string>>): string | null | undefined {
    const pod = this.#options.watch.objects.pods.get(`${labels[NAMESPACE]}/${labels[NAME]}`);
    // An earlier pod with this name may have had other containers.
    if (pod === undefined || pod.uid !== labels[UID]) return undefined;
    return pod.lacksNetAdmin ? null : "one of the pod's containers may have NET_ADMIN";
  }

  get warnings(): readonly Diagnostic[] {
    const { watch, view, folders } = this.#options;
    const rival = rivalList(folders);
    return [
      ...(watch.failure === null ? [] : [diagnostic("kubernetes-unreachable")`${watch.failure}`]),
      ...view.problems,
      ...(this.#notReadyReason === null ? [] : [notReady`${this.#notReadyReason}`]),
      ...(rival === null
        ? []
        : [notReady`new pods don't use Weft's network, because ${rival} comes before Weft's file: ${remedy`remove ${rival}`}`]),
    ];
  }

  async #step(): Promise<void> {
    const { watch, view, nodeName, moveTo, folders, plugin } = this.#options;
    const [host, pods] = [this.#host!, this.#pods!];
    const own = watch.objects.nodes.get(nodeName);
    const unreachable = own === undefined || own.addresses.length === 0 ? null : await moveTo(own.addresses).then(() => null, phraseOf);
    const { networks, nodes, ...changes } = view.update(watch.objects);
    host.changed({ ...changes, networks, nodes });
    await this.#labelPods(pods);
    if (networks.size + nodes.size > 0) await host.follow();
    this.#ranges = own?.podCidrs ?? [];
    this.#notReadyReason = unreachable ?? this.#whyNotReady(pods);
    // Kubelet starts pods as soon as the files exist, and a new node has no stored policies for them.
    if (this.#notReadyReason !== null || !watch.hasListedPolicies) return;
    writeCniFiles(folders, plugin);
    if (own !== undefined && watch.isConnected) await this.#report(own);
  }

  /** Clouds keep pods off a node until its network reports that it is ready. */
  async #report(own: NodeObject): Promise<void> {
    const { watch, now, log } = this.#options;
    const { name, uid } = own;
    const annotations = this.#forFlannel(own);
    const isTold = Object.entries(annotations).every(([key, value]) => own.annotations[key] === value);
    if (uid === this.#reported && isTold) return;
    const at = now();
    const condition = {
      ...{ type: "NetworkUnavailable", status: "False", reason: "WeftIsUp", message: "Weft is now the network of pods on this node" },
      ...{ lastTransitionTime: at, lastHeartbeatTime: at },
    };
    try {
      await watch.client.patch(`/api/v1/nodes/${name}/status`, { metadata: { annotations }, status: { conditions: [condition] } });
      this.#reported = uid;
    } catch (error) {
      log.warn({ err: error }, "cannot report to the API server that this node has a network: retrying with the next update");
    }
  }

  /** What nodes that still use flannel have to know about this one. */
  #forFlannel(own: NodeObject): Readonly<Record<string, string>> {
    const { watch, settings } = this.#options;
    // This node may have been the last one that used flannel.
    if (![...watch.objects.nodes.values()].some(isOfFlannel)) return {};
    return flannelAnnotations(own, { vni: settings.vni, mac: nodeMac(own.name), isEncapsulated: settings.encapsulate !== "never" });
  }

  #whyNotReady(pods: PodHost): Phrase | null {
    const { watch, nodeName } = this.#options;
    if (pods.hasNetwork(POD_NETWORK_ID)) return null;
    const own = watch.objects.nodes.get(nodeName);
    if (own === undefined) {
      const known = [...watch.objects.nodes.keys()].slice(0, 3).join(", ");
      const others = known === "" ? "there are none yet" : `the existing nodes are ${known}`;
      return say`Kubernetes has no node named ${nodeName}; ${others}: ${remedy`wait for kubelet, or set nodeName to the node's name`}`;
    }
    if (own.podCidrs.length === 0) return withoutRange(nodeName);
    return say`the pod network of node ${nodeName} doesn't exist yet: ${remedy`see the other warnings`}`;
  }

  /** Gives this node's pods their own labels and those of their namespaces. */
  async #labelPods(pods: PodHost): Promise<void> {
    const { objects } = this.#options.watch;
    for (const { id, labels, isUnnamed } of pods.list()) {
      const pod = objects.pods.get(`${labels[NAMESPACE]}/${labels[NAME]}`);
      const namespace = objects.namespaces.get(labels[NAMESPACE] ?? "");
      if (pod === undefined || namespace === undefined || (labels[UID] !== undefined && pod.uid !== labels[UID])) continue;
      const given = Object.fromEntries(
        [NAMESPACE, NAME, UID, "weft.service"].flatMap((key) => (key in labels ? [[key, labels[key]!]] : [])),
      );
      const wanted = { ...podLabels(pod, namespace), ...given };
      if (isUnnamed || !isDeepStrictEqual({ ...labels }, wanted)) await pods.label(id, wanted);
    }
  }
}
