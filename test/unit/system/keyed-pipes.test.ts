// The channels of Windows. Here their pipes are Unix sockets that the test may open, replace and relay, as another user might on Windows.
// @needs openssl
import { once } from "node:events";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { connect as connectTls, createServer as createTlsServer } from "node:tls";
import { Client, credentials, Server as GrpcServer, ServerCredentials, status } from "@grpc/grpc-js";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { credentialsFor } from "../../../src/api/channel-credentials.ts";
import type { ChannelListener, Channels } from "../../../src/system/channels/channel.ts";
import { IMPOSTOR, keyedPipes } from "../../../src/system/channels/keyed-pipes.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { temporaryFolder } from "../../support/folders.ts";

const SECRET = "the cluster's token";

let folder: string;
let path: string;
let channels: Channels;
let listener: ChannelListener;
let accepted: number;

beforeEach(async () => {
  folder = temporaryFolder();
  path = join(folder, "weft.sock");
  const requirePrivate = (file: string): void => {
    if (file.includes("public")) throw new Error("not private");
  };
  channels = keyedPipes({ pipeFolder: `${folder}/`, requirePrivate });
  accepted = 0;
  listener = await channels.listen(path, (socket) => {
    accepted++;
    socket.on("error", () => {}).end(SECRET);
    socket.resume();
  });
  return () => listener.close();
});

async function dial(at: string = path): Promise<Socket> {
  const address = channels.locate(at);
  const socket = connect(address.path);
  await once(socket, "connect");
  return await address.authenticate!(socket);
}

/** Returns what arrives until the socket closes, however it does. */
async function received(socket: Socket): Promise<string> {
  let text = "";
  socket.on("data", (bytes: Buffer) => {
    text += bytes.toString("latin1");
  });
  await new Promise((done) => socket.on("error", () => {}).once("close", done));
  return text;
}

/** Serves the pipe's name in place of the listener. Returns where the listener is now. */
async function takeName(server: Server): Promise<string> {
  const pipe = channels.locate(path).path;
  const moved = join(folder, "moved");
  renameSync(pipe, moved);
  await once(server.listen(pipe), "listening");
  onTestFinished(() => void server.close());
  return moved;
}

it("connects a client that can read the file", async () => {
  expect(await received(await dial())).toBe(SECRET);
});

it("gives a client without the key nothing", async () => {
  const pipe = channels.locate(path).path;
  const wrongKey = () => ({ identity: "weft", psk: Buffer.alloc(32) });
  const strangers = [
    connect(pipe).end("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
    connectTls({ path: pipe, rejectUnauthorized: false }),
    connectTls({ path: pipe, rejectUnauthorized: false, ciphers: "TLS_AES_128_GCM_SHA256", pskCallback: wrongKey }),
  ];
  for (const text of await Promise.all(strangers.map(received))) expect(text).not.toContain(SECRET);
  expect(accepted).toBe(0);
});

it("refuses a listener with another key", async () => {
  await takeName(createTlsServer({ ciphers: "TLS_AES_128_GCM_SHA256", pskCallback: () => Buffer.alloc(32) }));
  await expect(dial()).rejects.toThrow(IMPOSTOR);
});

it("refuses a listener with a certificate, also if the user has turned off their checks", async () => {
  const { cert, key } = new TestAuthority(folder, "ca").sign("localhost", "DNS:localhost");
  await takeName(createTlsServer({ cert: readFileSync(cert), key: readFileSync(key), ALPNProtocols: ["h2"] }));
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";
  onTestFinished(() => void delete process.env.NODE_TLS_REJECT_UNAUTHORIZED);
  await expect(dial()).rejects.toThrow(IMPOSTOR);
});

it("shows nothing to a program that relays the connection", async () => {
  let relayed: Promise<string> | undefined;
  const listenersPipe = await takeName(
    createServer((client) => {
      const onward = connect(listenersPipe);
      client
        .on("error", () => {})
        .pipe(onward)
        .pipe(client);
      relayed = received(onward);
    }),
  );
  expect(await received(await dial())).toBe(SECRET);
  expect(await relayed).not.toContain(SECRET);
});

it("doesn't trust a file that another user may have written, nor serve at one", () => {
  const planted = join(folder, "public.sock");
  writeFileSync(planted, readFileSync(path));
  expect(() => channels.locate(planted)).toThrow("not private");
  expect(() => channels.checkPath(planted, "--socket")).toThrow("not private");
});

it("closes although a stranger stays silent, and removes its file", async () => {
  const silent = received(connect(channels.locate(path).path));
  await received(await dial());
  await listener.close();
  expect(await silent).toBe("");
  expect(existsSync(path)).toBe(false);
});

it("is abandoned once its pipe is gone, or its process, whoever has the pipe's name by then", async () => {
  const text = readFileSync(path, "latin1");
  expect(await channels.isAbandoned(path)).toBe(false);
  // No system has a process with this number.
  writeFileSync(path, text.replace(/\d+\n/, "99999999\n"));
  expect(await channels.isAbandoned(path)).toBe(true);
  await listener.close();
  writeFileSync(path, text);
  expect(await channels.isAbandoned(path)).toBe(true);
});

it("takes no other file for a channel", () => {
  writeFileSync(join(folder, "notes"), "weft-channel ../elsewhere\n");
  for (const name of ["notes", "missing", "notes/below", "."]) expect(channels.exists(join(folder, name))).toBe(false);
});

it("carries gRPC, but only for a client with the key", async () => {
  const server = new GrpcServer();
  const coding = { requestSerialize: Buffer.from, requestDeserialize: String, responseSerialize: Buffer.from, responseDeserialize: String };
  const echo = { path: "/Echo/Echo", requestStream: false, responseStream: false, ...coding };
  server.addService(
    { echo },
    { echo: (call: { request: string }, answer: (error: null, text: string) => void) => answer(null, call.request) },
  );
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const api = await channels.listen(join(folder, "api"), (socket) => injector.injectConnection(socket));
  onTestFinished(() => {
    server.forceShutdown();
    return api.close();
  });
  const address = channels.locate(join(folder, "api"));
  const ask = (client: Client): Promise<unknown> =>
    new Promise((done) =>
      client.makeUnaryRequest(echo.path, Buffer.from, String, "hello", (error, text) => done(error?.code ?? text)),
    ).finally(() => client.close());
  expect(await ask(new Client(`unix:${address.path}`, credentialsFor(address)))).toBe("hello");
  expect(await ask(new Client(`unix:${address.path}`, credentials.createInsecure()))).toBe(status.UNAVAILABLE);
});
