// Finds where Docker's Compose containers have data (src/projects/data/mounts.ts).
//
// It reads dockerd's mountinfo and the options of volumes, and never touches a mounted folder, which would hang with a dead NFS server.
import { readFileSync } from "node:fs";
import { z } from "zod";
import { orNull } from "../../base/errors.ts";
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

/** Returns a function that returns the first such path of a container. Undefined: it has none. */
export function dataPaths(dockerd: Pick<Dockerd, "pid">, all: readonly Listed[]): (container: Listed) => string | undefined {
  let found: number | null | undefined;
  const pid = (): number | null => {
    if (found === undefined) found = dockerd.pid();
    return found;
  };
  const projectOf = ({ Labels }: Listed): string | undefined => Labels?.[PROJECT_LABEL];
  return (container) => {
    const project = all.filter((one) => projectOf(one) === projectOf(container));
    const sources = new Set(project.flatMap((one) => writableData(one, pid).map(({ Source }) => Source)));
    // Clients reach an app behind a VPN container by that one's name. And nginx serves nothing but what an app writes to their volume.
    const mounts = project.flatMap((one) => (one === container || ownerAmong(project, one) === container ? (one.Mounts ?? []) : []));
    const data = mounts.filter(({ Type, Source }) => Type !== "tmpfs" && sources.has(Source));
    return data.map(({ Source, Destination = Source }) => Destination).sort()[0];
  };
}
