// Differences in what inspect and ls print.
import type { Reason } from "../differences.ts";

export const OF_ANSWERS: readonly Reason[] = [
  {
    id: "status",
    aspect: /^(\[0\])?\.Status$/,
    docker: /^\(absent\)$/,
    title: "`Status.IPAM` is always there",
    reason: "Docker shows how many addresses are in use only from API 1.52 on, and the client in this comparison is older.",
  },
  {
    id: "empty-not-null",
    aspect: /\.(Config|Options|Aliases|DriverOpts|IPAMConfig|Labels|Ports)$/,
    docker: /^(null|\{\}|\[\]|\(absent\))$/,
    weft: /^(null|\{\}|\[\])$/,
    title: "An empty list is `[]` and an empty map `{}`",
    reason:
      "Docker prints null for some of them, or omits them, depending on how the object was created. Scripts don't have to check for null.",
  },
  {
    id: "configuration-subnets",
    name: /^configuration only$/,
    aspect: /\.IPAM\.Config$/,
    engine: /moby/,
    docker: /^null$/,
    title: "A configuration-only network shows its subnets",
    reason: "Docker omits them, although they are the network's purpose.",
  },
  {
    id: "pools",
    area: /^networks$/,
    name: /^dual stack, IPv6 subnet only$/,
    aspect: /\.(Gateway|Subnet)$/,
    title: "Subnets are listed IPv4 first",
    reason: "If you give only an IPv6 subnet, Docker lists it before the IPv4 subnet that it chooses.",
  },
  {
    id: "default-interface",
    name: /^predefined bridge$/,
    aspect: /bridge\.name$/,
    title: "The interface of the network `bridge` is `weft0`",
    reason: "Docker's is `docker0`. With different names, both can run on one host.",
  },
  {
    id: "macvlan-gateway",
    engine: /moby/,
    name: /^macvlan/,
    aspect: /\.Gateway$/,
    title: "A macvlan network without `--gateway` uses the first address of its subnet as gateway",
    reason: "Docker gives its containers no default route.",
  },
  {
    id: "interface-name",
    aspect: /\.(InterfaceName|Subnets|Aliases|GwPriority|DisplayName|Project)$/,
    docker: /^\(absent\)$/,
    title: "Weft has more fields",
    reason:
      "They are `DisplayName` and `Project` for networks, `InterfaceName` for endpoints, `Subnets` in `network ls`, and aliases and priorities with `--verbose`.",
  },
  {
    id: "ghost-endpoints",
    area: /^connect$/,
    aspect: /^(\.(n2|settings)|\[\d\])$/,
    title: "A refused `network connect` changes nothing",
    reason: "Docker still lists the network for the container, without an address.",
  },
  {
    id: "cancelled-prune",
    name: /^prune, not confirmed$/,
    title: "`network prune` returns 1 if you don't confirm it",
    reason: "Nothing was removed, so a script shouldn't see success.",
  },
];
