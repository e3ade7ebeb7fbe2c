// Finds where Docker's Compose containers have data (src/projects/data/mounts.ts).
//
// It reads dockerd's mountinfo and the options of volumes, and never touches a mounted folder, which would hang with a dead NFS server.

import { readFileSync } from "node:fs";
import { z } from "zod";
import { orNull } from "../../base/errors.ts";
import { groupBy } from "../../base/group-by.ts";
import { memo } from "../../base/memo.ts";
import { fileSystemAt } from "../../netns/dockerd.ts";
import { isData, type Mount } from "../../projects/data/mounts.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import { type Listed, ownerAmong } from "../mirror/answers.ts";
import type { Dockerd } from "../mirror/dockerd.ts";

/** What Docker's local driver stores beside a volume that has `driver_opts`. */
const volumeOptions = z.object({ MountType: z.string(), MountOpts: z.string(), MountDevice: z.string() });

/** Null: it is unknown, so the mount counts as data. */
function fileSystemOf(pid: number | null, { Type, Source }: Mount): string | null {
  if (pid === null || Source === "") return null;
  const at = (path: string): string | null => orNull(() => fileSystemAt(readFileSync(`/proc/${pid}/mountinfo`, "utf8"), path));
  if (Type === "bind") return at(Source);
  const file = `/proc/${pid}/root${Source.replace(/_data$/, "opts.json")}`;
  const options = Source.endsWith("/_data") ? orNull(() => volumeOptions.parse(JSON.parse(readFileSync(file, "utf8")))) : null;
  // An ordinary volume belongs to its host, even if Docker's folder is on a file server.
  if (options === null) return null;
  return /(^|,)r?bind(,|$)/.test(options.MountOpts) ? at(options.MountDevice) : options.MountType;
}

const writableData = memo((container: Listed, pid: () => number | null): readonly Mount[] =>
  (container.Mounts ?? []).filter((mount) => isData(mount, (one) => fileSystemOf(pid(), one))),
);

/** The first such path of each container that has one. */
export function dataPaths(dockerd: Pick<Dockerd, "pid">, all: readonly Listed[]): ReadonlyMap<Listed, string> {
  let found: number | null | undefined;
  const pid = (): number | null => {
    if (found === undefined) found = dockerd.pid();
    return found;
  };
  const paths = new Map<Listed, string>();
  for (const project of groupBy(all, ({ Labels }) => Labels?.[PROJECT_LABEL] ?? "").values()) {
    // nginx serves nothing but what an app writes to their volume, so a read-only mount of that counts too.
    const sources = new Set(project.flatMap((one) => writableData(one, pid).map(({ Source }) => Source)));
    const pathsIn = ({ Mounts }: Listed): string[] =>
      (Mounts ?? []).flatMap(({ Type, Source, Destination = Source }) => (Type !== "tmpfs" && sources.has(Source) ? Destination : []));
    for (const container of project) {
      // Clients reach an app behind a VPN container by that one's name.
      for (const one of [container, ownerAmong(project, container) ?? container]) {
        const [first] = [...pathsIn(container), ...(paths.has(one) ? [paths.get(one)!] : [])].sort();
        if (first !== undefined) paths.set(one, first);
      }
    }
  }
  return paths;
}
