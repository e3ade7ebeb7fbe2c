// Helpers for the tests of the TCP fallback on real hosts. Each host has the sandbox "on-NAME" on the encrypted network "safe".
import { type Daemon, eventually } from "../daemon.ts";
import { fromStatus, type Shown } from "../diagnostics.ts";

/** Generous, because tests don't assert speed. test/sim/tcp-fallback.test.ts has the limit of ten seconds. */
const MOVE_MS = 40_000;

/** Waits until `weft node ls` shows this path. */
export const pathBecomes = (from: Daemon, to: string, path: string): Promise<unknown> =>
  eventually(
    `the path to ${to} is ${path}`,
    async () => (await from.must("node", "ls", "--format", "{{.Hostname}} {{.Way}}")).split("\n").includes(`${to} ${path}`),
    MOVE_MS,
  );

/** Waits until a sandbox reaches another by name. */
export const reaches = (daemon: Daemon, from: string, to: string): Promise<unknown> =>
  eventually(`${from} reaches ${to}`, async () => (await daemon.cli(["exec", from, "ping", "-c", "1", "-W", "1", to])).code === 0, MOVE_MS);

export const addressIn = (daemon: Daemon, sandbox: string): Promise<string> =>
  daemon.must("inspect", "--format", "{{.NetworkSettings.Networks.safe.IPAddress}}", sandbox);

export const diagnosticsOf = async (daemon: Daemon): Promise<Shown[]> =>
  fromStatus((await daemon.cli(["status", "--format", "json"])).stdout);

export const statesOn = async (daemon: Daemon): Promise<string[]> =>
  (await daemon.must("node", "ls", "--format", "{{.Hostname}} {{.Status}}")).split("\n").sort();
