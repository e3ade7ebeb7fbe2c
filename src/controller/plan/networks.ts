// What a network needs from the data path on this host.
import type { NodeRow } from "../../cluster/rows.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { hostPlaces } from "./other-hosts.ts";
import { admissiblePeers } from "./peers.ts";
import { joinsOtherHosts } from "./ranges.ts";

type Records = Pick<ViewContext, "cluster" | "drivers" | "keys" | "state" | "underlay">;

export function networkDeclaration(context: Records & Pick<ViewContext, "attached">, network: NetworkRecord): Declaration {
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
  return self === undefined ? own : merged(own, driver.declareHosts!(network, self.number, hostPlaces(context, network)));
}

/**
 * This host among those that the network joins. Undefined: it isn't among them, like a node of Kubernetes that kubelet hasn't registered.
 */
export function ownNode(context: Records, network: NetworkRecord): NodeRow | undefined {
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
