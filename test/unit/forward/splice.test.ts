// TCP connections through both ends of `weft forward`.
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { Readable } from "node:stream";
import { buffer, text } from "node:stream/consumers";
import { setTimeout as wait } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { SshError } from "../../../src/remote/errors.ts";
import { ForwardRig, tcpServer } from "../../support/remote/forward-rig.ts";

const open = (port: number): Socket => connect({ host: "127.0.0.1", port, allowHalfOpen: true }).on("error", () => {});
const echo = (socket: Socket): void => void socket.pipe(socket);
const ask = (port: number, words: string): Promise<string> => text(open(port).end(words));
/** "end", or the code of the error. */
const endOf = (socket: Socket): Promise<string> =>
  once(socket.resume(), "end").then(
    () => "end",
    ({ code }) => code,
  );

function flood(socket: Socket, all: Socket[]): void {
  all.push(socket);
  const block = Buffer.alloc(2 ** 16);
  new Readable({
    read(): void {
      this.push(block);
    },
  }).pipe(socket);
}

describe.each(["hostAnswers", "targetAnswers"] as const)("until %s", (what) => {
  /** Long enough to count as waiting. */
  const WAITS_MS = 500;

  it("a client that gives up delivers nothing, and one that half-closes gets its answer", async () => {
    const rig = await ForwardRig.start();
    const requests: string[] = [];
    const port = await rig.forward(await tcpServer((socket) => echo(socket.on("data", (chunk) => requests.push(String(chunk))))));
    const { promise, resolve } = Promise.withResolvers<void>();
    rig[what] = promise;
    if (what === "hostAnswers") rig.cut();
    const impatient = open(port);
    impatient.write("abandoned");
    const patient = ask(port, "patient");
    await wait(WAITS_MS);
    impatient.destroy();
    await wait(WAITS_MS);
    resolve();
    expect([await patient, await ask(port, "later")]).toEqual(["patient", "later"]);
    expect(requests).toEqual(["patient", "later"]);
  });
});

describe("a connection", () => {
  it("carries more than all windows in both directions at once, unchanged", async () => {
    const rig = await ForwardRig.start();
    const port = await rig.forward(await tcpServer(echo));
    const sent = randomBytes(12 * 2 ** 20);
    const sum = (bytes: Buffer): string => createHash("sha1").update(bytes).digest("hex");
    const received = await Promise.all(Array.from({ length: 4 }, () => buffer(open(port).end(sent))));
    expect(received.map(sum)).toEqual(Array(4).fill(sum(sent)));
  });

  it("stays open in one direction after the other has ended", async () => {
    const rig = await ForwardRig.start();
    const answersLast = await tcpServer((socket) => void socket.resume().on("end", () => socket.end("after your end")));
    expect(await ask(await rig.forward(answersLast), "question")).toBe("after your end");

    let heard!: Promise<string>;
    const endsFirst = await tcpServer((socket) => {
      heard = text(socket.end("bye"));
    });
    const client = open(await rig.forward(endsFirst));
    await once(client.resume(), "end");
    client.end("after your end");
    expect(await heard).toBe("after your end");
  });

  it.each(["client", "server"])("is reset if the %s resets it", async (who) => {
    const rig = await ForwardRig.start();
    let server!: Socket;
    const client = open(
      await rig.forward(
        await tcpServer((socket) => {
          server = socket;
          socket.write("hello");
        }),
      ),
    );
    await once(client, "data");
    const [resetting, other] = who === "client" ? [client, server] : [server, client];
    resetting.resetAndDestroy();
    expect(await endOf(other)).toBe("ECONNRESET");
  });

  it("is reset at both ends when ssh is lost, and new ones wait for the next login", async () => {
    const rig = await ForwardRig.start();
    const servers: Promise<string>[] = [];
    const port = await rig.forward(await tcpServer((socket) => servers.push(endOf(socket.pipe(socket)))));
    const client = open(port);
    client.write("half");
    await once(client, "data");
    rig.failures.push(new SshError("unreachable", "no route"));
    rig.cut();
    expect([await endOf(client), await servers[0]]).toEqual(["ECONNRESET", "ECONNRESET"]);
    await expect.poll(() => rig.logins, { timeout: 20_000 }).toBeGreaterThan(1);
    expect(await ask(port, "again")).toBe("again");
    expect(rig.said).toEqual(["lost db-1: connecting again", "still trying: no route", "connected to db-1 again"]);
  });

  it("isn't delayed by one whose client has stopped reading, which holds back its server", async () => {
    const rig = await ForwardRig.start();
    const servers: Socket[] = [];
    const stopped = open(await rig.forward(await tcpServer((socket) => flood(socket, servers))));
    await once(stopped, "readable");
    const port = await rig.forward(await tcpServer(echo));
    for (let before = -1; before !== servers[0]!.bytesWritten;) {
      before = servers[0]!.bytesWritten;
      for (let round = 0; round < 20; round++) expect(await ask(port, "quick")).toBe("quick");
    }
    expect(servers[0]!.bytesWritten).toBeLessThan(64 * 2 ** 20);
  });

  it("that is reset during a write is closed at the server, even the 1,200th", async () => {
    const rig = await ForwardRig.start();
    const closed: Promise<unknown>[] = [];
    const talk = (socket: Socket): void => {
      const timer = setInterval(() => socket.write("."), 1);
      closed.push(new Promise((done) => socket.resume().once("close", () => done(clearInterval(timer)))));
    };
    const port = await rig.forward(await tcpServer(talk));
    const client = async (): Promise<void> => {
      for (let round = 0; round < 60; round++) {
        const socket = open(port);
        await once(socket, "data");
        socket.resetAndDestroy();
      }
    };
    await Promise.all(Array.from({ length: 20 }, client));
    expect(await Promise.all(closed)).toHaveLength(1200);
    expect(rig.logins).toBe(1);
  });

  it.each([
    ["db", "db:1 refused the connection: check that its program runs, and listens on all addresses (0.0.0.0), not only on localhost"],
    ["nosuch", "network shop has no running sandbox or service called nosuch"],
    ["db.example.com", "db.example.com isn't a sandbox or service on network shop, and `weft forward` reaches nothing else"],
    ["127.0.0.1", "127.0.0.1:1 is an address, and a grant only reaches names: use the name of a sandbox or service"],
  ])("to %s that fails is reset, and reported once", async (name, line) => {
    const rig = await ForwardRig.start();
    const port = await rig.forward(1, name);
    expect([await endOf(open(port)), await endOf(open(port))]).toEqual(["ECONNRESET", "ECONNRESET"]);
    expect(rig.said).toEqual([line]);
  });
});

it("a refused login fails the client that waits, and the next client gets another login", async () => {
  const rig = await ForwardRig.start();
  const port = await rig.forward(await tcpServer(echo));
  rig.failures.push(new SshError("login", "the agent is locked"));
  rig.cut();
  expect(await endOf(open(port))).toBe("ECONNRESET");
  expect(await ask(port, "again")).toBe("again");
  expect(rig.said).toContain("still trying: the agent is locked");
  expect(rig.logins).toBe(3);
});
