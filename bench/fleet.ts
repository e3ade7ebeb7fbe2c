// A daemon with many sandboxes. They are created and removed through the API, because 500 runs of the CLI would mostly measure Node's
// start.
//
// Each daemon has its own host namespace and a new state directory.
import { ApiClient } from "../src/api/client.ts";
import { lab, namespace, socketOf, startDaemon, weft } from "./topology.ts";

export const NETWORKS = 5;

/** How many concurrent calls a client with a pool makes. */
export const POOL = 16;

const host = (key: string) => `fleet-${key}`;

export async function makeHost(key: string): Promise<void> {
  await namespace(host(key));
}

/**
 * Starts or restarts a host's daemon.
 * @param more flags
 */
export const startIn = (key: string, more?: string[]): Promise<number> => startDaemon(host(key), null, more);

/** Resolves when a host's daemon is ready. */
export const serves = (key: string): Promise<string> => weft(host(key), ["status", "--wait", "15s"]);

export const clientOf = (key: string): ApiClient => new ApiClient(socketOf(host(key)));

export interface Fleet {
  /** Its pid. */
  daemon: number;
  client: ApiClient;
  end(): Promise<void>;
}

/** Creates a host with a daemon and its networks, without sandboxes. */
export async function makeFleet(key: string): Promise<Fleet> {
  await makeHost(key);
  const daemon = await startIn(key);
  const client = clientOf(key);
  for (let n = 0; n < NETWORKS; n += 1) {
    await client.call("network", "Create", { name: `bench-${n}`, driver: "bridge", ipam: [{ subnet: `10.${220 + n}.0.0/16` }] });
  }
  return {
    daemon,
    client,
    end: async () => {
      client.close();
      await lab.end(daemon);
      await lab.removeNamespaces([host(key)]);
    },
  };
}

/** Calls `work` for each item, `lanes` at a time. */
export async function each<T>(items: T[], lanes: number, work: (item: T) => Promise<unknown>): Promise<void> {
  const rest = items.values();
  const lane = async () => {
    for (const item of rest) await work(item);
  };
  await Promise.all(Array.from({ length: lanes }, lane));
}

export const namesOf = (count: number, prefix = "bench"): string[] => Array.from({ length: count }, (_, n) => `${prefix}-${n}`);

/** Creates a sandbox with one network, and returns the path of its namespace. */
export async function createSandbox(client: ApiClient, name: string): Promise<string> {
  const network = `bench-${Number(name.split("-").at(-1)) % NETWORKS}`;
  const { sandbox } = await client.call("sandbox", "Create", { name, attachments: [{ network }] });
  return sandbox!.namespacePath;
}

export async function removeSandbox(client: ApiClient, sandbox: string): Promise<void> {
  await client.call("sandbox", "Remove", { sandbox, force: false });
}
