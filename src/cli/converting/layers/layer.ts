// Reads a container's writable layer, and writes it into another container of the same image. It only uses Docker's API, so it needs
// neither root nor a program in the image, and works with each image store.
//
// `docker diff` names the paths, and `docker export` has their content. `docker cp` could read single folders, but it includes mounts,
// splits hard links, and under userns-remap gives the host's owners, which it would then map a second time.
import { posix } from "node:path";
import { buffer } from "node:stream/consumers";
import { forbidden } from "../../../base/errors.ts";
import { someOf } from "../../../base/text.ts";
import { type Container, DELETED, type Docker, nameOf } from "../../compose/docker.ts";
import { END_OF_ARCHIVE, type Entry, entriesOf, hardLinkArchive } from "./tar.ts";

/** What Docker provides in each container. */
const DOCKERS_OWN = ["/.dockerenv", "/dev", "/proc", "/sys", "/etc/hostname", "/etc/hosts", "/etc/resolv.conf"];
/** Go's os.ModeSocket. */
const SOCKET_BIT = 1 << 24;

/** How a container's files differ from its image's. */
export interface Layer {
  /** The paths to copy, each with the folders above it. */
  readonly changed: readonly string[];
  readonly deleted: readonly string[];
  /** The paths of the secrets and configs that Compose copies into each new container. */
  readonly secrets: readonly string[];
}

const isWithin = (path: string, folder: string): boolean => path === folder || path.startsWith(`${folder}/`);

/** Follows the container's symbolic links, as Docker does for a mount at /var/run/docker.sock. */
async function realPaths(docker: Docker, { Id }: Container, paths: readonly string[]): Promise<string[]> {
  const known = new Map([["/", "/"]]);
  const follow = async (path: string): Promise<string> => {
    if (!known.has(path)) {
      const step = posix.join(await follow(posix.dirname(path)), posix.basename(path));
      known.set(path, (await docker.stat(Id, step))?.linkTarget || step);
    }
    return known.get(path)!;
  };
  const real: string[] = [];
  for (const path of paths) real.push(await follow(posix.resolve("/", path)));
  return real;
}

async function mountPoints(docker: Docker, container: Container): Promise<string[]> {
  const destinations = (container.Mounts ?? []).map(({ Destination }) => Destination);
  return [...DOCKERS_OWN, ...(await realPaths(docker, container, destinations))];
}

/** A read-only container has only got mount points, and Docker wouldn't write to its successor. A dead one is half removed. */
export const hasLayer = ({ HostConfig, State }: Container): boolean => !HostConfig.ReadonlyRootfs && State.Status !== "dead";

/** Null: there is nothing to keep. */
export async function layerOf(docker: Docker, container: Container, secretPaths: readonly string[]): Promise<Layer | null> {
  const changes = hasLayer(container) ? await docker.changes(container.Id) : [];
  if (changes.length === 0) return null;
  const secrets = await realPaths(docker, container, secretPaths);
  const skipped = [...secrets, ...(await mountPoints(docker, container))];
  const kept = changes.filter(({ Path }) => !skipped.some((one) => isWithin(Path, one)));
  if (kept.length === 0) return null;
  return {
    changed: kept.filter(({ Kind }) => Kind !== DELETED).map(({ Path }) => Path),
    deleted: kept.filter(({ Kind }) => Kind === DELETED).map(({ Path }) => Path),
    secrets,
  };
}

/** Docker's JSON has U+FFFD for each byte that isn't UTF-8, and Node has one for up to three. So several names may have the same key. */
const keyOf = (path: string): string => path.replaceAll(/\uFFFD+/g, "\uFFFD");

/** Docker leaves out what it can't archive, and only says so in its own log. That is right for sockets. */
async function requireOnlySockets(docker: Docker, container: Container, missing: Iterable<string>): Promise<void> {
  const files: string[] = [];
  for (const path of missing) {
    const stat = await docker.stat(container.Id, path);
    if (stat !== null && (stat.mode & SOCKET_BIT) === 0) files.push(path);
  }
  if (files.length === 0) return;
  throw forbidden(
    `Docker can't export ${someOf(files)} from ${nameOf(container)}, and its log says why: move that to a volume, or delete it`,
  );
}

/** Yields a tar archive of the layer's changed paths. `announce` gets each entry before its bytes, and may throw. */
export async function* readLayer(
  docker: Docker,
  container: Container,
  { changed, secrets }: Layer,
  announce: (entry: Entry) => void,
): AsyncGenerator<Buffer> {
  const wanted = new Set(changed.map(keyOf));
  const missing = new Set(wanted);
  const isAmbiguous = changed.some((path) => path.includes("\uFFFD"));
  // A hard link to a secret has no content of its own.
  const unsent = new Map<string | null, Buffer>();
  for await (const entry of wanted.size === 0 ? [] : entriesOf(docker.export(container.Id))) {
    if (secrets.includes(entry.path)) unsent.set(entry.path, await buffer(entry.blocks));
    if (!wanted.has(keyOf(entry.path))) continue;
    announce(entry);
    if (unsent.has(entry.linkedTo)) yield unsent.get(entry.linkedTo)!;
    unsent.delete(entry.linkedTo);
    yield* entry.blocks;
    missing.delete(keyOf(entry.path));
    // The rest is the image's, and often most of the export.
    if (missing.size === 0 && !isAmbiguous) break;
  }
  await requireOnlySockets(docker, container, missing);
  yield END_OF_ARCHIVE;
}

/**
 * The API has no call that deletes, and unpacks whiteouts as plain files. But Docker removes what is in an entry's way before it creates
 * the entry, and a hard link to itself then fails. So the error says nothing, and only the result counts.
 */
async function tryDelete(docker: Docker, { Id }: Container, path: string): Promise<void> {
  await docker.extract(Id, [hardLinkArchive(path, path)]).catch(() => {});
}

/** Writes a layer into a container that has never run. Returns the paths that it still has, although the layer deletes them. */
export async function writeLayer(
  docker: Docker,
  container: Container,
  archive: AsyncIterable<Buffer>,
  deleted: readonly string[],
): Promise<string[]> {
  // Docker unpacks with the volumes mounted. They may be elsewhere than in the layer, if the app has changed a link on their way.
  const mounts = await mountPoints(docker, container);
  const isMounted = (path: string): boolean => mounts.some((one) => isWithin(path, one));
  const isRemovable = (path: string): boolean => !isMounted(path) && !mounts.some((one) => isWithin(one, path));
  async function* outsideMounts(): AsyncGenerator<Buffer> {
    for await (const { path, isFolder, linkedTo, blocks } of entriesOf(archive)) {
      const isSafe = isFolder ? !isMounted(path) : isRemovable(path) && !isMounted(linkedTo ?? path);
      if (isSafe) yield* blocks;
    }
    yield END_OF_ARCHIVE;
  }
  // Deleting comes first, because it changes the times of folders.
  for (const path of deleted.filter(isRemovable)) await tryDelete(docker, container, path);
  await docker.extract(container.Id, outsideMounts());
  if (deleted.length === 0) return [];
  const gone = new Set((await docker.changes(container.Id)).filter(({ Kind }) => Kind === DELETED).map(({ Path }) => Path));
  return deleted.filter((path) => !gone.has(path));
}
