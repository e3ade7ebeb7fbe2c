// A cluster of two hosts that the latest release has started, because one that this version starts refuses the release. Host 0 is the
// manager. Each host can change its version.
// @needs release-daemon

import { Daemon, WEFT } from "../daemon.ts";
import type { Host, Lab } from "../hosts.ts";
import { earlierDaemon } from "../packages/earlier.ts";
import { LATEST_RELEASE } from "../packages/releases.ts";
import { clusterHosts, hostOnLink, join } from "./cluster-hosts.ts";

const RELEASED = earlierDaemon(LATEST_RELEASE);

export interface ReleasedPair {
  readonly daemons: readonly Daemon[];
  /** The namespace of the link, as in cluster-hosts.ts. */
  readonly link: Host;
  /** Replaces a host's running daemon with this version's. */
  upgrade(at: number): Promise<void>;
  /** Starts the release on a host whose daemon is stopped. */
  startRelease(at: number): Promise<void>;
}

export async function releasedPair(lab: Lab): Promise<ReleasedPair> {
  const programs = [RELEASED, RELEASED];
  const { link } = await clusterHosts(lab, 0);
  const hosts = [await hostOnLink(lab, link, 0, "a"), await hostOnLink(lab, link, 1, "b")];
  const daemons = await Promise.all(
    hosts.map((host, at) =>
      Daemon.start(lab, host, {
        nodeName: "ab"[at]!,
        get weft() {
          return programs[at]!;
        },
      }),
    ),
  );
  await join({ link, hosts, daemons });
  return {
    daemons,
    link,
    async upgrade(at) {
      programs[at] = WEFT;
      await daemons[at]!.replace();
    },
    async startRelease(at) {
      programs[at] = RELEASED;
      await daemons[at]!.start();
    },
  };
}
