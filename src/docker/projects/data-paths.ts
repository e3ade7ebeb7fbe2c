// Finds where Docker's Compose containers have data (src/projects/data/mounts.ts).
//
// It reads dockerd's mountinfo and the options of volumes. It never touches a network file system, which would hang with a dead server.

import { lstatSync, readFileSync, readlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { z } from "zod";
import { orNull } from "../../base/errors.ts";
import { memo } from "../../base/memo.ts";
import { fileSystemAt } from "../../netns/dockerd.ts";
import { type DataFound, dataOf, isData, type Mount, mayHang, type PlannedService } from "../../projects/data/mounts.ts";
import { startOf } from "../../records/compose-start.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import { type Listed, ownerAmong } from "../mirror/answers.ts";
import type { Dockerd } from "../mirror/dockerd.ts";

/** What Docker's local driver stores beside a volume that has `driver_opts`. */
const volumeOptions = z.object({ MountType: z.string(), MountOpts: z.string(), MountDevice: z.string() });

const fileSystemIn = (pid: number | null, path: string): string | null =>
  pid === null ? null : orNull(() => fileSystemAt(readFileSync(`/proc/${pid}/mountinfo`, "utf8"), path));

const LINKS_MAX = 8;

/** False if it is unknown, or missing: Docker then creates a folder. Links are followed here, because they may lead to a file server. */
function isFileIn(pid: number | null, path: string, links = 0): boolean {
  const parts = path.split("/").filter((part) => part !== "");
  let folder = "/";
  for (const [at, part] of parts.entries()) {
    const next = join(folder, part);
    const seen = `/proc/${pid}/root${next}`;
    const stats = mayHang(fileSystemIn(pid, next)) ? null : orNull(() => lstatSync(seen));
    if (stats === null) return false;
    if (stats.isSymbolicLink()) {
      const target = links < LINKS_MAX ? orNull(() => readlinkSync(seen)) : null;
      return target !== null && isFileIn(pid, resolve(folder, target, ...parts.slice(at + 1)), links + 1);
    }
    if (!stats.isDirectory()) return true;
    folder = next;
  }
  return false;
}

function fileSystemOfVolume(pid: number | null, options: z.infer<typeof volumeOptions> | null): string | null {
  // An ordinary volume belongs to its host, even if Docker's folder is on a file server.
  if (options === null) return null;
  return /(^|,)r?bind(,|$)/.test(options.MountOpts) ? fileSystemIn(pid, options.MountDevice) : options.MountType;
}

/** Null: it is unknown, so the mount counts as data. */
function fileSystemOf(pid: number | null, { Type, Source }: Mount): string | null {
  if (pid === null || Source === "") return null;
  if (Type === "bind") return fileSystemIn(pid, Source);
  const file = `/proc/${pid}/root${Source.replace(/_data$/, "opts.json")}`;
  const options = Source.endsWith("/_data") ? orNull(() => volumeOptions.parse(JSON.parse(readFileSync(file, "utf8")))) : null;
  return fileSystemOfVolume(pid, options);
}

const writableData = memo((container: Listed, pid: () => number | null): readonly Mount[] => {
  const isFile = (path: string): boolean => isFileIn(pid(), path);
  return (container.Mounts ?? []).filter((mount) => isData(mount, (one) => fileSystemOf(pid(), one), isFile));
});

/** Leaves out the containers without data. */
export function dataPaths(dockerd: Pick<Dockerd, "pid">, all: readonly Listed[]): ReadonlyMap<Listed, DataFound> {
  let found: number | null | undefined;
  const pid = (): number | null => {
    if (found === undefined) found = dockerd.pid();
    return found;
  };
  const paths = new Map<Listed, DataFound>();
  for (const project of Map.groupBy(all, ({ Labels }) => Labels?.[PROJECT_LABEL] ?? "").values()) {
    const mounted = project.map((listed) => ({
      listed,
      mounts: listed.Mounts ?? [],
      writableData: writableData(listed, pid),
      folder: startOf(listed.Labels ?? {}).folder,
    }));
    const found = dataOf(mounted, ({ listed }) => mounted[project.indexOf(ownerAmong(project, listed) ?? listed)]);
    for (const [{ listed }, data] of found) if (data.paths.length > 0) paths.set(listed, data);
  }
  return paths;
}

/** The same for services that have no containers yet, by their names. `folder`: their project's. */
export function plannedDataPaths(
  dockerd: Pick<Dockerd, "pid">,
  services: readonly PlannedService[],
  folder: string,
): ReadonlyMap<string, DataFound> {
  const pid = dockerd.pid();
  const isFile = (path: string): boolean => isFileIn(pid, path);
  const mounted = services.map((service) => {
    const planned = service.mounts.map(({ type, source, target, readOnly, volumeOptions: { type: MountType, o = "", device = "" } }) => {
      const mount: Mount = { Type: type, Source: source || `${service.name}:${target}`, Destination: target, RW: !readOnly };
      const options = MountType === undefined ? null : { MountType, MountOpts: o, MountDevice: device };
      return { mount, fileSystem: type === "bind" ? fileSystemIn(pid, source) : fileSystemOfVolume(pid, options) };
    });
    const writable = planned.filter(({ mount, fileSystem }) => isData(mount, () => fileSystem, isFile));
    return { service, mounts: planned.map(({ mount }) => mount), writableData: writable.map(({ mount }) => mount), folder };
  });
  const found = dataOf(mounted, ({ service }) => mounted.find((other) => other.service.name === service.sharesWith));
  return new Map(Array.from(found, ([{ service }, data]) => [service.name, data]));
}
