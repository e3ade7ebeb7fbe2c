// Finds Docker's files. They have answers that are needed while Docker waits for the plugin. Its API can't be asked then: the container is
// locked, and after a reboot the API only starts when the containers have. Reading the files needs no lock:
//
//   dockerd's settings and open files ─> its data root ─> network/files/local-kv.db: the namespace's container ─> containers/ID/*.json
//
// Docker doesn't promise these files. Each caller has a safe way to go on if they can't be read.
import { existsSync, readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { z } from "zod";
import { orNull } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import { settingsOf } from "../settings.ts";
import { lastTransaction, readBucket, type Scan } from "./bolt.ts";

/** dockerd opens it before it starts containers, and keeps it open. That shows which data root it really uses. */
const ALWAYS_OPEN = "/volumes/metadata.db";
const NETWORK_STORE = "network/files/local-kv.db";
const BUCKET = "libnetwork";
const KEYS = "docker/network/v1.0/";
/** Each value starts with a revision. */
const REVISION_BYTES = 8;
const RECORD_ID = /"id":"\w+"/;
const NAMESPACE = /"(?:ID|sandbox)":"(\w{12})/;

/** Returns the records whose keys start with `prefix`, such as "network/". With `text`, only those that contain it. */
export type FindRecords = <T extends z.ZodType>(prefix: string, type: T, text?: string) => z.output<T>[];

export const CONTAINER_ID = /^[0-9a-f]{64}$/;

/** libnetwork's sbState. */
const sandboxRecord = z.object({
  ID: z.string(),
  Cid: z.string().regex(CONTAINER_ID),
  Eps: z.array(z.object({ Eid: z.string() })).nullish(),
  EpPriority: z.record(z.string(), z.number()).nullish(),
});

/** The files of one data root. Each method throws if it can't read them. */
export interface Root {
  readonly storePath: string;
  store<T>(read: (scan: Scan) => T): T;
  revision(): bigint;
  containers(): readonly string[];
  pathOf(container: string, file: string): string;
  text(container: string, file: string): string;
}

export interface Located {
  readonly root: Root;
  readonly sandbox: z.output<typeof sandboxRecord>;
}

export class DataRoot {
  /** Throws if it can't be found. */
  readonly findRoot: () => Root;
  #root: Root | null = null;

  constructor(findRoot: () => Root) {
    this.findRoot = findRoot;
  }

  /** Null: Docker's network store hasn't been found. */
  get storePath(): string | null {
    return this.#root?.storePath ?? null;
  }

  /** Changes with Docker's network store. Null: that hasn't been found. */
  get revision(): bigint | null {
    return orNull(() => this.#root!.revision());
  }

  /** For each namespace, a text that changes with Docker's records of its sandbox, endpoints and ports. Null: they can't be read. */
  versions(namespacePaths: readonly string[]): string[] | null {
    const read = (scan: Scan): string[] => {
      const texts = (prefix: string): string[] => scan(KEYS + prefix).map((value) => value.toString("latin1"));
      const ports = new Map(texts("bridge-endpoint/").map((text) => [RECORD_ID.exec(text)?.[0], text]));
      const found = new Map<string | undefined, string>();
      for (const text of [...texts("sandbox/"), ...texts("endpoint/")]) {
        const name = NAMESPACE.exec(text)?.[1];
        found.set(name, found.get(name) + text + ports.get(RECORD_ID.exec(text)?.[0]));
      }
      return namespacePaths.map((path) => found.get(basename(path)) ?? "");
    };
    return orNull(() => this.#root!.store(read));
  }

  /**
   * Returns what `read` makes of one state of Docker's network store. Throws if that has no sandbox with this namespace. A namespace is
   * named after the start of its sandbox's id, and Docker stores the sandbox before it asks drivers for interfaces.
   */
  read<T>(namespacePath: string, read: (located: Located, find: FindRecords) => T): T {
    const namespace = basename(namespacePath);
    return this.inStore((find, root) => {
      const [sandbox] = /^[0-9a-f]{12}$/.test(namespace) ? find(`sandbox/${namespace}`, sandboxRecord) : [];
      if (sandbox === undefined) throw new Error(`${NETWORK_STORE} names no container for namespace ${namespace}`);
      return read({ root, sandbox }, find);
    });
  }

  /** The names of the namespaces of the container with this id. Throws if Docker's network store can't be read. */
  namespacesOf(container: string): string[] {
    return this.inStore((find) => find("sandbox/", sandboxRecord, `"Cid":"${container}"`).map(({ ID }) => shortId(ID)));
  }

  /** Returns what `read` makes of one state of Docker's network store. Throws if that can't be read. */
  inStore<T>(read: (find: FindRecords, root: Root) => T): T {
    const readIn = (root: Root): T =>
      root.store((scan) => {
        const find: FindRecords = (prefix, type, text = "") =>
          scan(KEYS + prefix)
            .filter((value) => value.includes(text))
            .map((value) => parsed(type, value.toString("utf8", REVISION_BYTES), `a record ${prefix} of ${NETWORK_STORE}`));
        return read(find, root);
      });
    try {
      if (this.#root !== null) return readIn(this.#root);
    } catch {
      // Docker may have been restarted.
    }
    this.#root = this.findRoot();
    return readIn(this.#root);
  }
}

export function findRoot(pid: number | null): Root {
  const root = rootOf(pid);
  const storePath = join(root, NETWORK_STORE);
  const pathOf = (container: string, file: string): string => join(root, "containers", container, file);
  return {
    storePath,
    store: (read) => readBucket(storePath, BUCKET, read),
    revision: () => lastTransaction(storePath),
    containers: () => readdirSync(join(root, "containers")),
    pathOf,
    text: (container, file) => readFileSync(pathOf(container, file), "utf8"),
  };
}

/** The path leads through dockerd's own root, because either daemon may have a mount namespace of its own. */
function rootOf(pid: number | null): string {
  if (pid === null) throw new Error("dockerd's process wasn't found");
  const daemon = `/proc/${pid}`;
  const files = readdirSync(`${daemon}/fd`).map((fd) => ({ fd, path: orNull(() => readlinkSync(`${daemon}/fd/${fd}`)) ?? "" }));
  // Its folder of volumes may be a link to another disk. The open file's path then says nothing about the data root.
  const configured = join(daemon, "root", settingsOf(pid).dataRoot);
  const databases = files.filter(({ path }) => basename(path) === basename(ALWAYS_OPEN));
  if (databases.some(({ fd }) => isSameFile(`${daemon}/fd/${fd}`, configured + ALWAYS_OPEN))) return configured;
  // With userns-remap, or after an edit of daemon.json, it uses another one. During `docker cp`, it also opens files whose names a
  // container has chosen.
  const [file, ...others] = new Set(databases.flatMap(({ path }) => (path.endsWith(ALWAYS_OPEN) ? path : [])));
  const root = file === undefined ? null : join(daemon, "root", file.slice(0, -ALWAYS_OPEN.length));
  if (root === null || others.length > 0 || !existsSync(join(root, NETWORK_STORE)))
    throw new Error("dockerd's open files don't show its data root");
  return root;
}

function isSameFile(one: string, other: string): boolean {
  const [a, b] = [one, other].map((path) => orNull(() => statSync(path, { bigint: true })));
  return Boolean(a && b && a.dev === b.dev && a.ino === b.ino);
}

/** Reads a file in a container's folder. */
export const containerFile = <T extends z.ZodType>(root: Root, id: string, file: string, type: T): z.output<T> =>
  parsed(type, root.text(id, file), `${file} of container ${id.slice(0, 12)}`);

function parsed<T extends z.ZodType>(type: T, json: string, what: string): z.output<T> {
  const result = type.safeParse(orNull(() => JSON.parse(json)));
  if (!result.success) throw new Error(`${what} has an unknown format`);
  return result.data;
}
