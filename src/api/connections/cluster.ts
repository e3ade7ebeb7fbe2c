// WatchConnections for all hosts of the cluster, on a manager: one list per second, with what each host reports.
//
// Hosts take their readings independently. A list waits for a reading from each, so no host appears to be silent. It doesn't wait for hosts
// that are late or down, but names them.
//
// The manager asks the hosts, so nothing is sent while nobody is watching, and workers learn nothing about each other.
import { threadsMs } from "../../base/clock.ts";
import { notFound } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import { onAbort } from "../../base/waiting.ts";
import { type CalledHost, type ClusterAdmin, notInCluster } from "../../cluster/admin.ts";
import type { FollowConnectionsResponse__Output } from "../generated/weft/v1/FollowConnectionsResponse.ts";
import type { MissingHost__Output } from "../generated/weft/v1/MissingHost.ts";
import type { WatchConnectionsRequest__Output } from "../generated/weft/v1/WatchConnectionsRequest.ts";
import type { WatchConnectionsResponse } from "../generated/weft/v1/WatchConnectionsResponse.ts";
import type { HostWatch } from "../hosts/peer.ts";
import { Follower, type Listen } from "./follower.ts";
import { Merger } from "./merger.ts";

/** How long a list waits for hosts. */
const LATE_MS = 2500;

type Selection = WatchConnectionsRequest__Output;

/** Listens to another host. Tests replace it. */
export type ListenTo = (host: CalledHost, selection: Selection) => Listen;

const listenTo: ListenTo = ({ id, place, identity }, selection) =>
  async function* (signal) {
    // Hosts outside a cluster don't have to load it.
    const { connectPeer } = await import("../hosts/client.ts");
    using peer = connectPeer(place!, identity, { node: id });
    yield* peer.connections(selection, signal);
  };

/** This host's own connections, in the form in which they arrive from others. */
const listenHere = (here: HostWatch, selection: Selection): Listen =>
  async function* (signal) {
    const empty = { goneEnds: [], goneDrops: [], missingHosts: [], unseen: [], unlistedDrops: "0", unlistedConnections: "0" };
    for await (const { news, unknown } of here(selection, signal))
      yield { news: { ...empty, ...news }, unknown } as FollowConnectionsResponse__Output;
  };

/** Throws NOT_FOUND if no host knows a reference. */
function checkReferences(followers: readonly Follower[], missing: readonly MissingHost__Output[]): void {
  const [first, ...others] = followers.map(({ unknown }) => unknown).filter((unknown) => unknown !== null);
  const nobodys = first?.find((reference) => others.every((unknown) => unknown.includes(reference)));
  if (nobodys === undefined) return;
  const rest = missing.length === 0 ? "" : `, and ${someOf(missing.map(({ name }) => name))} can't be asked`;
  throw notFound(
    `the cluster has no sandbox, network or service named ${nobodys}${rest}: run \`weft connections --cluster\` without a name to see all`,
  );
}

/** Throws FORBIDDEN on a worker, which shouldn't see other hosts' connections, even if the host becomes a worker later. */
export async function* watchCluster(
  selection: Selection,
  here: HostWatch,
  cluster: Pick<ClusterAdmin, "calledHosts">,
  signal: AbortSignal,
  listen = listenTo,
): AsyncGenerator<WatchConnectionsResponse> {
  const self = cluster.calledHosts().find(({ isSelf }) => isSelf);
  if (self === undefined) throw notInCluster(); // it was removed, and hasn't left yet
  const merger = new Merger(self);
  const followers = new Map<string, Follower>();
  let wake = (): void => {};
  const heard = (): void => wake();

  /** Follows new and moved hosts, and stops following those that have left. */
  const adjust = (): void => {
    const hosts = new Map(cluster.calledHosts().map((host) => [host.id, host]));
    for (const [id, follower] of followers) {
      if (hosts.get(id)?.place === follower.host.place) continue;
      follower.stop();
      merger.lose(follower.host);
      followers.delete(id);
    }
    for (const [id, host] of hosts) {
      if (followers.has(id)) continue;
      followers.set(id, new Follower(host, host.isSelf ? listenHere(here, selection) : listen(host, selection), merger, heard));
    }
  };
  const isComplete = (): boolean => {
    const all = [...followers.values()];
    const isMissing = ({ isAwaited, readings, lastError }: Follower): boolean => isAwaited && readings === 0 && lastError === null;
    return all.some(({ readings }) => readings > 0) && !all.some(isMissing);
  };
  const everybody = async (): Promise<void> => {
    const lateMs = threadsMs() + LATE_MS;
    for (let leftMs = LATE_MS; leftMs > 0 && !signal.aborted && !isComplete(); leftMs = lateMs - threadsMs()) {
      await new Promise<void>((done) => {
        const timer = setTimeout(done, leftMs);
        wake = () => {
          clearTimeout(timer);
          done();
        };
      });
    }
  };

  const detach = onAbort(signal, heard);
  try {
    for (let isFirst = true; ; isFirst = false) {
      adjust();
      await everybody();
      if (signal.aborted) return;
      const all = [...followers.values()];
      const missing = all.flatMap(({ host: { name }, readings, lastError }) =>
        readings > 0 ? [] : [{ name, reason: lastError ?? "it hasn't answered yet" }],
      );
      if (isFirst) checkReferences(all, missing);
      const list = merger.list(Date.now(), missing);
      for (const follower of all) follower.listed();
      yield* await list;
    }
  } finally {
    detach();
    for (const follower of followers.values()) follower.stop();
  }
}
