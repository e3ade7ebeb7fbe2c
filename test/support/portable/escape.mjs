// Tries each of a program's HTTP clients on a server of its network, and on one of the machine. Prints the results as JSON.
//
//   RUNTIME escape.mjs LIBRARY
import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import { createRequire } from "node:module";
import net from "node:net";
import { gzipSync } from "node:zlib";

const [library = ""] = process.argv.slice(2);
/** @type {typeof import("../../../src/portable/library.ts")} */
const { startHost } = createRequire(import.meta.url)(library);

/** Any connection has escaped, whatever becomes of it. */
let escapes = 0;
const machine = net.createServer((socket) => {
  escapes++;
  socket.destroy();
});
await once(machine.listen(0, "127.0.0.1"), "listening");
const { port } = /** @type {net.AddressInfo} */ (machine.address());

const host = await startHost();
await host.network.create({ name: "lab", internal: true });
const web = await host.createProgram({ name: "web", network: "lab" });
const ZIPPED = gzipSync("hello");
const ZIPPED_HEAD = `HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\ncontent-length: ${ZIPPED.length}\r\nconnection: close\r\n\r\n`;
const BODY_BYTES = 100_000;
// The body takes many segments. /stalled sends half of it, and /cut then ends the connection.
web.listen(80, (socket) => {
  socket.on("error", () => {});
  socket.once("data", (request) => {
    const path = String(request).split(" ")[1];
    if (path === "/zipped") return void socket.end(Buffer.concat([Buffer.from(ZIPPED_HEAD), ZIPPED]));
    socket.write(`HTTP/1.1 200 OK\r\ncontent-length: ${BODY_BYTES}\r\nconnection: close\r\n\r\n`);
    socket.write("hello".padEnd(path === "/" ? BODY_BYTES : BODY_BYTES / 2));
    if (path !== "/stalled") socket.end();
  });
});
const app = await host.createProgram({ network: "lab", egress: ["web:80"] });

/** @param {string} url */
const byFetch = async (url) => (await (await app.fetch(url)).text()).trim();

/** @param {string} url */
async function byAgent(url) {
  const request = url.startsWith("https:") ? https.get(url, { agent: app.httpsAgent }) : http.get(url, { agent: app.httpAgent });
  const [response] = await once(request, "response");
  return Buffer.concat(await response.toArray())
    .toString()
    .trim();
}

/** @param {(url: string) => Promise<string>} get */
async function outcomes(get) {
  const all = [];
  for (const url of ["http://web/", `http://127.0.0.1:${port}/`, `https://127.0.0.1:${port}/`])
    all.push(await get(url).catch((error) => (error.cause ?? error).code));
  return all;
}

/** Returns how reading an incomplete body ends. @param {string} path */
async function incomplete(path) {
  const controller = new AbortController();
  const response = await app.fetch(`http://web${path}`, { signal: controller.signal });
  const reading = response.text();
  if (path === "/stalled") controller.abort();
  return await reading;
}

const fetched = await outcomes(byFetch);
for (const path of ["/cut", "/stalled"]) fetched.push(await incomplete(path).catch((error) => error.name));
const zipped = await app.fetch("http://web/zipped").catch(() => null);
const decoded = zipped && [await zipped.text(), zipped.headers.get("content-encoding")];
console.log(JSON.stringify({ fetch: fetched, decoded, agents: await outcomes(byAgent), escapes }));
await host.close();
process.exit();
