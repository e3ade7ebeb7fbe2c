// Connects a program's stacks to the NICs of its sandbox. They take their settings straight from the leases that DHCP would hand to a
// virtual machine, so a program is ready at once, and follows `weft network connect` and changes of the MTU.
import type { MachineLease } from "../../machines/lease.ts";
import { SERVICE_IPV4, SERVICE_RESOLVER_IPV6 } from "../../net/service-addresses.ts";
import { bareAddress } from "../../net/text.ts";
import type { Connections } from "../../tcp/connections.ts";
import type { Multihomed } from "../../tcp/multihomed.ts";
import type { Stack, StackSettings } from "../../tcp/stack.ts";
import type { MachineChannel } from "../io/machine-channel.ts";
import { withLinkLocal } from "../stations/interface.ts";

/** Health checks come from there. */
const TO_SERVICE_INTERFACE = [{ destination: `${SERVICE_IPV4}/32` }, { destination: `${SERVICE_RESOLVER_IPV6}/128` }];

function settingsOf({ mac, ipv4, ipv6, routerIpv4, routerIpv6, mtuBytes }: MachineLease): StackSettings {
  const addresses = [ipv4, ipv6].filter((address) => address !== null);
  const routes = [
    { destination: "0.0.0.0/0", gateway: routerIpv4 ?? undefined },
    { destination: "::/0", gateway: routerIpv6?.address },
  ];
  return {
    mtuBytes,
    addresses: withLinkLocal(addresses, mac),
    routes: [...TO_SERVICE_INTERFACE, ...routes.filter(({ gateway }) => gateway !== undefined)],
  };
}

export class ProgramNics {
  readonly #sockets: Multihomed;
  readonly #trapped: (error: Error) => void;
  readonly #attached = new Map<MachineChannel, { readonly stack: Stack; readonly detach: () => void }>();
  #leases: readonly MachineLease[] = [];

  constructor(sockets: Multihomed, trapped: (error: Error) => void) {
    this.#sockets = sockets;
    this.#trapped = trapped;
  }

  get addresses(): string[] {
    return this.#leases.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((address) => (address === null ? [] : bareAddress(address))));
  }

  /** Those of each NIC. */
  get connections(): Connections[] {
    return [...this.#attached.values()].map(({ stack }) => stack.connections);
  }

  /** The domains in which short names are looked up. */
  get search(): readonly string[] {
    return this.#leases[0]?.search ?? [];
  }

  /** Replaces the NICs. */
  update(nics: ReadonlyMap<MachineChannel, MachineLease>): void {
    this.#leases = [...nics.values()];
    for (const channel of this.#attached.keys()) if (!nics.has(channel)) this.#remove(channel);
    for (const [channel, lease] of nics) {
      const known = this.#attached.get(channel);
      if (known === undefined) this.#add(channel, lease);
      else known.stack.configure(settingsOf(lease));
    }
  }

  /** Ends the connections for their peers, and leaves the NICs. The program's sockets don't notice yet. */
  hangUp(): void {
    for (const { stack, detach } of this.#attached.values()) {
      stack.connections.sayGoodbye();
      detach();
    }
    this.#attached.clear();
  }

  #add(channel: MachineChannel, lease: MachineLease): void {
    const stack = this.#sockets.add({
      ...settingsOf(lease),
      mac: lease.mac,
      send: (frame) => channel.receive(frame),
      hasTso: channel.hasOffloads,
      trapped: this.#trapped,
    });
    const detach = channel.attach({
      takesLarge: true,
      take(frames) {
        for (const frame of frames) stack.receive(frame);
        return true;
      },
      // TCP's windows limit what the stack sends.
      resume() {},
      end: () => this.#remove(channel),
    });
    this.#attached.set(channel, { stack, detach });
  }

  #remove(channel: MachineChannel): void {
    const nic = this.#attached.get(channel);
    if (nic === undefined) return;
    this.#attached.delete(channel);
    nic.detach();
    this.#sockets.remove(nic.stack);
  }
}
