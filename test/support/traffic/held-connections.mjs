// Servers and clients of connections that stay open and busy, for one network namespace. It echoes on TCP port 7, and has a site on port
// 8000. Each line on stdin opens a connection, which is never opened again:
//
//   LABEL tcp ADDRESS PORT           echoes
//   LABEL bulk ADDRESS PORT          the same, with packets of full size that repeat the label
//   LABEL websocket ADDRESS DOMAIN   echoes, after an upgrade through HTTPS
//   LABEL download ADDRESS DOMAIN    a response through HTTPS that never ends
//
// It prints `LABEL alive` whenever data arrives, and `LABEL broke: REASON` at the end.
import { createServer as createSite } from "node:http";
import { request } from "node:https";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";

const EVERY_MS = 200;
const BULK_BYTES = 20_000;
const UPGRADE = { connection: "Upgrade", upgrade: "websocket" };

/** @param {import("node:stream").Writable} stream @param {string | Buffer} data */
function keepWriting(stream, data = "x") {
  const timer = setInterval(() => stream.write(data), EVERY_MS);
  stream.on("close", () => clearInterval(timer));
}

/** @param {import("node:stream").Duplex} socket */
const echo = (socket) => socket.on("error", () => {}).pipe(socket);

/** @param {string} line */
function open(line) {
  const [label, kind, host = "", target = ""] = line.split(" ");
  const broke = (/** @type {unknown} */ reason) => console.log(`${label} broke: ${reason}`);
  /** @template {import("node:stream").Readable} T @param {T} stream */
  const watch = (stream) =>
    stream
      .on("data", () => console.log(`${label} alive`))
      .on("error", broke)
      .on("close", () => broke("closed"));
  if (kind === "tcp") return keepWriting(watch(connect(Number(target), host)));
  if (kind === "bulk") return keepWriting(watch(connect(Number(target), host)), Buffer.alloc(BULK_BYTES, label));
  const headers = { host: target, ...(kind === "websocket" && UPGRADE) };
  request({ host, servername: target, headers, rejectUnauthorized: false, agent: false })
    .on("upgrade", (_, socket) => keepWriting(watch(socket)))
    .on("response", (response) => (kind === "download" && response.statusCode === 200 ? watch(response) : broke(response.statusCode)))
    .on("error", broke)
    .end();
}

const site = createSite(({ url }, response) => (url === "/" ? keepWriting(response) : response.end("hello"))).on("upgrade", (_, socket) => {
  socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
  echo(socket);
});
createServer(echo).listen(7, () => site.listen(8000, () => console.log("ready")));
createInterface({ input: process.stdin })
  .on("line", open)
  .on("close", () => process.exit());
