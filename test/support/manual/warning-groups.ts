// The features by which docs/diagnostics.md groups the codes. A code belongs to the first group that has a start of it.
import type { Code } from "../../../src/diagnostics/diagnostic.ts";

const GROUPS: Readonly<Record<string, readonly string[]>> = {
  "The daemon and its host": [
    "disk-",
    "inspect-",
    "job-",
    "memory-",
    "notify-",
    "record-",
    "restart-",
    "sandboxes-",
    "setting-repeated",
    "settings-",
    "store-",
    "unit-",
  ],
  "Firewalls and published ports": [
    "conntrack-",
    "container-ports-",
    "database-",
    "firewall-",
    "nftables-",
    "port-",
    "ports-",
    "return-route-",
  ],
  "Docker and its containers": ["container-", "conversion-", "docker-", "gwbridge-", "overlay-", "sidecar-"],
  "Labels and options": ["egress-address-", "label-", "labels-", "network-label-", "network-option-", "setting-idle"],
  "Allowlists and policies": ["allowlist-", "egress-", "net-admin-", "policy-", "rules-"],
  "Domains and certificates": ["caddy-", "certificate-", "domain-", "door-"],
  "Projects and their data": ["copies-", "data-", "owner-", "project-", "sandbox-left-out", "second-copy"],
  Services: ["deploy-", "member-", "service-"],
  Sleep: ["sleep-", "wake-"],
  "Encryption and paths between hosts": [
    "encryption-",
    "keys-",
    "network-kept-",
    "network-unencrypted",
    "no-encrypted-",
    "path-",
    "traffic-",
  ],
  "Networks and DNS": ["bridge-", "dns-", "host-without-address", "interface-", "name-", "network-", "route-", "subnet-", "vxlan-"],
  "The LAN": ["discovery-", "lan-", "lease-", "macvlan-", "parent-"],
  Clusters: ["ca-", "cluster-", "endpoints-", "etcd-", "host-", "machine-", "manager-", "membership-", "theft-", "upgrade-"],
  "Portable hosts and virtual machines": ["portable-", "vm-"],
  Kubernetes: ["kubernetes-"],
  "Fault injection": ["fault-"],
};

/** In the order of the page. */
export const FEATURES: readonly string[] = Object.keys(GROUPS);

/** Returns the title of the code's group, or undefined if it has none. */
export const featureOf = (code: Code): string | undefined =>
  FEATURES.find((title) => GROUPS[title]!.some((start) => code.startsWith(start)));
