// Decides which mounts of a container are data. It only looks at paths, and never at what a program writes.
// docs/data-owners.md lists the exceptions for users.
import { hash } from "node:crypto";
import type { ServiceOutline } from "./idle-spares.ts";

export interface Mount {
  /** "volume", "bind" or "tmpfs". */
  readonly Type: string;
  /** Docker's name of a volume. */
  readonly Name?: string;
  /** The path on the host. */
  readonly Source: string;
  /** The path in the container. */
  readonly Destination?: string;
  readonly RW: boolean;
}

/** A service in a project's Compose files. The fields are those of PlannedService in project.proto. */
export interface PlannedService extends ServiceOutline {
  readonly mounts: readonly {
    readonly type: string;
    readonly source: string;
    readonly target: string;
    readonly readOnly: boolean;
    readonly volumeOptions: Readonly<Record<string, string>>;
  }[];
  readonly spans: boolean;
  readonly sharesWith: string;
  readonly externalNetworks: readonly string[];
}

/** Few people mount these read-only, although their containers only watch or control the host. */
const OF_SYSTEM = [
  /^\/(run|var\/run|var\/log|dev|proc|sys|lib\/modules|usr\/share\/zoneinfo)(\/|$)/,
  /^\/(var\/lib\/docker(\/containers|\/volumes)?\/?)?$/,
  // Docker creates a folder for /etc/timezone on the many systems that lack this file.
  /^\/etc(\/localtime|\/timezone)?\/?$/,
];
const FOR_LOGS_AND_CACHES = [/^\/(run|var\/run|var\/log|var\/cache)(\/|$)/, /^\/tmp\/?$/, /\/(logs|\.?cache)\/?$/];

/** Their types in mountinfo, and in the options of Docker's local volumes. */
const NETWORK_FILE_SYSTEM = /^(nfs4?|cifs|smb3|ceph|lustre|(fuse\.)?glusterfs|fuse\.(ceph-fuse|juicefs|rclone|s3fs|sshfs))$/;

/** Reports whether looking at a file may hang on this type of file system. Null: the type is unknown. */
export const mayHang = (type: string | null): boolean => type === null || NETWORK_FILE_SYSTEM.test(type) || /^(fuse|autofs)/.test(type);

/**
 * `fileSystemOf` returns the type of the file system with the mount's files, or null if it is unknown. `isFile` reports whether a path on
 * the host is known to be a single file.
 */
export function isData(mount: Mount, fileSystemOf: (mount: Mount) => string | null, isFile?: (path: string) => boolean): boolean {
  const { Type, Source, Destination = "", RW } = mount;
  if (!RW || !["volume", "bind"].includes(Type)) return false;
  if (Type === "bind" && OF_SYSTEM.some((paths) => paths.test(Source))) return false;
  if (Type === "bind" && Source.startsWith("/etc/") && isFile?.(Source)) return false;
  if (FOR_LOGS_AND_CACHES.some((paths) => paths.test(Destination))) return false;
  return !NETWORK_FILE_SYSTEM.test(fileSystemOf(mount) ?? "");
}

/** A container, or a service that is about to get one. */
export interface Mounted {
  readonly mounts: readonly Mount[];
  /** Those of them that `isData` accepts. */
  readonly writableData: readonly Mount[];
  /** Of its project. Empty: it is unknown. */
  readonly folder: string;
}

/** Where a container has data. */
export interface DataFound {
  /** In the container, sorted. */
  readonly paths: readonly string[];
  /** The volumes and folders behind them, in a short form that is the same on all hosts. */
  readonly sources: readonly string[];
}

/** Claims have a limited size. */
const SOURCES_MAX = 8;
const SOURCE_DIGITS = 12;

/** `folder`: the project's, which may be elsewhere on each host. */
function sourceOf({ Type, Name, Source }: Mount, folder: string): string {
  const isInFolder = folder !== "" && `${Source}/`.startsWith(`${folder}/`);
  const name = Type === "volume" ? (Name ?? Source) : isInFolder ? `.${Source.slice(folder.length)}` : Source;
  return hash("sha256", `${Type} ${name}`).slice(0, SOURCE_DIGITS);
}

/** Finds the data of each of a project's containers. `namespaceOwner`: the container whose network namespace one uses. */
export function dataOf<T extends Mounted>(project: readonly T[], namespaceOwner: (one: T) => T | undefined): Map<T, DataFound> {
  // nginx serves nothing but what an app writes to their volume, so a read-only mount of that counts too.
  const written = new Set(project.flatMap(({ writableData }) => writableData.map(({ Source }) => Source)));
  const found = new Map<T, DataFound>();
  for (const container of project) {
    const mounts = container.mounts.filter(({ Type, Source }) => Type !== "tmpfs" && written.has(Source));
    // Clients reach an app behind a VPN container by that one's name.
    for (const one of [container, namespaceOwner(container) ?? container]) {
      const paths = new Set([...mounts.map(({ Source, Destination = Source }) => Destination), ...(found.get(one)?.paths ?? [])]);
      const sources = new Set([...mounts.map((mount) => sourceOf(mount, container.folder)), ...(found.get(one)?.sources ?? [])]);
      found.set(one, { paths: [...paths].sort(), sources: [...sources].sort().slice(0, SOURCES_MAX) });
    }
  }
  return found;
}
