// Pods for tests of a cluster's network, and who reaches them. Each answers at port 80 with its own name and the client's address as it sees it.

import { IMAGE } from "../containers/containerd-hosts.ts";
import type { Outcome } from "../oracle/machine.ts";
import { succeeded } from "../weft-host.ts";
import type { KubernetesCluster } from "./kubernetes-cluster.ts";

/** Pods only have busybox, and its wget needs a libc. */
const SERVE = `busybox mkdir -p /tmp/cgi-bin
printf '#!/bin/sh\\nprintf "Content-Type: text/plain\\\\r\\\\n\\\\r\\\\n"\\necho "$(busybox hostname) $REMOTE_ADDR"\\n' > /tmp/cgi-bin/who
busybox chmod +x /tmp/cgi-bin/who
exec busybox httpd -f -h /tmp`;

const ASK = `ask() { printf 'GET /cgi-bin/who HTTP/1.0\\r\\n\\r\\n' | busybox nc -w 5 $1 $2 2> /dev/null | busybox tail -n 1; }
for to; do echo "$to $(ask \${to% *} \${to#* })" & done
wait`;

export interface WebPod {
  readonly name: string;
  readonly node: string;
  readonly addresses: readonly string[];
}

export interface Answer {
  /** The name of the pod that answered; "": no answer. */
  readonly pod: string;
  /** The client's address as seen by the pod. */
  readonly client: string;
}

/** The part of a pod template that makes the pod serve. `ports`: more fields for its port. */
export const webTemplate = (labels: Readonly<Record<string, string>>, port: object = {}): object => ({
  metadata: { labels },
  spec: {
    terminationGracePeriodSeconds: 0,
    containers: [{ name: "web", image: IMAGE, command: ["/bin/sh", "-c", SERVE], ports: [{ containerPort: 80, ...port }] }],
    topologySpreadConstraints: [
      {
        maxSkew: 1,
        topologyKey: "kubernetes.io/hostname",
        whenUnsatisfiable: "DoNotSchedule",
        labelSelector: { matchLabels: labels },
        // In a rollout, the pods that are about to go must not count, or a node may end up with none.
        matchLabelKeys: ["pod-template-hash"],
      },
    ],
  },
});

export const deployment = (app: string, replicas: number, port: object = {}): object => ({
  apiVersion: "apps/v1",
  kind: "Deployment",
  metadata: { name: app },
  spec: { replicas, selector: { matchLabels: { app } }, template: webTemplate({ app }, port) },
});

/** A service on port 80 for an app's pods, with both families. `spec` and `port`: more fields. */
export const service = (name: string, spec: object = {}, port: object = {}, selector: object = { app: name }): object => ({
  apiVersion: "v1",
  kind: "Service",
  metadata: { name },
  spec: { ipFamilyPolicy: "RequireDualStack", selector, ports: [{ port: 80, ...port }], ...spec },
});

/** Waits until the deployment's pods are running, and returns them. */
export async function readyPods({ api }: KubernetesCluster, app: string): Promise<readonly WebPod[]> {
  await api.kubectl("rollout", "status", `deployment/${app}`, "--timeout=300s");
  const { items } = JSON.parse(await api.kubectl("get", "pods", "-l", `app=${app}`, "-o", "json"));
  type Listed = {
    metadata: { name: string; deletionTimestamp?: string };
    spec: { nodeName: string };
    status: { podIPs: { ip: string }[] };
  };
  return (items as Listed[])
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .map(({ metadata, spec, status }) => ({ name: metadata.name, node: spec.nodeName, addresses: status.podIPs.map(({ ip }) => ip) }));
}

/**
 * Queries all targets ("ADDRESS PORT") at the same time. `run` runs a program on the client's side. The answers are in the order of the
 * targets.
 */
export async function ask(run: (...argv: string[]) => Promise<Outcome>, targets: readonly string[]): Promise<readonly Answer[]> {
  const text = succeeded("ask", targets, await run("busybox", "sh", "-c", ASK, "ask", ...targets));
  const answers = new Map<string, Answer>();
  for (const line of text.split("\n")) {
    const [address, port, pod = "", client = ""] = line.split(" ");
    // busybox puts IPv6 addresses in brackets, and shows IPv4 addresses as an IPv6 socket sees them.
    answers.set(`${address} ${port}`, { pod, client: client.replace(/^\[(?:::ffff:)?(.*)\]$/, "$1") });
  }
  return targets.map((target) => answers.get(target) ?? { pod: "", client: "" });
}

/** The same with a pod as the client. */
export const askFrom = (cluster: KubernetesCluster, { name }: WebPod, targets: readonly string[]): Promise<readonly Answer[]> =>
  ask((_, ...argv) => cluster.tryExec(name, ...argv), targets);
