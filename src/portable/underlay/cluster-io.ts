// How a portable host talks to the others of its cluster. On a NIC it does so like a Linux host. On the loopback link, its connections go
// to the ports that the addresses name, and nothing tests for firewalls and NATs, because there are none.
import { addressInUse, unavailable } from "../../base/errors.ts";
import { PORTABLE_TRAITS, SHORT_LIVED } from "../../cluster/host-traits.ts";
import { managerAt, textOf } from "../../cluster/manager-place.ts";
import type { ClusterWire, ProbeWire } from "../../cluster/wire.ts";
import type { ClusterIo } from "../../daemon/cluster.ts";
import { whereIs } from "../../host/addresses.ts";
import { isInContainer, machineWith } from "../../host/this-machine.ts";
import { addressesBeside, isOwnAddress } from "../../net/own-addresses.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import { HAS_LASTING_MACS } from "../../system/network.ts";
import { isOnLoopback, LOCALHOST, type LoopbackLink, portOf, realPlace } from "./loopback.ts";
import { nicAddresses, nics } from "./nics.ts";
import { testUdpPorts } from "./port-test.ts";
import type { UdpPort, UdpPorts } from "./udp-ports.ts";

export interface HostKind {
  /** Whether it leaves the standard ports to others. It then gets no connections from other machines. */
  readonly hasFreePorts: boolean;
  /** Whether its state ends with its process: see src/cluster/short-lived.ts. Absent: it doesn't. */
  readonly isShortLived?: boolean;
}

/** `addresses` returns this host's current ones in the cluster. */
export function portableClusterIo(link: LoopbackLink, udp: UdpPorts, addresses: () => readonly string[], kind: HostKind): ClusterIo {
  const { hasFreePorts, isShortLived } = kind;
  const links = HAS_LASTING_MACS ? nics().map(({ name, mac }) => ({ name, mac, kind: "" })) : [];
  const isLocal = (): boolean => addresses().some(isOnLoopback);
  return {
    machine: { ...machineWith(links), isContainer: isInContainer() },
    traits: isShortLived ? [...PORTABLE_TRAITS, SHORT_LIVED] : PORTABLE_TRAITS,
    probeUdpPorts: (options) => testUdpPorts(udp, options),
    isOwnAddress: (address) => (isOnLoopback(address) ? address === link.address : isOwnAddress(address)),
    whereIs: async (address) => (address === link.address ? "here" : await whereIs(address, nicAddresses)),
    otherAddresses: (chosen) => (isLocal() ? [] : addressesBeside(chosen)),
    completeWire(common) {
      const wire = { ...common, probes: { ...common.probes!, open: probePort(udp) } };
      const onNic: ClusterWire = hasFreePorts ? onFreePorts(wire) : wire;
      const onLink = loopbackWire(wire);
      // The host chooses between them when it enters a cluster.
      return new Proxy(onNic, { get: (_, name: keyof ClusterWire) => (isLocal() ? onLink : onNic)[name] });
    },
  };
}

const onFreePorts = (wire: ClusterWire): ClusterWire => ({
  ...wire,
  listen: (options) => wire.listen({ ...options, port: 0 }),
  findReach: (request) => wire.findReach!({ ...request, hasFreePorts: true }),
});

function loopbackWire(wire: ClusterWire): ClusterWire {
  const routed =
    <Rest extends unknown[], Result>(call: (place: string, ...rest: Rest) => Result) =>
    (place: string, ...rest: Rest): Result =>
      call(realPlace(place), ...rest);
  const probes = wire.probes!;
  const standings = wire.standings!;
  return {
    route: realPlace,
    listen: (options) => wire.listen({ ...options, addresses: [LOCALHOST], port: portOf(options.addresses[0]!) }),
    greet: (manager, authority) => wire.greet(managerAt(realPlace(textOf(manager)), 0), authority),
    connect: routed(wire.connect),
    enrol: routed(wire.enrol),
    connectStream: routed(wire.connectStream!),
    askUses: routed(wire.askUses!),
    probes: { open: probes.open, ping: routed(probes.ping), sync: routed(probes.sync) },
    standings: { ask: routed(standings.ask), takeOver: routed(standings.takeOver), announce: routed(standings.announce) },
  };
}

const probePort =
  (udp: UdpPorts): ProbeWire["open"] =>
  async (addresses, port, receive) => {
    const opened = new Map<string, UdpPort>();
    const close = async (): Promise<void> => void (await Promise.all([...opened.values()].map((one) => one.close())));
    for (const address of addresses) {
      try {
        opened.set(address, await udp.open(address, port, receive));
      } catch (error) {
        await close();
        const { code, message } = error as NodeJS.ErrnoException;
        const at = `the cluster's UDP port ${bracketed(address)}:${port}`;
        if (code !== "EADDRINUSE") throw unavailable(`cannot open ${at}: ${message}; check the daemon's underlay addresses`);
        throw addressInUse(`${at} is in use by another program: stop that program, or set another port with cluster.port`);
      }
    }
    const send = (datagram: Uint8Array, to: string, toPort: number): void => {
      for (const [own, one] of opened) if (isIpv6(own) === isIpv6(to)) one.send(datagram, to, toPort);
    };
    return { send, close };
  };
