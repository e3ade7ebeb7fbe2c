// What a network needs from the data path on this host.

import type { NodeId } from "../../cluster/rows.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import type { PlanContext } from "../state/plan-context.ts";
import type { ReachedHost } from "../state/tracked-rows.ts";
import { hostPlaces, reachedAt } from "./other-hosts.ts";
import { admissiblePeers } from "./peers.ts";
import { joinsOtherHosts } from "./ranges.ts";

type DeclarationContext = Pick<PlanContext, "cluster" | "drivers" | "grandfathering" | "keys" | "state" | "underlay">;

export function networkDeclaration(context: DeclarationContext & Pick<PlanContext, "attached">, network: NetworkRecord): Declaration {
  const driver = context.drivers.get(network.driver);
  const declared = driver.declareNetwork(network, admissiblePeers(context, network));
  const parent = driver.parentOf?.(network);
  // Wi-Fi cards get another MAC with each network that they join.
  const sharedMac = parent?.sharesMac ? context.attached.macs.get(parent.interfaceName) : undefined;
  const own =
    sharedMac === undefined
      ? declared
      : { ...declared, ports: declared.ports!.map((port) => (port.kind === "uplink" ? { ...port, sharedMac } : port)) };
  const self = ownNode(context, network);
  if (self === undefined) return own;
  const others = driver.declareOtherHost === undefined ? hostPlaces(context, network) : [];
  return merged(own, driver.declareHosts!(network, self.number, others));
}

/** Reports whether each other host has an owner of its own on the network (`hostOwner`). */
export const hasHostOwners = (context: Pick<DeclarationContext, "drivers">, network: NetworkRecord): boolean =>
  joinsOtherHosts(context, network) && context.drivers.get(network.driver).declareOtherHost !== undefined;

/** What such a network needs to reach this one of the other hosts. */
export function otherHostDeclaration(context: DeclarationContext, id: Id, host: NodeId): Declaration | null {
  const [network, node] = [context.state.networks.get(id), context.cluster?.otherNode(host)];
  if (network === undefined || node === undefined || ownNode(context, network) === undefined) return null;
  const address = reachedAt(context, network, node);
  if (address === null) return null;
  return context.drivers.get(network.driver).declareOtherHost!(network, { number: node.number, vtep: { address, port: node.vxlanPort } });
}

/**
 * This host among those that the network joins. Undefined: it isn't among them, like a node of Kubernetes that kubelet hasn't registered.
 */
export function ownNode(context: DeclarationContext, network: NetworkRecord): ReachedHost | undefined {
  const { cluster } = context;
  return joinsOtherHosts(context, network) && cluster?.self ? cluster.node(cluster.self.id) : undefined;
}

const merged = (a: Declaration, b: Declaration): Declaration =>
  Object.fromEntries(
    [...new Set([...Object.keys(a), ...Object.keys(b)])].map((table) => {
      const key = table as keyof Declaration;
      return [key, [...(a[key] ?? []), ...(b[key] ?? [])]];
    }),
  );
