// Which numbers a cluster's pods have for port names.
import { memo } from "../base/memo.ts";
import { addressBits, formatAddress, parseAddress } from "../net/address.ts";
import { containsAddress, parsePrefix } from "../net/prefix.ts";
import type { PolicyPeer, PolicyPorts } from "../records/policies.ts";
import { portKey, portLabels } from "./labels.ts";
import type { KubernetesObjects, PodObject } from "./objects.ts";
import type { PortName } from "./policy-spec.ts";

export interface PortNumber {
  /** The pods with this label have it. */
  readonly key: string;
  readonly value: string;
  readonly ports: readonly PolicyPorts[];
}

const labelsOnce = memo((pod: PodObject): readonly (readonly [string, string])[] => Object.entries(portLabels(pod)));

export class PortNumbers {
  readonly #pods: KubernetesObjects["pods"];
  /** The namespaces that have a value, by the label's key and value. Read when a policy first names a port. */
  #namespaces: ReadonlyMap<string, ReadonlyMap<string, ReadonlySet<string>>> | null = null;
  #state: string | null = null;

  constructor(pods: KubernetesObjects["pods"]) {
    this.#pods = pods;
  }

  /** Equal texts mean that `of` returns equal answers. */
  get state(): string {
    this.#state ??= JSON.stringify(
      Array.from(this.#known(), ([key, values]) => [key, Array.from(values, ([value, all]) => [value, ...all])]),
    );
    return this.#state;
  }

  /** `namespace` null: in all namespaces. */
  of({ protocol, name }: PortName, namespace: string | null): PortNumber[] {
    const key = portKey(protocol, name);
    const values = [...(this.#known().get(key) ?? [])].filter(([, namespaces]) => namespace === null || namespaces.has(namespace));
    return values
      .map(([value]) => value)
      .sort()
      .map((value) => ({
        ...{ key, value },
        ports: value.split(",").map((number): PolicyPorts => ({ protocol, first: Number(number), last: Number(number) })),
      }));
  }

  /** The addresses of the pods with this label that are in the block. */
  addressesIn({ prefix, except }: Extract<PolicyPeer, { kind: "prefix" }>, { key, value }: PortNumber): PolicyPeer[] {
    const [block, ...holes] = [prefix, ...except].map((text) => parsePrefix(text));
    return this.#stations()
      .filter((pod) => labelsOnce(pod).some((label) => label[0] === key && label[1] === value))
      .flatMap(({ addresses }) => addresses.map((text) => parseAddress(text)))
      .filter((address) => containsAddress(block!, address) && !holes.some((hole) => containsAddress(hole, address)))
      .map((address) => ({ kind: "prefix", prefix: `${formatAddress(address)}/${addressBits(address.family)}`, except: [] }));
  }

  #stations(): PodObject[] {
    return [...this.#pods.values()].filter((pod) => pod.ports.length > 0 && !pod.isOnHostNetwork && !pod.hasEnded);
  }

  #known(): ReadonlyMap<string, ReadonlyMap<string, ReadonlySet<string>>> {
    this.#namespaces ??= this.#read();
    return this.#namespaces;
  }

  #read(): Map<string, Map<string, Set<string>>> {
    const known = new Map<string, Map<string, Set<string>>>();
    for (const pod of this.#stations()) {
      for (const [key, value] of labelsOnce(pod)) {
        const values = known.getOrInsert(key, new Map());
        values.getOrInsert(value, new Set()).add(pod.namespace);
      }
    }
    return known;
  }
}
