// Connections between programs that say how they end.
import { type Daemon, eventually } from "../daemon.ts";
import type { Background, Host } from "../hosts.ts";
import { TALKER, WATCHING_SERVER } from "./echo-programs.ts";

const PORT = "5432";

/** A connection to a sandbox started by `serve`. */
export interface Talk {
  readonly talk: Background;
  /** The port of the client. */
  readonly port: string;
  /** Sends a line, and resolves when it is echoed. */
  says(line: string): Promise<void>;
}

/** Starts a sandbox with a server on port 5432. */
export async function serve(daemon: Daemon, name: string, ...options: string[]): Promise<void> {
  await daemon.must("run", "-d", "--name", name, ...options, "--", "python3", "-c", WATCHING_SERVER, PORT);
  await eventually(`${name} serves`, async () => (await daemon.must("logs", name)).includes("serving"));
}

export async function connect(from: Host, address: string, port = PORT): Promise<Talk> {
  const talk = from.background(["python3", "-c", TALKER, address, port]);
  await talk.until(/open \d+/);
  const says = async (line: string): Promise<void> => {
    talk.child.stdin!.write(`${line}\n`);
    await talk.until(new RegExp(`^${line}$`, "m"));
  };
  await says("hello");
  return { talk, port: /open (\d+)/.exec(talk.stdout)![1]!, says };
}

/** Resolves when the server has received a reset from the client. */
export const hears = (daemon: Daemon, server: string, { port }: Talk): Promise<unknown> =>
  eventually(`${server} hears of the end`, async () => (await daemon.must("logs", server)).split("\n").includes(`reset ${port}`));

/** Resolves when both sides have received a reset. */
export async function isReset(daemon: Daemon, server: string, client: Talk): Promise<void> {
  await client.talk.until(/^reset$/m);
  await hears(daemon, server, client);
  await client.talk.end();
}
