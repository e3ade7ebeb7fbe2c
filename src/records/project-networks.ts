// The networks of Compose projects. All Dockers choose the same subnets, so these only have to be unique among the hosts that use them.
import { parsePrefix, prefixesOverlap } from "../net/prefix.ts";
import { PROJECT_NETWORK_LABEL } from "./network-claims.ts";
import type { NetworkRecord } from "./records.ts";
import { isMadeForDocker } from "./roles.ts";

/** Reports whether the network is created and removed with a project, whether Docker or Weft assigns its addresses. */
export const isOfProject = (network: Pick<NetworkRecord, "labels">): boolean =>
  isMadeForDocker(network) || PROJECT_NETWORK_LABEL in network.labels;

type Subnets = { readonly ipam: readonly { readonly subnet: string }[] };

/** Reports whether the networks have an address in common. */
export const subnetsOverlap = (a: Subnets, b: Subnets): boolean =>
  a.ipam.some((one) => b.ipam.some((other) => prefixesOverlap(parsePrefix(one.subnet), parsePrefix(other.subnet))));
