// Who reaches whom among nine pods: x/a to z/c, of three namespaces, as sandboxes on one network of one host or of three.
//
// The cases in test/vectors/upstream-policies/cases.json are those of Kubernetes' own tests (test/e2e/network/netpol/network_policy.go, version 1.35.12, Copyright The
// Kubernetes Authors, Apache License 2.0). They were recorded by running that file with a framework that notes each step: the policies and labels of the moment,
// and the table that is expected. A row has what a pod reaches, in the order of PODS: "." reaches, "X" doesn't, " " is the pod itself.
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { policyMessage } from "../../../src/api/policy-messages.ts";
import { type Kind, keyOf, readObject } from "../../../src/kubernetes/objects.ts";
import { podLabels, policiesOf } from "../../../src/kubernetes/policies.ts";
import type { Daemon } from "../daemon.ts";
import type { Background, Host, Lab } from "../hosts.ts";

type Labels = Readonly<Record<string, string>>;

interface UpstreamPolicy {
  readonly metadata: { readonly name: string; readonly namespace: string };
  readonly spec: object;
}

export interface UpstreamStep {
  readonly policies: readonly UpstreamPolicy[];
  /** Labels added to namespaces and pods. */
  readonly namespaces?: Readonly<Record<string, Labels>>;
  readonly pods?: Readonly<Record<string, Labels>>;
  readonly port: number;
  readonly protocol: "TCP" | "UDP" | "SCTP";
  readonly expected: readonly string[];
}

export interface UpstreamCase {
  readonly name: string;
  readonly steps: readonly UpstreamStep[];
}

const FILE = fileURLToPath(new URL("../../vectors/upstream-policies/cases.json", import.meta.url));
export const UPSTREAM_CASES = JSON.parse(readFileSync(FILE, "utf8")) as readonly UpstreamCase[];

const NAMESPACES = ["x", "y", "z"];
const PODS = NAMESPACES.flatMap((namespace) => ["a", "b", "c"].map((pod) => `${namespace}/${pod}`));
const PORTS = [80, 81];
const PROTOCOLS = ["TCP", "UDP", "SCTP"] as const;
const NETWORK = "pods";
const PROBER = ["/usr/bin/python3", "-I", "-S", fileURLToPath(new URL("pod-prober.py", import.meta.url))];

const nameOf = (pod: string): string => pod.replace("/", "-");
/** x/a is 11, and z/c is 33. */
const numberOf = (pod: string): number => 11 + 10 * Math.floor(PODS.indexOf(pod) / 3) + (PODS.indexOf(pod) % 3);
const addressesOf = (pod: string): readonly string[] => [`10.89.0.${numberOf(pod)}`, `fd89::${numberOf(pod)}`];
/** The host's port that is forwarded to a pod's port. */
const publishedAs = (pod: string, port: number): number => 10_000 + 100 * numberOf(pod) + port;

type Target = readonly [address: string, port: number, isReached: boolean];

/** A client outside, which connects to published ports. */
export interface Outsider {
  readonly host: Host;
  readonly addresses: readonly string[];
}

export class PodMatrix {
  readonly #lab: Lab;
  readonly #daemons: readonly Daemon[];
  readonly #hosts: readonly (readonly string[])[];
  readonly #outsider: Outsider;
  readonly #probers = new Map<string, Background>();
  readonly #labels = new Map<string, string>();

  /**
   * The network `pods` exists, with 10.89.0.0/24 and fd89::/64. `hosts`: the addresses at which the outsider reaches each daemon's host.
   */
  constructor(lab: Lab, daemons: readonly Daemon[], hosts: readonly (readonly string[])[], outsider: Outsider) {
    this.#lab = lab;
    this.#daemons = daemons;
    this.#hosts = hosts;
    this.#outsider = outsider;
  }

