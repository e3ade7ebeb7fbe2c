// Differences in clusters and services.
import type { Reason } from "../differences.ts";

export const OF_SERVICES: readonly Reason[] = [
  {
    id: "attachable",
    area: /^services$/,
    name: /^container on a network that isn't attachable$/,
    title: "Sandboxes join overlays of a cluster without `--attachable`",
    reason: "Docker keeps containers off networks that were created for services. In Weft, all members of services are sandboxes.",
  },
  {
    id: "scope-global",
    area: /^services$/,
    name: /^network/,
    weft: /\bglobal\b/,
    title: "The scope of overlays is `global`",
    reason: "They also work without a cluster. `--filter scope=swarm` finds them.",
  },
  {
    id: "ingress-later",
    area: /^services$/,
    aspect: /vxlanid_list$/,
    title: "The network `ingress` is created with the first published port",
    reason: "Until then, it uses no subnet and no VNI. Docker creates it with the swarm.",
  },
  {
    id: "encrypted-by-default",
    area: /^services$/,
    aspect: /Options\.encrypted$/,
    title: "A cluster's overlays are encrypted unless they have `encrypted=false`",
    reason: "A host on the internet may join later.",
  },
  {
    id: "encrypted-mtu",
    area: /^services$/,
    aspect: /driver\.mtu$/,
    title: "`network inspect` shows the MTU of an encrypted overlay",
    reason: "Hosts outside the cluster have to use the same one.",
  },
  {
    id: "service-addresses",
    area: /^services$/,
    aspect: /(\.Containers(\.ep-<id>)?|^\.networks)$/,
    title: "`network inspect` lists the addresses of services",
    reason: "They are in use. `service inspect` shows those that clients connect to; Docker's also shows the one on `ingress`.",
  },
  {
    id: "service-ports",
    area: /^services$/,
    name: /^(ls|port at one address|inspect|inspect of a port in mode host)$/,
    aspect: /^(stdout|stderr|exit code|.*\.HostIp)$/,
    title: "Ports of services can be published at one address of the host",
    reason:
      "`service ls` and `service inspect` therefore show addresses. `service ls` also lists ports with `mode=host`, which Docker omits.",
  },
  {
    id: "taken-at-once",
    area: /^services$/,
    name: /(subnet is in use|that a container has|another service has in that mode)$/,
    title: "Taken ports and subnets are refused immediately",
    reason: "Docker accepts the service or the network, and reports the conflict later or not at all.",
  },
  {
    id: "no-effect",
    area: /^services$/,
    name: /^(one network twice|update: a (port that it doesn't publish|network that it isn't on))$/,
    title: "Changes to a service are refused if they would have no effect",
    reason: "A port or a network that the service doesn't have is probably a typo.",
  },
  {
    id: "service-filters",
    area: /^services$/,
    name: /^ls by (name|mode of Docker)$/,
    title: "Filters of `service ls`",
    reason: "`name` matches any part of a name, as for networks; Docker compares only the beginning. `mode` is vip or dnsrr.",
  },
  {
    id: "drain-waits",
    area: /^services$/,
    name: /^node update --availability drain$/,
    title: "`node update --availability drain` waits until the host has drained",
    reason: "Members of services finish their connections first. `--detach` doesn't wait.",
  },
  {
    id: "cluster-words",
    area: /^services$/,
    aspect: /^(stderr|stdout)$/,
    docker:
      /(swarm|raft|^Node <id>|^name must be|resolution mode|already in use by service|duplicate published|explicitly attached|already attached|Could not attach|no such service|Availability|ingress network|is in use by service)/,
    title: "Messages about clusters and services",
    reason: "Docker's contain ids, and Docker's commands. Weft's name objects as you did, and say what rule was broken and what to do.",
  },
];
