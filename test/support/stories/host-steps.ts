// What happens to a host itself: its addresses, its link, its peers, its ports, and what programs add on its LAN.
import { KeyMaterial } from "../../../src/datapath/key-material.ts";
import type { PeerSecret } from "../../../src/keys/key-service.ts";
import type { Daemon } from "./machine.ts";
import type { Change } from "./stage.ts";

export const secret = (): PeerSecret => ({
  kind: "seed",
  seed: new KeyMaterial(new Uint8Array(32).fill(7)),
  transport: "udp",
  localId: "here",
  peerId: "there",
});

/** Changes the host's eth0, which the daemon notices as it does when the kernel reports that. */
export function changeCard({ controller, namespaces }: Daemon, change: { addresses: string[] } | { mac: string }): Promise<void> {
  Object.assign(namespaces.link(null, "eth0"), change);
  return controller.auditHost();
}

const peer = (number: number): string => `198.18.0.${2 + number}`;

export const HOST_STEPS: Readonly<Record<string, Change>> = {
  "host addresses": (daemon, dice) =>
    changeCard(daemon, {
      addresses: ["198.19.0.5/24", "198.19.0.6/24", "198.19.1.5/24", "2001:db8:5::5/64"].filter(() => dice.chance(0.5)),
    }),
  "host mac": (daemon, dice) => changeCard(daemon, { mac: `02:00:00:00:aa:0${dice.below(3)}` }),
  "host mtu": async ({ host }, dice) => host.setMtu(dice.pick([1400, 1450, 1500])),
  "host port": ({ controller, nat }, dice) => {
    const port = `tcp ${9000 + dice.below(3)}`;
    // No program can take a port that Weft has.
    const isOpen = [...nat.plan.publications, ...nat.plan.relays].some(({ hostPort }) => `tcp ${hostPort}` === port);
    if (!nat.programs.delete(port) && !isOpen) nat.programs.add(port);
    return controller.auditHost();
  },
  "host sweep": async ({ controller }) => {
    await controller.retry();
    await controller.auditHost();
  },
  "peer add": ({ controller }, dice) =>
    controller.peers.add(peer(dice.below(2)), undefined, dice.pick([undefined, "far", "safe"]), dice.chance(0.5) ? secret() : undefined),
  "peer rm": async ({ controller }, dice) => {
    const { address = peer(0), networkId = null } = dice.pick(controller.peers.list()) ?? {};
    await controller.peers.remove(address, networkId ?? undefined);
  },
  "further address": async ({ controller, machine }, dice) => {
    const { endpoints } = controller.networks.inspect("lan");
    if (endpoints.length > 0)
      machine.further.set(dice.pick(endpoints).endpoint.id, dice.chance(0.8) ? [`10.6.0.${200 + dice.below(2)}`] : []);
  },
};
