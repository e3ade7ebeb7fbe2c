// What do rules between programs cost? Two sandboxes of one host without any, and two others with 1,000 rules each, half of them about
// callers. The rule that allows the traffic is the last one.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { serveHttp } from "./balancers.ts";
import { measure as rate, metrics as rateMetrics } from "./rate.ts";
import { newConnections, metrics as serviceMetrics } from "./service.ts";
import { throughput } from "./tcp.ts";
import { lab, namespace, type Subject, startDaemon, weft } from "./topology.ts";

export const OPEN = "without rules";
export const CLOSED = "1,000 rules on both";
export const subjects = [OPEN, CLOSED];

export const metrics = {
  gbps1: serviceMetrics.gbps1,
  kpps: rateMetrics.kpps,
  requests: serviceMetrics.requests,
};

const HOST = "po";
/** In each direction. */
const RULES = 500;

let prepared: Promise<Record<string, Subject>> | undefined;

/** Closes all sandboxes of the network, except to peers in the subnet and in many others. */
async function close(network: string, subnet: string) {
  const others = Array.from({ length: RULES - 1 }, (_, at) => `198.18.${at >> 1}.${at & 1 ? "0/24" : "7/32"}`);
  const peers = [...others, subnet].map((cidr) => ({ ipBlock: { cidr } }));
  const spec = { podSelector: {}, policyTypes: ["Ingress", "Egress"], ingress: [{ from: peers }], egress: [{ to: peers }] };
  const path = join(lab.folder, "policy.json");
  writeFileSync(path, JSON.stringify({ apiVersion: "networking.k8s.io/v1", kind: "NetworkPolicy", metadata: { name: "bench" }, spec }));
  await weft(HOST, ["policy", "apply", "--network", network, "-f", path]);
}

export async function prepare(): Promise<Record<string, Subject>> {
  await namespace(HOST);
  const daemons = [await startDaemon(HOST, null)];
  const made: Record<string, Subject> = {};
  for (const [n, title] of subjects.entries()) {
    // Each has its own network, because the engine examines all packets of a network with limited sandboxes.
    const net = `10.${228 + n}.0`;
    await weft(HOST, ["network", "create", "--subnet", `${net}.0/24`, `bench-${n}`]);
    for (const own of [11, 12]) {
      const box = `${HOST}${n}${own}`;
      await namespace(box);
      await weft(HOST, ["sandbox", "create", "--netns", lab.namespacePath(box), "--network", `bench-${n},ip=${net}.${own}`, box]);
    }
    if (title === CLOSED) await close(`bench-${n}`, `${net}.0/24`);
    serveHttp(lab, `${HOST}${n}12`);
    const [client, server] = [11, 12].map((own) => lab.namespacePath(`${HOST}${n}${own}`));
    made[title] = { key: title, title, client: client ?? "", server: server ?? "", address: `${net}.12`, daemons };
  }
  return made;
}

export async function measure(title: string, options: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  prepared ??= prepare();
  const subject = (await prepared)[title]!;
  const { gbps } = await throughput(subject, 1, options.seconds);
  const requests = await newConnections(subject, options.seconds);
  return { gbps1: gbps, kpps: (await rate(subject, options)).kpps, requests };
}
