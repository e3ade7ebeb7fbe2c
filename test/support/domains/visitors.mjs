// Visitors of the front door: `visitors.mjs NAME ADDRESS,... KIND,...` sends requests over HTTPS until it gets SIGTERM, and then prints JSON
// with how many were answered, and when and why the others failed. Each kind has its own connections to each address.
//
//   GET, POST   requests one after another, on a kept connection
//   NEW         GETs with a new connection each
//   SOCKET      a websocket that sends ten times a second
import { once } from "node:events";
import { Agent, request } from "node:https";
import { setTimeout as pause } from "node:timers/promises";

const [name = "", addresses = "", kinds = ""] = process.argv.slice(2);
const TIMEOUT_MS = 15_000;
/** @type {{ kind: string, startedAt: number, endedAt: number, reason: string }[]} */
const failures = [];
let answered = 0;
let slowestMs = 0;
let isOver = false;
process.on("SIGTERM", () => {
  isOver = true;
});

/** @param {string} host @param {import("node:https").RequestOptions} more */
const ask = (host, more) =>
  request({ host, servername: name, rejectUnauthorized: false, ...more, headers: { Host: name, ...more.headers } });

/** @param {string} host @param {string} kind @param {Agent} agent */
async function fetchOnce(host, kind, agent) {
  const asking = ask(host, { agent, method: kind === "POST" ? "POST" : "GET", signal: AbortSignal.timeout(TIMEOUT_MS) });
  const [answer] = await once(asking.end(kind === "POST" ? "order" : undefined), "response");
  let body = "";
  for await (const part of answer) body += part;
  if (answer.statusCode !== 200) throw new Error(`${answer.statusCode} ${body}`);
}

/** @param {string} host */
async function talk(host) {
  const headers = {
    Connection: "Upgrade",
    Upgrade: "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
  };
  const asking = ask(host, { agent: false, headers }).end();
  asking.on("response", (answer) => asking.emit("error", new Error(String(answer.resume().statusCode))));
  const [, socket] = await once(asking, "upgrade");
  socket.on("error", () => {}).on("close", () => socket.emit("error", new Error("closed")));
  for (; !isOver; await pause(100)) {
    if (socket.destroyed) throw new Error("closed");
    socket.write("ping");
    await once(socket, "data", { signal: AbortSignal.timeout(TIMEOUT_MS) });
  }
  socket.destroy();
}

/** @param {string} host @param {string} kind */
async function visit(host, kind) {
  const agent = new Agent({ keepAlive: kind !== "NEW", maxSockets: 1 });
  while (!isOver) {
    const startedAt = Date.now();
    try {
      await (kind === "SOCKET" ? talk(host) : fetchOnce(host, kind, agent));
      if (answered++ === 0) console.log("answered");
      if (kind !== "SOCKET") slowestMs = Math.max(slowestMs, Date.now() - startedAt);
    } catch (error) {
      failures.push({ kind, startedAt, endedAt: Date.now(), reason: `${host}: ${/** @type {Error} */ (error).message}` });
      await pause(20);
    }
  }
  agent.destroy();
}

await Promise.all(addresses.split(",").flatMap((host) => kinds.split(",").map((kind) => visit(host, kind))));
console.log(JSON.stringify({ answered, slowestMs, failures }));
