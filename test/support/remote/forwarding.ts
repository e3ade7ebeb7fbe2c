// Steps of the tests of `weft forward`.
import { fileURLToPath } from "node:url";
import { type Daemon, eventually } from "../daemon.ts";
import type { Background, Host, Lab } from "../hosts.ts";
import type { LaptopOptions, SshLaptop, SshServer } from "./ssh-hosts.ts";

export const APP = fileURLToPath(new URL("forward-app.mjs", import.meta.url));

/** Runs forward-app.mjs in a new sandbox, and waits until it listens. */
export async function runApp(daemon: Daemon, name: string, port: number, ...flags: readonly string[]): Promise<void> {
  await daemon.must("run", "-d", "--name", name, ...flags, "--", process.execPath, APP, name, String(port));
  await eventually(`${name} listens`, async () => (await daemon.must("logs", name)).includes("listening"));
}

/** Runs it on a host, such as the laptop, and waits until it listens. */
export async function startApp(lab: Lab, host: Host, name: string, port: number, address = "127.0.0.1"): Promise<Background> {
  const app = lab.background(host, [process.execPath, APP, name, String(port), address]);
  await app.until(/listening/);
  return app;
}

/** Starts `weft forward` for db-1, and waits for its summary. */
export async function forward(laptop: SshLaptop, words: readonly string[], options: LaptopOptions = {}): Promise<Background> {
  const command = laptop.background(["forward", ...words], { ...options, env: { WEFT_HOST: "db-1", ...options.env } });
  await command.until(/^Proxy for .*\n/m);
  return command;
}

/** Returns the answer's text, or else curl's error. */
export async function curl(from: Pick<Host, "execute">, ...words: readonly string[]): Promise<string> {
  const { stdout, stderr } = await from.execute(["curl", "-sS", "--max-time", "20", ...words]);
  return stdout || stderr;
}

/** The names of the laptops' sandboxes. */
export async function sessions(daemon: Daemon): Promise<string[]> {
  const listed = await daemon.must("ps", "--filter", "label=weft.laptop", "--format", "{{.Names}}");
  return listed.split("\n").filter((name) => name !== "");
}

/** The command line of forward-ends.py. */
export const ends = (...words: readonly (string | number)[]): string[] => [
  ...["python3", fileURLToPath(new URL("forward-ends.py", import.meta.url))],
  ...words.map(String),
];

/** Runs the echo of forward-ends.py in a new sandbox, at port 7. */
export async function runEcho(daemon: Daemon, name: string, ...flags: readonly string[]): Promise<void> {
  await daemon.must("run", "-d", "--name", name, ...flags, "--", ...ends("echo", 7));
  await eventually(`${name} listens`, async () => (await daemon.must("logs", name)).includes("listening"));
}

/** Returns how many of the requests got each answer. */
export const countAnswers = async (from: Host, url: string, count: number): Promise<Record<string, number>> =>
  JSON.parse(await from.must(ends("count", url, count), { timeoutMs: 100_000 }));

/** Returns the service's IPv4 address on its first network. */
export const vipOf = async (daemon: Daemon, service: string): Promise<string> =>
  (await daemon.api.call("service", "Inspect", { service })).service!.networks[0]!.ipv4.replace(/\/.*/, "");

/** Returns the sandbox's first IPv4 address. */
export const addressOfSandbox = async (daemon: Daemon, sandbox: string): Promise<string> =>
  (await daemon.api.call("sandbox", "Inspect", { sandbox })).sandbox!.endpoints[0]!.endpoint!.ipv4.replace(/\/.*/, "");

/** Makes a key and a grant for it in root's account, and returns the options of a laptop that uses them. */
export async function grant(laptop: SshLaptop, server: SshServer, user: string, ...flags: readonly string[]): Promise<LaptopOptions> {
  server.authorize(await server.daemon.must("grant", user, ...flags, "--key", await laptop.newKey(user)));
  return { key: user, env: { WEFT_HOST: server.name } };
}
