// Finds dockerd's process, and the way to the namespaces of its containers.
//
// Its pid file may be anywhere: Ubuntu's snap has it in /run/snap.docker. Connecting to its socket wouldn't show it either, because systemd
// may hold that, and would start Docker. So this looks for the dockerd that has the listening socket open.
//
// Docker mounts each container's namespace on a file. If dockerd has private mounts, as in the snap, others only see an empty file there,
// and have to go through /proc/PID/root.
import { existsSync, readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { systemClock } from "../base/clock.ts";
import { orNull } from "../base/errors.ts";
import { documentPath } from "../base/paths.ts";
import { type Phrase, remedy, say } from "../base/phrase.ts";
import { HOST_ROOT, IN_IMAGE, SERVES_HOST } from "../base/platform.ts";

const DESKTOP_SOCKET = ".docker/desktop/docker.sock";
const PID_FILE = "/run/docker.pid";
/** A search reads a file of each process, so one that finds nothing isn't repeated at once. */
const SEARCH_PAUSE_MS = 10_000;
/** __SO_ACCEPTCON in the flags of /proc/net/unix. */
const LISTENING = "00010000";

/** Resolves the links in the part of the path that exists. Below /proc/PID/root, a link such as /var/run would lead back to our root. */
function withoutLinks(path: string): string {
  return orNull(() => realpathSync.native(path)) ?? (dirname(path) === path ? path : join(withoutLinks(dirname(path)), basename(path)));
}

const fileId = (path: string): string => {
  const { dev, ino, ctimeNs } = statSync(path, { bigint: true });
  return `${dev} ${ino} ${ctimeNs}`;
};

/** Anybody can give a process this name, and bind this path in another mount namespace. So it must also be root, and see the same file. */
function isDockerd(pid: number, socket: string): boolean {
  const folder = `/proc/${pid}`;
  const check = (): boolean =>
    readFileSync(`${folder}/comm`, "utf8") === "dockerd\n" &&
    /^Uid:\t0\t0\t/m.test(readFileSync(`${folder}/status`, "utf8")) &&
    fileId(`${folder}/root${socket}`) === fileId(socket);
  return orNull(check) === true;
}

/** A dockerd's descriptor of its listening socket, and the text of that link in /proc. */
interface Listener {
  readonly pid: number;
  readonly link: string;
  fd: string;
}

const linkOf = (pid: number, fd: string): string => orNull(() => readlinkSync(`/proc/${pid}/fd/${fd}`)) ?? "";

const descriptorOf = (pid: number, link: string): string | undefined =>
  orNull(() => readdirSync(`/proc/${pid}/fd`))?.find((fd) => linkOf(pid, fd) === link);

function findListener(socket: string): Listener | null {
  const rows = readFileSync("/proc/net/unix", "utf8").matchAll(new RegExp(`^\\S+ \\S+ \\S+ ${LISTENING} \\S+ \\S+ +(\\d+) (/.*)$`, "gm"));
  const links = [...rows]
    .filter(([, , path = ""]) => basename(path) === basename(socket) && withoutLinks(path) === socket)
    .map(([, inode]) => `socket:[${inode}]`);
  if (links.length === 0) return null;
  for (const pid of readdirSync("/proc").map(Number).filter(Number.isInteger)) {
    if (!isDockerd(pid, socket)) continue;
    for (const link of links) {
      const fd = descriptorOf(pid, link);
      if (fd !== undefined) return { pid, link, fd };
    }
  }
  return null;
}

function pidInFile(): number | null {
  const pid = Number(orNull(() => readFileSync(PID_FILE, "utf8")));
  return pid > 0 && existsSync(`/proc/${pid}`) ? pid : null;
}

interface Search {
  /** Changes when a new dockerd creates the socket. */
  readonly file: string;
  readonly found: Listener | null;
  /** Whether this search or an earlier one has found a dockerd with this file. */
  readonly hadDockerd: boolean;
  readonly atMs: number;
}

/** The last search for each socket. */
const searches = new Map<string, Search>();

function listenerOn(socketPath: string, pauseMs: number): Listener | null {
  const socket = withoutLinks(socketPath);
  const file = orNull(() => fileId(socket));
  if (file === null) return null;
  const [last, atMs] = [searches.get(socket), systemClock.monotonicMs()];
  // The first test is the cheaper one, and only fails while dockerd starts or stops.
  const isStill = ({ pid, fd, link }: Listener): boolean => linkOf(pid, fd) === link || isDockerd(pid, socket);
  if (last?.file === file && (last.found === null ? atMs - last.atMs < pauseMs : isStill(last.found))) return last.found;
  const found = orNull(() => findListener(socket));
  searches.set(socket, { file, found, hadDockerd: found !== null || (last?.file === file && last.hadDockerd), atMs });
  return found;
}

/** Returns the pid of the dockerd with this API socket. If the socket is a proxy's, the usual pid file tells. Null: none was found. */
export const dockerdPid = (socketPath: string): number | null => listenerOn(socketPath, 0)?.pid ?? pidInFile();

/**
 * Reports whether dockerd has closed its socket, but hasn't ended yet. It does that first when it stops. If systemd holds the socket too, a
 * request waits there, and starts Docker again. No check can prevent that for a request in the last milliseconds before dockerd closes it.
 */
export function isDockerStopping(socketPath: string): boolean {
  const listener = listenerOn(socketPath, SEARCH_PAUSE_MS);
  if (listener === null || linkOf(listener.pid, listener.fd) === listener.link) return false;
  // A starting dockerd moves systemd's socket to another descriptor.
  const fd = descriptorOf(listener.pid, listener.link);
  if (fd !== undefined) listener.fd = fd;
  return fd === undefined;
}

/** Returns the pid of a dockerd that is stopping, or null. It also finds one without systemd's socket, which removes the socket's file. */
export function stoppingDockerd(socketPath: string): number | null {
  const listener = searches.get(withoutLinks(socketPath))?.found;
  if (!listener || orNull(() => readFileSync(`/proc/${listener.pid}/comm`, "utf8")) !== "dockerd\n") return null;
  return descriptorOf(listener.pid, listener.link) === undefined ? listener.pid : null;
}

/** Reports whether the dockerd that had this socket has ended, and no other has it yet. If systemd holds it, a request starts Docker. */
export function hasDockerEnded(socketPath: string): boolean {
  const hadDockerd = (): boolean => searches.get(withoutLinks(socketPath))?.hadDockerd === true;
  // The search may find that another program has replaced the socket.
  return hadDockerd() && dockerdPid(socketPath) === null && hadDockerd();
}

/** Call this when Docker has shown that it is running. The new dockerd may be one that can't be found. */
export function noteDockerRuns(socketPath: string): void {
  if (hasDockerEnded(socketPath)) searches.delete(withoutLinks(socketPath));
}

/** Reports whether there is a dockerd. Without one, a request might start it. Cheap enough to call every few seconds. */
export const isDockerRunning = (socketPath: string): boolean => (pidInFile() ?? listenerOn(socketPath, SEARCH_PAUSE_MS)) !== null;

/** Explains why no dockerd was found at the socket, with a remedy. Null: this host seems to have no Docker, or it is only stopped. */
export function whyDockerIsHidden(socketPath: string, root = "/"): Phrase | null {
  if (IN_IMAGE && process.env.KUBERNETES_SERVICE_HOST !== undefined) return null;
  if (IN_IMAGE && !SERVES_HOST)
    return say`this container can't see the host's Docker: ${remedy`start it with the Compose file of ${documentPath("install.md")}`}`;
  const isBelow = (folder: string, file: string): boolean =>
    orNull(() => readdirSync(join(root, folder)).some((user) => existsSync(join(root, folder, user, file)))) === true;
  const other = isBelow("run/user", "docker.sock") ? "rootless Docker" : isBelow("home", DESKTOP_SOCKET) ? "Docker Desktop" : null;
  if (other === null) return null;
  return say`no Docker runs as root at ${socketPath}, and Weft doesn't support ${other}: ${remedy`move your projects to Docker Engine's system service`}`;
}

/** The fields of the mount that contains the path, before and after the separator (proc_pid_mountinfo(5)). */
function mountAt(mountinfo: string, path: string): readonly (readonly string[])[] | undefined {
  const mounts = mountinfo.split("\n").map((line) => line.split(" - ").map((half) => half.split(" ")));
  const pointOf = ([fields]: readonly (readonly string[])[]): string | undefined => fields![4]?.replaceAll("\\040", " ");
  const around = mounts.filter((one) => pointOf(one) === "/" || `${path}/`.startsWith(`${pointOf(one)}/`));
  // Of several on the same folder, the last is on top.
  return around.sort((a, b) => pointOf(a)!.length - pointOf(b)!.length).at(-1);
}

/** The tags of that mount, such as "shared:1". */
const propagationAt = (mountinfo: string, path: string): readonly string[] => mountAt(mountinfo, path)?.[0]?.slice(6) ?? [];

/** Its type, such as "nfs4". Null: the text has no such mount. */
export const fileSystemAt = (mountinfo: string, path: string): string | null => mountAt(mountinfo, path)?.[1]?.[0] ?? null;

/** Reports whether mounts in the folder propagate from one mount namespace to another. The texts are their mountinfo files. */
export function mountsPropagate(from: string, to: string, folder: string): boolean {
  const group = propagationAt(from, folder)
    .find((tag) => tag.startsWith("shared:"))
    ?.split(":")[1];
  return group !== undefined && propagationAt(to, folder).some((tag) => tag.endsWith(`:${group}`));
}

/**
 * Returns where this process finds a namespace that dockerd has mounted on `path`, or is about to. That is `path` itself wherever possible,
 * because it stays valid while dockerd restarts.
 */
export function namespaceOfDocker(socketPath: string, path: string): string {
  const pid = dockerdPid(socketPath);
  if (pid === null) return path;
  const folder = withoutLinks(dirname(path));
  const isHidden = (): boolean =>
    readlinkSync(`/proc/${pid}/ns/mnt`) !== readlinkSync("/proc/self/ns/mnt") &&
    !mountsPropagate(readFileSync(`/proc/${pid}/mountinfo`, "utf8"), readFileSync("/proc/self/mountinfo", "utf8"), folder);
  if (!orNull(isHidden)) return path;
  // With live restore, containers outlast dockerd's pid.
  const isOnHost = SERVES_HOST && orNull(() => readlinkSync(`/proc/${pid}/ns/mnt`) === readlinkSync("/proc/1/ns/mnt"));
  return join(isOnHost ? HOST_ROOT : `/proc/${pid}/root`, folder, basename(path));
}
