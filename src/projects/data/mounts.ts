// Decides which mounts of a container are data. It only looks at paths, and never at what a program writes.
// docs/projects.md lists the exceptions for users.

export interface Mount {
  /** "volume", "bind" or "tmpfs". */
  readonly Type: string;
  /** The path on the host. */
  readonly Source: string;
  /** The path in the container. */
  readonly Destination?: string;
  readonly RW: boolean;
}

/** Few people mount these read-only, although their containers only watch or control the host. */
const OF_SYSTEM = [
  /^\/(run|var\/run|var\/log|etc|dev|proc|sys|lib\/modules|usr\/share\/zoneinfo)(\/|$)/,
  /^\/(var\/lib\/docker(\/containers|\/volumes)?\/?)?$/,
];
const FOR_LOGS_AND_CACHES = [/^\/(run|var\/run|var\/log|var\/cache)(\/|$)/, /^\/tmp\/?$/, /\/(logs|\.?cache)\/?$/];

/** Their types in mountinfo, and in the options of Docker's local volumes. */
const NETWORK_FILE_SYSTEM = /^(nfs4?|cifs|smb3|ceph|lustre|(fuse\.)?glusterfs|fuse\.(ceph-fuse|juicefs|rclone|s3fs|sshfs))$/;

/** `fileSystemOf` returns the type of the file system with the mount's files. Null: it is unknown. */
export function isData(mount: Mount, fileSystemOf: (mount: Mount) => string | null): boolean {
  const { Type, Source, Destination = "", RW } = mount;
  if (!RW || !["volume", "bind"].includes(Type)) return false;
  if (Type === "bind" && OF_SYSTEM.some((paths) => paths.test(Source))) return false;
  if (FOR_LOGS_AND_CACHES.some((paths) => paths.test(Destination))) return false;
  return !NETWORK_FILE_SYSTEM.test(fileSystemOf(mount) ?? "");
}
