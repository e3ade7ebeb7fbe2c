// Both ends of `weft forward` in this process. Two small pipes replace ssh, and every name of the network leads to 127.0.0.1.
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { PassThrough } from "node:stream";
import { onTestFinished } from "vitest";
import { DialError } from "../../../src/forward/forwarder/dial.ts";
import { runForwarder } from "../../../src/forward/forwarder/forwarder.ts";
import type { Ask } from "../../../src/forward/forwarder/supervisor.ts";
import { Dialer } from "../../../src/forward/laptop/dialer.ts";
import { Link } from "../../../src/forward/laptop/link.ts";
import { forwardPort } from "../../../src/forward/laptop/ports.ts";
import { findName } from "../../../src/forward/laptop/sites.ts";
import { serveWeb } from "../../../src/forward/laptop/web.ts";
import type { Hello, Name } from "../../../src/forward/protocol.ts";
import type { RemoteWeft } from "../../../src/remote/ssh.ts";

export const nameOf = (name: string, ports: readonly number[], more: Partial<Name> = {}): Name => ({
  ...{ name, aliases: [], isService: false, memberOf: "", ports, httpPort: ports.length === 1 ? ports[0]! : 80 },
  ...more,
});

/** Listens on 127.0.0.1 until the test ends, and returns the port. */
export async function listening(server: Server): Promise<number> {
  const sockets: Socket[] = [];
  server.on("connection", (socket: Socket) => sockets.push(socket.on("error", () => {})));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as AddressInfo).port;
}

export const tcpServer = (handle: (socket: Socket) => void): Promise<number> => listening(createServer({ allowHalfOpen: true }, handle));

export class ForwardRig {
  readonly names: Name[] = [nameOf("db", [])];
  /** The lines for the user. */
  readonly said: string[] = [];
  /** What the next logins throw. */
  readonly failures: Error[] = [];
  logins = 0;
  /** Logins wait for this. */
  hostAnswers: Promise<void> = Promise.resolve();
  /** Lookups wait for this, and so their connections aren't open yet. */
  targetAnswers: Promise<void> = Promise.resolve();
  /** Settles when the link gives up. */
  kept!: Promise<void>;
  readonly #stopped = new AbortController();
  readonly #link: Link;
  readonly #dialer: Dialer;
  readonly #grant: Pick<Hello, "targets" | "subnets">;
  #pipes: PassThrough[] = [];

  private constructor(grant: Pick<Hello, "targets" | "subnets">) {
    this.#grant = grant;
    const say = (text: string): void => void this.said.push(text);
    this.#link = new Link({
      host: "db-1",
      sshLogin: "db-1",
      login: () => this.hostAnswers.then(() => this.#login()),
      say,
      signal: this.#stopped.signal,
    });
    this.#dialer = new Dialer(this.#link, say);
  }

  static async start(grant: Pick<Hello, "targets" | "subnets"> = {}): Promise<ForwardRig> {
    const rig = new ForwardRig(grant);
    await rig.#link.open();
    rig.kept = rig.#link.keep();
    const over = rig.kept.catch(() => {});
    onTestFinished(() => {
      rig.#stopped.abort();
      return over;
    });
    return rig;
  }

  #login(): Promise<RemoteWeft> {
    this.logins++;
    if (this.failures.length > 0) return Promise.reject(this.failures.shift());
    const [stdin, stdout] = [new PassThrough(), new PassThrough()];
    this.#pipes = [stdin, stdout];
    const hello: Hello = {
      ...{ user: "anna", sandbox: "anna-3f2a", network: "shop", zone: "docker-3f2a", names: this.names },
      ...{ service: null, servedByOther: null, takesAddresses: false, canWait: true, ...this.#grant },
    };
    const lookup = async (name: string): Promise<string[]> => {
      await this.targetAnswers;
      if (!findName(this.names, "docker-3f2a", name)) throw new DialError("no-name");
      return ["127.0.0.1"];
    };
    const ask = (() => Promise.resolve(this.names)) as Ask;
    const ended = runForwarder(stdin, stdout, { hello, ask, lookup, signal: new AbortController().signal }).then(() => 0);
    return Promise.resolve({ child: { stdin, stdout, kill() {} }, ended, release() {} } as unknown as RemoteWeft);
  }

  /** Ends ssh. */
  cut(): void {
    for (const pipe of this.#pipes) pipe.destroy();
  }

  /** Returns the local port that leads to the target. */
  async forward(port: number, name = "db"): Promise<number> {
    const opened = await forwardPort(this.#dialer, { name, port, local: 0 });
    onTestFinished(opened.close);
    return opened.port;
  }

  /** Returns the port for browsers. */
  async web(): Promise<number> {
    const opened = await serveWeb(this.#link, this.#dialer, 0);
    onTestFinished(opened.close);
    return opened.port;
  }
}
