// Finds out whether a program in a container's network namespace can have NET_ADMIN (controller/plan/veths.ts says why that matters).
//
// The answer is needed while Docker waits for an interface. Its API can't be asked then: the container is locked, and after a reboot the
// API only starts when the containers have. Up to Docker 27, the container has no process yet either. So this reads Docker's files, which
// needs no lock:
//
//   dockerd's open files ─> its data root ─> network/files/local-kv.db: the namespace's container ─> containers/*/hostconfig.json
//
// Docker doesn't promise these files. Whatever can't be found or read counts as a risk.
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { z } from "zod";
import { shortId } from "../base/text.ts";
import { givesNetAdmin } from "../net/capabilities.ts";

/** dockerd opens it before it starts containers, and keeps it open. That shows its data root, however it was configured. */
const ALWAYS_OPEN = "/volumes/metadata.db";
const NETWORK_STORE = "network/files/local-kv.db";
const SHARED = "container:";

const hostConfig = z.object({
  Privileged: z.boolean(),
  CapAdd: z.array(z.string()).nullable(),
  NetworkMode: z.string(),
  PidMode: z.string(),
});

interface Rights {
  readonly hasNetAdmin: boolean;
  /** The containers whose network or processes it shares, by id or name. A program can name the namespace of any process that it sees. */
  readonly joins: readonly string[];
}

export class DockerCapabilities {
  readonly #findDockerd: () => number | null;
  #root: string | null = null;
  /** By the containers' ids. They don't change after a container was created. */
  #rights: ReadonlyMap<string, Rights> = new Map();

  /** `findDockerd` returns its pid. */
  constructor(findDockerd: () => number | null) {
    this.#findDockerd = findDockerd;
  }

  /** Returns why a program in the namespace may have NET_ADMIN. Null: none can. */
  riskIn(namespacePath: string): string | null {
    try {
      const { root, id } = this.#locate(basename(namespacePath));
      const holder = this.#companyOf(root, id).find((one) => this.#rights.get(one)!.hasNetAdmin);
      if (holder === undefined) return null;
      if (holder === id) return "it has NET_ADMIN";
      return `it shares a namespace with container ${nameOf(root, holder) ?? shortId(holder)}, which has NET_ADMIN`;
    } catch (error) {
      return `Weft can't tell from Docker's files whether it has NET_ADMIN (${(error as Error).message})`;
    }
  }

  #locate(namespace: string): { readonly root: string; readonly id: string } {
    const known = this.#root === null ? null : containerOf(this.#root, namespace);
    if (known !== null) return { root: this.#root!, id: known };
    // Docker may have been restarted, or have moved the record while the file was read.
    const root = dataRoot(this.#findDockerd());
    this.#root = root;
    const id = containerOf(root, namespace);
    if (id === null) throw new Error(`${NETWORK_STORE} names no container for namespace ${namespace}`);
    return { root, id };
  }

  /** The container, and all that share a namespace with it or with one of those. Stopped ones count, because Compose starts them later. */
  #companyOf(root: string, id: string): readonly string[] {
    const rights = new Map([[id, readRights(root, id)]]);
    for (const other of readdirSync(join(root, "containers"))) {
      // Without readable files, it is being created or removed, and Docker can't start it.
      const found = rights.get(other) ?? this.#rights.get(other) ?? orNull(() => readRights(root, other));
      if (found !== null) rights.set(other, found);
    }
    this.#rights = rights;
    // Docker replaces a name by the id if that container exists already.
    const named = (reference: string): readonly string[] => {
      if (/^[0-9a-f]{64}$/.test(reference) && rights.has(reference)) return [reference];
      return [...rights.keys()].filter((one) => one.startsWith(reference) || nameOf(root, one) === reference.replace(/^\//, ""));
    };
    const pairs = [...rights].flatMap(([one, { joins }]) => joins.flatMap(named).map((other) => [one, other]));
    const company = new Set([id]);
    for (const member of company) for (const pair of pairs) if (pair.includes(member)) for (const one of pair) company.add(one);
    return [...company];
  }
}

/** The path leads through dockerd's own root, because either daemon may have a mount namespace of its own. */
function dataRoot(pid: number | null): string {
  if (pid === null) throw new Error("dockerd's process wasn't found");
  const daemon = `/proc/${pid}`;
  const files = readdirSync(`${daemon}/fd`).map((fd) => orNull(() => readlinkSync(`${daemon}/fd/${fd}`)) ?? "");
  // During `docker cp`, it also opens files whose names a container has chosen.
  const [file, ...others] = new Set(files.filter((path) => path.endsWith(ALWAYS_OPEN)));
  if (file === undefined || others.length > 0) throw new Error("dockerd's open files don't show its data root");
  return join(daemon, "root", file.slice(0, -ALWAYS_OPEN.length));
}

/**
 * A namespace is named after the start of its sandbox's random id. Docker stores the sandbox before it asks drivers for interfaces, as JSON
 * in a bbolt file (libnetwork's sbState). Free pages have older copies, but a sandbox never changes its container. Users' texts there have
 * escaped quotes, so they can't look like this.
 */
function containerOf(root: string, namespace: string): string | null {
  const store = orNull(() => readFileSync(join(root, NETWORK_STORE)));
  if (store === null || !/^[0-9a-f]{12}$/.test(namespace)) return null;
  const start = `{"ID":"${namespace}`;
  for (let at = store.indexOf(start); at >= 0; at = store.indexOf(start, at + 1)) {
    const [, id] = /^\{"ID":"[0-9a-f]{64}","Cid":"([0-9a-f]{64})"/.exec(store.toString("latin1", at, at + 160)) ?? [];
    if (id !== undefined) return id;
  }
  return null;
}

const readJson = (root: string, id: string, file: string): unknown => JSON.parse(readFileSync(join(root, "containers", id, file), "utf8"));

function readRights(root: string, id: string): Rights {
  const { data } = hostConfig.safeParse(readJson(root, id, "hostconfig.json"));
  if (data === undefined) throw new Error(`hostconfig.json of container ${shortId(id)} has an unknown format`);
  return {
    hasNetAdmin: data.Privileged || (data.CapAdd ?? []).some(givesNetAdmin),
    joins: [data.NetworkMode, data.PidMode].flatMap((mode) => (mode.startsWith(SHARED) ? mode.slice(SHARED.length) : [])),
  };
}

const nameOf = (root: string, id: string): string | null =>
  orNull(() => (readJson(root, id, "config.v2.json") as { Name: string }).Name.replace(/^\//, ""));

function orNull<T>(read: () => T): T | null {
  try {
    return read();
  } catch {
    return null;
  }
}