  #hostOf(pod: string): number {
    return (PODS.indexOf(pod) % 3) % this.#daemons.length;
  }

  async begin(): Promise<void> {
    const outside = this.#start("outside", this.#outsider.host);
    await Promise.all([outside, this.#label({})]);
  }

  async #start(name: string, host: Host): Promise<void> {
    const prober = this.#lab.background(host, PROBER);
    this.#probers.set(name, prober);
    await prober.until(/^ready\n/);
  }

  /** Pods get new labels by being replaced with another sandbox at the same addresses. */
  async #label({ namespaces = {}, pods = {} }: Pick<UpstreamStep, "namespaces" | "pods">): Promise<Map<string, object>> {
    const all = PODS.map((pod) => {
      const [namespace = "", name = ""] = pod.split("/");
      const labels = { "kubernetes.io/metadata.name": namespace, ...namespaces[namespace] };
      const ports = PORTS.flatMap((port) =>
        PROTOCOLS.map((protocol) => ({ name: `serve-${port}-${protocol.toLowerCase()}`, containerPort: port, protocol })),
      );
      const object = {
        metadata: { name, namespace, labels: { pod: name, ...pods[pod] } },
        spec: { containers: [{ ports }] },
        status: { podIPs: addressesOf(pod).map((ip) => ({ ip })) },
      };
      return { pod, object, labels: podLabels(readObject("pods", object), { name: namespace, labels }) };
    });
    await Promise.all(all.map(({ pod, labels }) => this.#place(pod, labels)));
    return new Map(all.map(({ pod, object }) => [pod, object]));
  }

  async #place(pod: string, labels: Labels): Promise<void> {
    const text = JSON.stringify(labels);
    if (this.#labels.get(pod) === text) return;
    const [name, daemon] = [nameOf(pod), this.#daemons[this.#hostOf(pod)]!];
    if (this.#labels.has(pod)) {
      await this.#probers.get(pod)!.end("SIGKILL");
      await daemon.must("sandbox", "rm", "-f", name);
    }
    this.#labels.set(pod, text);
    const [ipv4, ipv6] = addressesOf(pod);
    const published = PORTS.flatMap((port) => ["tcp", "udp"].flatMap((one) => ["-p", `${publishedAs(pod, port)}:${port}/${one}`]));
    const flags = Object.entries(labels).flatMap(([key, value]) => ["--label", `${key}=${value}`]);
    await daemon.must("sandbox", "create", "--network", `${NETWORK},ip=${ipv4},ip6=${ipv6}`, ...flags, ...published, name);
    await this.#start(pod, await daemon.enter(name));
  }

  /** Sets everything up as the step describes. */
  async prepare(step: UpstreamStep): Promise<void> {
    const pods = await this.#label(step);
    const records = policiesOf({ pods: read("pods", [...pods.values()]), policies: read("policies", step.policies.map(inBothFamilies)) });
    const policies = records.map(policyMessage).map((one) => ({ ...one, name: one.name!.replaceAll(/[^\w.-]/g, ".") }));
    const { api } = this.#daemons[0]!;
    const { policies: before } = await api.call("policy", "List", { network: NETWORK });
    const names = before.map(({ name }) => name).filter((name) => !policies.some((one) => one.name === name));
    if (policies.length > 0) await api.call("policy", "Apply", { network: NETWORK, policies });
    if (names.length > 0) await api.call("policy", "Remove", { network: NETWORK, names });
  }

  /** The step's table as measured by the pods. "?" means that IPv4 and IPv6 differ. */
  async probed({ port, protocol, expected }: UpstreamStep): Promise<string[]> {
    return await Promise.all(
      PODS.map(async (pod, row) => {
        const targets = PODS.flatMap((other, column): Target[] =>
          other === pod ? [] : addressesOf(other).map((address) => [address, port, expected[row]![column] === "."]),
        );
        const found = pairs(await this.#ask(pod, protocol, targets));
        return PODS.map((other) => (other === pod ? " " : found.shift())).join("");
      }),
    );
  }

  /** The same according to `weft policy explain` on one of the hosts. */
  async explained({ port, protocol }: UpstreamStep, host: number): Promise<string[]> {
    return await Promise.all(
      PODS.map(async (pod) => {
        const answers = PODS.map((other) => (other === pod ? " " : this.#explain(host, nameOf(pod), other, port, protocol)));
        return (await Promise.all(answers)).join("");
      }),
    );
  }

  async #explain(host: number, from: string, to: string, port: number, protocol: string): Promise<string> {
    const request = { from, to: nameOf(to), port, protocol: protocol.toLowerCase(), network: NETWORK };
    return (await this.#daemons[host]!.api.call("policy", "Explain", request)).allowed ? "." : "X";
  }

  /** Whom the outsider may reach through published ports according to `weft policy explain` on the pod's host, and whom it does reach. */
  async outside({ port, protocol }: UpstreamStep): Promise<{ readonly explained: string; readonly reached: string }> {
    const said = await Promise.all(
      PODS.flatMap((pod) => this.#outsider.addresses.map((address) => this.#explain(this.#hostOf(pod), address, pod, port, protocol))),
    );
    const targets = PODS.flatMap((pod, at) =>
      this.#hosts[this.#hostOf(pod)]!.map((address, family): Target => [address, publishedAs(pod, port), said[2 * at + family] === "."]),
    );
    const found = await this.#ask("outside", protocol, targets);
    return { explained: pairs(said.map((one) => one === ".")).join(""), reached: pairs(found).join("") };
  }

  async #ask(from: string, protocol: string, targets: readonly Target[]): Promise<boolean[]> {
    const prober = this.#probers.get(from)!;
    prober.stdout = "";
    prober.child.stdin!.write(`${JSON.stringify({ protocol, targets })}\n`);
    const [line] = await prober.until(/^.*\n/);
    return JSON.parse(line) as boolean[];
  }
}

const read = <K extends Kind>(kind: K, raw: readonly object[]) =>
  new Map(raw.map((one) => readObject(kind, one)).map((one) => [keyOf(one), one] as const));

/** Combines the answers of both families into one character each. */
const pairs = (answers: readonly boolean[]): string[] =>
  answers.flatMap((ipv4, at) => (at % 2 === 1 ? [] : ipv4 !== answers[at + 1] ? "?" : ipv4 ? "." : "X"));

interface Peer {
  readonly ipBlock?: { readonly cidr: string; readonly except?: readonly string[] };
}
interface Rule {
  readonly from?: readonly Peer[];
  readonly to?: readonly Peer[];
}

/** The cases use one address per pod. Adds a second address block for each, with the same pods over IPv6. */
function inBothFamilies({ metadata, spec }: UpstreamPolicy): object {
  const other = (cidr: string): string =>
    cidr.startsWith("0.") ? "f000::/4" : cidr.replace(/^10\.89\.0\.(\d+)\/32$/, (_, number: string) => `fd89::${number}/128`);
  const both = (peer: Peer): Peer[] =>
    peer.ipBlock === undefined
      ? [peer]
      : [peer, { ipBlock: { cidr: other(peer.ipBlock.cidr), ...(peer.ipBlock.except && { except: peer.ipBlock.except.map(other) }) } }];
  const rules = (given: readonly Rule[] | undefined) =>
    given?.map((rule) => ({ ...rule, ...(rule.from && { from: rule.from.flatMap(both) }), ...(rule.to && { to: rule.to.flatMap(both) }) }));
  const { ingress, egress } = spec as { ingress?: readonly Rule[]; egress?: readonly Rule[] };
  return { metadata, spec: { ...spec, ...(ingress && { ingress: rules(ingress) }), ...(egress && { egress: rules(egress) }) } };
}
