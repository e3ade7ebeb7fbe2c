// Tries each of a program's HTTP clients on a server of its network, and on one of the machine. Prints the results as JSON.
//
//   RUNTIME escape.mjs LIBRARY CERTIFICATE KEY
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { createRequire } from "node:module";

const [library = "", certificate = "", key = ""] = process.argv.slice(2);
/** @type {typeof import("../../../src/portable/library.ts")} */
const { startHost } = createRequire(import.meta.url)(library);
const identity = { cert: readFileSync(certificate), key: readFileSync(key) };

/** Returns the server's port. @param {http.Server} server */
async function onMachine(server) {
  server.on("request", (_, response) => response.end("escaped"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return /** @type {import("node:net").AddressInfo} */ (server.address()).port;
}

const plain = `http://127.0.0.1:${await onMachine(http.createServer())}/`;
const secure = `https://127.0.0.1:${await onMachine(https.createServer(identity))}/`;
// With a certificate that fails the check, a request that has escaped would look refused.
process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";

const host = await startHost({ settings: { resolvConf: "/dev/null" } });
await host.network.create({ name: "lab", internal: true });
const web = await host.createProgram({ name: "web", network: "lab" });
web.listen(80, (socket) => socket.once("data", () => socket.end("HTTP/1.1 200 OK\r\ncontent-length: 5\r\nconnection: close\r\n\r\nhello")));
const app = await host.createProgram({ network: "lab", egress: ["web:80"] });

/** @param {string} url */
const byFetch = async (url) => await (await app.fetch(url)).text();

/** @param {string} url */
async function byAgent(url) {
  const request = url.startsWith("https:") ? https.get(url, { agent: app.httpsAgent }) : http.get(url, { agent: app.httpAgent });
  const [response] = await once(request, "response");
  return String(await response.toArray());
}

/** @param {(url: string) => Promise<string>} get */
async function outcomes(get) {
  const all = [];
  for (const url of ["http://web/", plain, secure]) all.push(await get(url).catch((error) => (error.cause ?? error).code));
  return all;
}

console.log(JSON.stringify({ fetch: await outcomes(byFetch), agents: await outcomes(byAgent) }));
await host.close();
process.exit();
