// A member that writes down each request it gets: `counted-site.mjs LOG [START_MS]` appends a line with the URL to the file LOG. After
// START_MS, it serves HTTP/1.1 at port 5000, and HTTP/2 without TLS at 5001. It answers with its host name and the length of the body.
//
//   /drop    closes the connection instead
//   /once    does so the first time
//   /port    answers with the client's port
//   /slow    answers after two seconds
//
// With SOCKET_IO set to a folder that has socket.io, it also serves that, and answers the event "who".
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { createRequire } from "node:module";
import { hostname } from "node:os";
import { setTimeout as pause } from "node:timers/promises";

const [log = "", startMs = "0"] = process.argv.slice(2);
const name = process.env.MEMBER ?? hostname();
let drops = 0;

/** @param {any} request @param {any} response */
async function serve(request, response) {
  appendFileSync(log, `${request.url}\n`);
  let bytes = 0;
  for await (const part of request) bytes += part.length;
  if (request.url.startsWith("/drop")) return void request.socket.destroy();
  if (request.url === "/once" && drops++ === 0) return void request.socket.destroy();
  if (request.url.startsWith("/port")) return void response.end(`${request.socket.remotePort}\n`);
  if (request.url.startsWith("/slow")) await pause(2000);
  response.end(`${name} ${bytes}\n`);
}

/** @param {any} request @param {any} response */
const handle = (request, response) => void serve(request, response).catch(() => response.destroy());
const server = createServer(handle);
if (process.env.SOCKET_IO) {
  const { Server } = createRequire(`${process.env.SOCKET_IO}/`)("socket.io");
  new Server(server).on("connection", (/** @type {any} */ socket) => socket.on("who", (/** @type {Function} */ reply) => reply(name)));
}
// As the first process of a container, it would ignore the signal. As servers do, it answers the requests that it has begun.
if (process.pid === 1) process.on("SIGTERM", () => server.close(() => process.exit()));
await pause(Number(startMs));
server.listen(5000, "::");
createHttp2Server(handle).listen(5001, "::");
