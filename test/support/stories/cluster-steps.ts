// What happens in a cluster: hosts join, move, drain, fail and leave, and the paths between them change.
import { forbidden } from "../../../src/base/errors.ts";
import type { NodeUpdate } from "../../../src/cluster/protocol.ts";
import type { PeerPath } from "../../../src/keys/key-service.ts";
import type { Daemon } from "./machine.ts";
import { type Change, type Stage, VERDICT_MS } from "./stage.ts";

export const NO_PATH: PeerPath = { kind: "none", reason: "no answer" };
export const DIRECT: PeerPath = { kind: "direct", roundTripMs: 1 };
const HOSTS_MAX = 5;

export const updateNode = ({ daemons }: Stage, { host }: Daemon, update: NodeUpdate): Promise<unknown> =>
  daemons[0]!.host.cluster!.updateNode(host.nodeId, update);

export async function rename({ host }: Daemon, name: string): Promise<void> {
  host.nodeName = name;
  host.cluster!.hostChanged();
}

/** Cuts the host off from all others, until the network is mended. */
export function isolate({ world }: Stage, { host }: Daemon): void {
  for (const own of host.addresses) {
    for (const other of world.hosts.flatMap(({ addresses }) => (addresses === host.addresses ? [] : addresses))) {
      world.network.cut(own, other, 3_600_000);
      world.network.cut(other, own, 3_600_000);
    }
  }
}

/** Tells `daemon` that the members of `other` are leaving, as `other` does before its rows say so. */
export function announceLeaving(daemon: Daemon, other: Daemon): Promise<unknown> {
  const cluster = daemon.host.cluster!;
  const rows = (cluster.services() ?? []).flatMap(({ service }) => cluster.membersOf(service.id));
  const leaving = rows.filter(({ node }) => node === other.host.nodeId);
  return daemon.controller.clusterHost.uses(leaving.map(({ networkId, id, member }) => ({ networkId, id, since: member!.since! + 1 })));
}

/** The story needs its leader. */
function spareLeader({ daemons }: Stage, daemon: Daemon): void {
  if (daemon === daemons[0]) throw forbidden("this host leads");
}

export const CLUSTER_STEPS: Readonly<Record<string, Change>> = {
  "host joins": async (_, dice, stage) => {
    if (stage.world.hosts.length < HOSTS_MAX) await stage.join(dice.pick(["worker", "worker", "manager"]));
  },
  "host drains": (daemon, dice, stage) => updateNode(stage, daemon, { availability: dice.chance(0.7) ? "drain" : "active" }),
  "host door label": (daemon, dice, stage) => updateNode(stage, daemon, { labelsAdd: { "weft.door": dice.pick(["on", "off"]) } }),
  "host role": (daemon, dice, stage) => {
    spareLeader(stage, daemon);
    return updateNode(stage, daemon, { role: dice.pick(["manager", "worker"]) });
  },
  "host name": (daemon, dice) => rename(daemon, `${daemon.host.name}-${dice.below(2)}`),
  "host moves": async (daemon, dice, stage) => {
    spareLeader(stage, daemon);
    daemon.host.move(`192.0.2.${10 * (1 + dice.below(2))}${daemon.host.name.at(-1)}`);
    await stage.wait("a host has moved", VERDICT_MS);
  },
  "host is cut off": async (daemon, _, stage) => {
    isolate(stage, daemon);
    await stage.wait("a host is cut off", VERDICT_MS);
    stage.world.network.mend();
    await stage.wait("a host is back", VERDICT_MS);
  },
  "host fails": async (daemon, dice, stage) => {
    spareLeader(stage, daemon);
    stage.kill(daemon);
    await stage.wait("a host has failed", VERDICT_MS);
    if (dice.chance(0.5)) await stage.daemons[0]!.host.cluster!.removeNode(daemon.host.nodeId, true);
  },
  "host leaves": (daemon, dice, stage) => {
    spareLeader(stage, daemon);
    return dice.chance(0.5) ? daemon.host.cluster!.leave(true) : stage.daemons[0]!.host.cluster!.removeNode(daemon.host.nodeId, true);
  },
  "path changes": async ({ keys }, dice) => {
    if (keys.stored.size > 0) keys.take(dice.pick([...keys.stored.keys()]), dice.chance(0.6) ? NO_PATH : DIRECT);
  },
  "neighbour changes": ({ controller, namespaces }, dice, { daemons }) => {
    const address = dice.pick(daemons).host.addresses[0]!;
    if (!namespaces.neighbors.delete(address)) namespaces.neighbors.add(address);
    return controller.reviewRanges();
  },
  "range rm": async ({ controller }, dice) => {
    const own = (await controller.routes.ranges()).filter(({ way }) => way === "here");
    if (own.length > 0) await controller.routes.remove(dice.pick(own).subnet);
  },
  "members leave": async (daemon, dice, stage) => {
    const other = dice.pick(stage.daemons);
    await stage.step("members announce that they leave", announceLeaving(daemon, other));
    for (const { sandbox } of other.controller.sandboxes.list())
      if (sandbox.service !== null) await other.controller.sandboxes.update(sandbox.id, { availability: "drain" });
  },
};
