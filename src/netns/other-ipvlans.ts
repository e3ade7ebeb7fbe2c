// Finds the addresses of the kernel's ipvlan interfaces in all namespaces that have a process, such as those of Docker's ipvlan containers.
// They share their parent's MAC with Weft's ipvlan sandboxes, so a sandbox that took such an address would get their packets.
import type { Native } from "../ports/native.ts";
import { namespacesInUse } from "./host.ts";

const KINDS = ["ipvlan", "ipvtap"];

/** The kernel doesn't say which interface of another namespace is the parent, so all of them count. */
export async function otherIpvlanAddresses(host: Pick<Native, "links" | "addresses">): Promise<ReadonlySet<string>> {
  const found = new Set<string>();
  for (const path of namespacesInUse()) {
    // The process may have ended.
    const links = await host.links(path).catch(() => []);
    const names = links.filter(({ kind }) => KINDS.includes(kind)).map(({ name }) => name);
    const addresses = names.length === 0 ? [] : await host.addresses(path).catch(() => []);
    for (const { interfaceName, address } of addresses) if (names.includes(interfaceName)) found.add(address);
  }
  return found;
}
