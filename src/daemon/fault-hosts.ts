// Connects faults with the controller's sandboxes, and with the other hosts of the cluster.
import { unavailable } from "../base/errors.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { CnmController } from "../controller/controller.ts";
import type { OtherHosts } from "../faults/across-hosts.ts";
import type { Sandboxes } from "../faults/faults.ts";
import { isOwnAddress } from "../net/own-addresses.ts";

/** `nodeName`: as below. */
export const sandboxesOf = ({ faults, networks }: CnmController, cluster: Cluster, nodeName: () => string): Sandboxes => ({
  ...faults,
  others: otherHosts(cluster, nodeName),
  addresses: () => ({ holders: networks.ends(), networks: networks.list(), isOwn: isOwnAddress }),
});

/** `nodeName`: this host's name in its settings, which it uses outside clusters. */
export function otherHosts(cluster: Cluster, nodeName: () => string): OtherHosts {
  const self = () => cluster.node(cluster.self?.id ?? "");
  return {
    get self() {
      return self()?.name ?? nodeName();
    },
    whyUnreachable() {
      if (cluster.self === null) return "faults between hosts need a Weft cluster: use sandboxes on this host";
      if (cluster.self.isManager) return null;
      const managers = cluster.otherNodes().filter(({ role }) => role === "manager");
      const names = managers.map(({ name }) => name).join(", ");
      return `only managers can inject faults across hosts: run the command on a manager${names && ` (${names})`}`;
    },
    hasLeft: (id) => cluster.node(id) === undefined,
    async connect(id) {
      const node = cluster.node(id);
      if (node === undefined) throw unavailable("it has left the cluster");
      const { place, identity } = cluster.calledHosts().find((one) => one.id === id)!;
      if (place === null) throw unavailable("this host can't connect to it, for example because of a NAT: use sandboxes on other hosts");
      const { connectPeer } = await import("../api/hosts/client.ts");
      const peer = connectPeer(place, identity, { node: id });
      return { ...peer.faults, close: () => peer.close() };
    },
  };
}
