// The current addresses of this host.
import { type NetworkInterfaceInfo, networkInterfaces } from "node:os";
import { canonicalAddress } from "./address.ts";
import { ANYWHERE } from "./text.ts";

/** Interfaces of container engines and hypervisors, which don't lead to other hosts. */
const VIRTUAL_INTERFACES = /^(lo|weft|docker|br-|ov-|veth|virbr|vnet|cni|podman|lxc|lxd|cali|flannel)/;

/** Reports whether the interface belongs to a container engine or hypervisor, by its name. */
export const isVirtualInterface = (name: string): boolean => VIRTUAL_INTERFACES.test(name);

/** The addresses of this host's other interfaces, one for each. */
export function addressesBeside(chosen: readonly string[]): string[] {
  return Object.entries(networkInterfaces()).flatMap(([name, all = []]) => {
    const addresses = all
      .map(({ address }) => canonicalAddress(address.replace(/%.*/, "")))
      .filter((address) => !address.startsWith("fe80:"));
    if (VIRTUAL_INTERFACES.test(name) || addresses.some((address) => chosen.includes(address))) return [];
    return addresses.slice(0, 1);
  });
}

/** Reports whether a program can listen at the address on any host. */
export const isOnEveryHost = (address: string): boolean => ANYWHERE.includes(address) || address.startsWith("127.");

/** Reports whether a program on this host could listen at the address, which is in canonical form. */
export function isOwnAddress(address: string): boolean {
  if (isOnEveryHost(address)) return true;
  return Object.values(networkInterfaces()).some((all) => all?.some((one) => canonicalAddress(one.address) === address));
}

/** The addresses of all interfaces in canonical form, sorted, without the link-local ones that each interface has. */
export function allOwnAddresses(): string[] {
  const all = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.map(({ address }) => canonicalAddress(address)));
  return [...new Set(all)].filter((address) => !address.startsWith("fe80:")).sort();
}

/** The interface with this address, which is in canonical form. Undefined: none has it, or only the loopback. */
export function interfaceWith(address: string): string | undefined {
  const hasIt = (one: NetworkInterfaceInfo): boolean => !one.internal && canonicalAddress(one.address) === address;
  const [label] = Object.entries(networkInterfaces()).find(([, all]) => all?.some(hasIt)) ?? [];
  // An address may have a label such as "eth0:1".
  return label?.split(":")[0];
}
