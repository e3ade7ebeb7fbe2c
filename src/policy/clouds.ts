// The addresses at which clouds offer a machine its metadata and credentials, apart from link-local ones such as 169.254.169.254. They
// aren't on the internet, and no name outside opens them. An allowlist that names such an address does.
import type { Address } from "../net/address.ts";
import { containsAddress, type Prefix, parsePrefix } from "../net/prefix.ts";
import type { Direction } from "./policies.ts";
import type { Allowed } from "./words.ts";

/** Azure's platform address. It is also the machines' DNS server, and the source of load balancers' probes. */
const AZURE = "168.63.129.16/32";
const DNS_PORT = 53;

/** The others are in ranges that `internet` leaves out anyway. */
export const PUBLIC_CLOUD_SERVICES: readonly string[] = [AZURE];

const CLOUD_SERVICES: readonly Prefix[] = [
  ...PUBLIC_CLOUD_SERVICES,
  "fd00:ec2::/32", // AWS: instance metadata at ::254, EKS Pod Identity at ::23
  "fd20:ce::254/128", // Google Cloud
  ...["100.100.100.200/32", "fd00:100::100:200/128"], // Alibaba Cloud
  ...["192.0.0.192/32", "fd00:c1::a9fe:a9fe/128"], // Oracle Cloud
  "fd00:a9fe:a9fe::1/128", // Akamai
  "fd00:42::42/128", // Scaleway
].map((text) => parsePrefix(text));

/** Reports whether a cloud has one of its services at the address. */
export const isCloudService = (address: Address): boolean => CLOUD_SERVICES.some((prefix) => containsAddress(prefix, address));

/** Adds what `internet` still allows of Azure's address: DNS queries to it, and health probes from it. */
export function withAzure(allowed: readonly Allowed[], direction: Direction): Allowed[] {
  return allowed.flatMap((one): Allowed[] => {
    if (one.kind !== "internet") return [one];
    const azure = { ...one, kind: "prefix", prefix: AZURE } as const;
    if (direction === "ingress") return [one, azure];
    return one.first <= DNS_PORT && DNS_PORT <= one.last ? [one, { ...azure, first: DNS_PORT, last: DNS_PORT }] : [one];
  });
}
