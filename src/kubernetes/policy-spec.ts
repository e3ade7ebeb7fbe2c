// Reads a cluster's NetworkPolicy. Anything that can't be read allows nothing, because a later version of Kubernetes may restrict with it
// more than we see.
import { z } from "zod";
import { memo } from "../base/memo.ts";
import { withoutLeadingZeros } from "../net/address.ts";
import type { Protocol } from "../net/port-spec.ts";
import { formatPrefix, tryParseInterfaceAddress } from "../net/prefix.ts";
import {
  type GivenPeer,
  type GivenPort,
  peerForm,
  portForm,
  protocolOf,
  readBlock,
  readPorts,
  readSelector,
  selectorForm,
} from "../policy/network-policy.ts";
import type { PolicyPeer, PolicyPorts, Selector } from "../records/policies.ts";
import { inNamespace, ofNamespaces } from "./labels.ts";
import type { PolicyObject } from "./objects.ts";

export interface PortName {
  readonly protocol: Protocol;
  readonly name: string;
}

export interface ReadRule {
  /** Null: all peers. */
  readonly peers: readonly PolicyPeer[] | null;
  /** Null: all. */
  readonly ports: readonly PolicyPorts[] | null;
  readonly names: readonly PortName[];
}

export interface ReadPolicy {
  readonly subject: Selector;
  /** Null: the policy has no rules for this direction. */
  readonly ingress: readonly ReadRule[] | null;
  readonly egress: readonly ReadRule[] | null;
  /** What can't be read. */
  readonly problems: readonly string[];
}

export const readPolicySpec = memo((policy: PolicyObject): ReadPolicy => new Reader(policy).read());

type List = readonly unknown[];
const list = z.array(z.unknown()).nullish();
const spec = z.object({
  podSelector: z.unknown().optional(),
  ...{ ingress: list, egress: list },
  policyTypes: z.array(z.string()).nullish(),
});
const rule = z.strictObject({ from: list, to: list, ports: list });
/** Closes both directions. */
const UNREADABLE: z.infer<typeof spec> = { policyTypes: ["Ingress", "Egress"], podSelector: {} };

class Reader {
  readonly #policy: PolicyObject;
  readonly #problems: string[] = [];

  constructor(policy: PolicyObject) {
    this.#policy = policy;
  }

  read(): ReadPolicy {
    const { podSelector, policyTypes, ingress, egress } = this.#attempt("spec", () => spec.parse(this.#policy.spec)) ?? UNREADABLE;
    const types = policyTypes?.length ? policyTypes : ["Ingress", ...(egress?.length ? ["Egress"] : [])];
    const subject = this.#attempt("podSelector", () => readSelector(selectorForm.nullish().parse(podSelector)));
    // If the selector can't be read, it is unknown to which pods the rules apply. So the whole namespace is closed.
    const rules = (type: string, given: List | null | undefined): ReadRule[] | null =>
      types.includes(type) ? (subject === null ? [] : this.#rules(given ?? [], type.toLowerCase())) : null;
    return {
      subject: inNamespace(subject ?? {}, this.#policy.namespace),
      ...{ ingress: rules("Ingress", ingress), egress: rules("Egress", egress) },
      problems: this.#problems,
    };
  }

  #rules(given: List, at: string): ReadRule[] {
    return this.#each(given, at, (item, at) => {
      const { from, to, ports } = rule.parse(item);
      const [peers, served] = [from ?? to ?? [], ports ?? []];
      const numbers = this.#each(served, `${at}.ports`, (one) => readNumbers(portForm.parse(one)));
      const names = this.#each(served, `${at}.ports`, (one) => readName(portForm.parse(one)));
      return {
        peers: peers.length === 0 ? null : this.#each(peers, `${at}.peers`, (one) => this.#peer(peerForm.parse(one))),
        ports: served.length === 0 ? null : numbers.filter((one) => one !== null),
        names: names.filter((one) => one !== null),
      };
    });
  }

  #peer(given: GivenPeer): PolicyPeer {
    const { ipBlock, podSelector, namespaceSelector } = given;
    const block = ipBlock && { cidr: plain(ipBlock.cidr), except: ipBlock.except?.map(plain) };
    const prefix = readBlock({ ...given, ipBlock: block }, "the peer");
    if (prefix !== null) return prefix;
    const pods = readSelector(podSelector);
    const selector = namespaceSelector ? ofNamespaces(pods, readSelector(namespaceSelector)) : inNamespace(pods, this.#policy.namespace);
    return { kind: "sandboxes", selector };
  }

  /** Leaves out what can't be read. */
  #each<T>(given: List, at: string, one: (item: unknown, at: string) => T): T[] {
    return given.flatMap((item, index) => this.#attempt(`${at}[${index}]`, () => [one(item, `${at}[${index}]`)]) ?? []);
  }

  #attempt<T>(what: string, work: () => T): T | null {
    try {
      return work();
    } catch (error) {
      const reason = error instanceof z.ZodError ? error.issues[0]!.message : (error as Error).message;
      const { namespace, name } = this.#policy;
      const problem = `policy ${namespace}/${name}: cannot read ${what}, so it allows nothing: ${reason}`;
      if (!this.#problems.includes(problem)) this.#problems.push(problem);
      return null;
    }
  }
}

/** Kubernetes accepts leading zeros and bits after the prefix length, and ignores both. */
function plain(cidr: string): string {
  const text = withoutLeadingZeros(cidr);
  const parsed = tryParseInterfaceAddress(text);
  return parsed === null ? text : formatPrefix(parsed.prefix);
}

const readNumbers = (given: GivenPort): PolicyPorts | null =>
  typeof given.port === "string" ? null : readPorts(given, given.port ?? null, "the port");

const readName = (given: GivenPort): PortName | null =>
  typeof given.port === "string" ? { protocol: protocolOf(given), name: given.port } : null;
