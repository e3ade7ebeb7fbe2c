// Private networks in the simulation, with a 1:1 NAT in front of each host and no hairpin. Several hosts may have the same private address,
// so the network knows each by its `SimHost.address`, which the host itself doesn't have.
import type { SimHost } from "./cluster-world.ts";
import type { SimPath } from "./sim-wire.ts";

export interface SimVm {
  readonly host: SimHost;
  readonly site: string;
  readonly private: string;
  public: string;
  /** Whether its security group lets in what it hasn't asked for. */
  isOpen: boolean;
}

const NOWHERE: SimPath = { to: "nowhere", seen: "", isGone: () => true };

export class SimClouds {
  readonly vms: SimVm[] = [];
  readonly names = new Map<string, string>();
  /** Pairs of public addresses between which a datagram was sent: "from to". */
  readonly #sent = new Set<string>();

  /** Call this before the host starts. */
  place(vm: SimVm): void {
    vm.host.privateAddress = vm.private;
    vm.host.addresses = [vm.private];
    this.vms.push(vm);
  }

  vmOf(key: string): SimVm {
    return this.vms.find(({ host }) => host.address === key)!;
  }

  /** Where a packet arrives that the host sends to an address or a name. */
  path(from: string, target: string, isDatagram = false): SimPath {
    const address = this.names.get(target) ?? target;
    const source = this.vmOf(from);
    const near = this.vms.find((vm) => vm.site === source.site && vm.private === address);
    if (near !== undefined) return { to: near.host.address, seen: source.private, isGone: () => false };
    const seen = source.public;
    if (isDatagram) this.#sent.add(`${seen} ${address}`);
    const far = this.vms.find((vm) => vm.site !== source.site && vm.public === address);
    if (far === undefined || !(far.isOpen || (isDatagram && this.#sent.has(`${address} ${seen}`)))) return NOWHERE;
    return { to: far.host.address, seen, isGone: () => source.public !== seen || far.public !== address };
  }
}
