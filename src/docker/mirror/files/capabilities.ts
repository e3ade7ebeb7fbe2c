// Finds out whether a program in a container's network namespace can have NET_ADMIN (controller/plan/veths.ts says why that matters).
//
// The answer is needed while Docker waits for an interface, and up to Docker 27 the container has no process yet. So this reads Docker's
// files (data-root.ts). Whatever can't be found or read counts as a risk.
import { z } from "zod";
import { shortId } from "../../../base/text.ts";
import { givesNetAdmin } from "../../../net/capabilities.ts";
import { containerFile, type DataRoot, type Root } from "./data-root.ts";

const SHARED = "container:";

const hostConfig = z.object({
  Privileged: z.boolean(),
  CapAdd: z.array(z.string()).nullable(),
  // While Docker creates a container, it first writes empty settings (registerLinks). The real ones always have a mode.
  NetworkMode: z.string().min(1),
  PidMode: z.string(),
});

interface Rights {
  readonly hasNetAdmin: boolean;
  /** The containers whose network or processes it shares, by id or name. A program can name the namespace of any process that it sees. */
  readonly joins: readonly string[];
}

export class DockerCapabilities {
  readonly #files: DataRoot;
  /** By the containers' ids. They don't change after a container was created. */
  #rights: ReadonlyMap<string, Rights> = new Map();

  constructor(files: DataRoot) {
    this.#files = files;
  }

  /** Returns why a program in the namespace may have NET_ADMIN. Null: none can. */
  riskIn(namespacePath: string): string | null {
    try {
      const { root, id } = this.#files.read(namespacePath, (found) => ({ root: found.root, id: found.sandbox.Cid }));
      const holder = this.#companyOf(root, id).find((one) => this.#rights.get(one)!.hasNetAdmin);
      if (holder === undefined) return null;
      if (holder === id) return "it has NET_ADMIN";
      return `it shares a namespace with container ${nameOf(root, holder) ?? shortId(holder)}, which has NET_ADMIN`;
    } catch (error) {
      return `Weft can't tell from Docker's files whether it has NET_ADMIN (${(error as Error).message})`;
    }
  }

  /** The container, and all that share a namespace with it or with one of those. Stopped ones count, because Compose starts them later. */
  #companyOf(root: Root, id: string): readonly string[] {
    const rights = new Map([[id, readRights(root, id)]]);
    for (const other of root.containers()) {
      const found = rights.get(other) ?? this.#rights.get(other) ?? ifComplete(() => readRights(root, other));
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

/** Null: the file is missing or incomplete. Its container is then being created or removed, and Docker can't start it. */
function ifComplete<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === undefined || code === "ENOENT" || code === "ENOTDIR") return null;
    throw error;
  }
}

function readRights(root: Root, id: string): Rights {
  const data = containerFile(root, id, "hostconfig.json", hostConfig);
  return {
    hasNetAdmin: data.Privileged || (data.CapAdd ?? []).some(givesNetAdmin),
    joins: [data.NetworkMode, data.PidMode].flatMap((mode) => (mode.startsWith(SHARED) ? mode.slice(SHARED.length) : [])),
  };
}

const nameOf = (root: Root, id: string): string | null =>
  ifComplete(() => containerFile(root, id, "config.v2.json", z.object({ Name: z.string() })).Name.replace(/^\//, ""));
