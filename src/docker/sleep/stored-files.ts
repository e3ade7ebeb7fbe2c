// A prune removes a container that Weft has stopped, with the files that its app has stored outside volumes. `docker diff` names the paths
// that differ from the image, but not their types, so those come from the running container's root folder in /proc.
import { lstat, readFile } from "node:fs/promises";
import { type DockerApi, PATIENT_MS } from "../mirror/api.ts";

/** A line of `docker diff`. */
interface Change {
  readonly Path: string;
  readonly Kind: number;
}

const MODIFIED = 0;
const DELETED = 2;

/** What containers without state write too. docs/sleep.md lists it for users. */
const DISPOSABLE = [
  /^\/(run|var\/run|var\/lock|var\/lib\/php\/sessions)\//,
  // Entrypoints write these at each start. The rest of /etc has the databases and keys of apps such as Pi-hole.
  /^(\/usr\/local)?\/etc\/(nginx|apache2|php\d*|crontabs|ssl\/certs)\//,
  /^\/etc\/((passwd|group|g?shadow|sub[ug]id)-?|localtime|timezone|ld\.so\.cache)$/,
  /\/(te?mp|\.?cache|__pycache__|\.npm)\//,
  /\/logs?\/(?!.*\.(db|sqlite3?)$)/,
  /\.(pid|lock|pyc)$/,
  // LevelDB, RocksDB and Kafka keep data in files such as 000003.log.
  /(?<!\/\d+)\.log$/,
  /\/\.\w+_history$/,
];

/** These include docker-init. The kernel has resolved their links, and writes a space as \040 (proc_pid_mountinfo(5)). */
async function mountPointsOf(pid: number): Promise<Set<string>> {
  const lines = (await readFile(`/proc/${pid}/mountinfo`, "utf8")).split("\n");
  const unescaped = (path = ""): string => path.replaceAll(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)));
  return new Set(lines.map((line) => unescaped(line.split(" ")[4])));
}

/** When the container's image was built. 0: that is unknown. */
async function imageTimeMs(api: DockerApi, container: string): Promise<number> {
  const { Image } = await api.get<{ Image: string }>(`/containers/${container}/json`);
  const image = await api.find<{ Created?: string }>(`/images/${Image}/json`);
  return Date.parse(image?.Created ?? "") || 0;
}

const statIn = (pid: number, path: string) => lstat(`/proc/${pid}/root${path}`).catch(() => null);

/** `pid`: the container's first process. */
export const hasFile = async (pid: number, path: string): Promise<boolean> => (await statIn(pid, path)) !== null;

/** Returns the path of one file that the running container has stored outside its mounts. Null: there is none. */
export async function storedFile(api: DockerApi, container: string, pid: number): Promise<string | null> {
  const changes = (await api.get<Change[] | null>(`/containers/${container}/changes`, PATIENT_MS)) ?? [];
  const written = changes.filter(({ Path, Kind }) => Kind !== DELETED && !DISPOSABLE.some((paths) => paths.test(Path)));
  if (written.length === 0) return null;
  const [mountPoints, builtMs] = await Promise.all([mountPointsOf(pid), imageTimeMs(api, container)]);
  for (const { Path, Kind } of written) {
    if (mountPoints.has(Path)) continue;
    const stat = await statIn(pid, Path);
    // What can't be examined may be data.
    if (stat === null) return Path;
    // Many images change the owner of their own files when they start, which keeps the time of the last write.
    if (stat.isFile() && (Kind !== MODIFIED || stat.mtimeMs > builtMs)) return Path;
  }
  return null;
}
