// Visitors whose requests can be counted at the members (counted-site.mjs): `counted-visitors.mjs NAME ADDRESS MARK STOP` starts a GET or
// a POST every 40 ms, whether or not the earlier ones were answered, until the file STOP exists. Each has the URL /MARK/NUMBER. Then it
// prints JSON with how many were sent, and why any failed.
import { once } from "node:events";
import { existsSync } from "node:fs";
import { Agent, request } from "node:https";
import { setTimeout as pause } from "node:timers/promises";

const [name = "", host = "", mark = "", stop = ""] = process.argv.slice(2);
// Like a browser, and unlike a proxy, it negotiates ALPN.
const agent = new Agent({ keepAlive: true, ALPNProtocols: ["http/1.1"] });
/** @type {string[]} */
const failures = [];
let slowestMs = 0;

/** @param {number} number */
async function visit(number) {
  const [startMs, body] = [Date.now(), number % 2 === 0 ? "" : "order"];
  const [method, path] = [body === "" ? "GET" : "POST", `/${mark}/${number}`];
  try {
    const asking = request({ host, servername: name, headers: { Host: name }, rejectUnauthorized: false, agent, method, path });
    const [answer] = await once(asking.end(body), "response");
    let text = "";
    for await (const part of answer) text += part;
    if (answer.statusCode !== 200 || !text.endsWith(` ${body.length}\n`)) throw new Error(`${answer.statusCode} ${text}`);
  } catch (error) {
    failures.push(`${method} ${path} after ${Date.now() - startMs} ms: ${/** @type {Error} */ (error).message}`);
  }
  slowestMs = Math.max(slowestMs, Date.now() - startMs);
}

const visits = [];
for (; !existsSync(stop); await pause(40)) visits.push(visit(visits.length));
await Promise.all(visits);
agent.destroy();
console.log(JSON.stringify({ sent: visits.length, slowestMs, failures }));
