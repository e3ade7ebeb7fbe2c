// Writes five numbered rows a second through Miniflux's API, each on a new connection, even if earlier ones still wait. Prints "NUMBER
// STARTED_MS ENDED_MS OUTCOME" for each. The outcome is an HTTP status or an error.
//
//   node numbered-rows.mjs DOMAIN ADDRESS ROOT_CERTIFICATE TOKEN
import { readFileSync } from "node:fs";
import { request } from "node:https";

const [servername = "", host, rootPath = "", token = ""] = process.argv.slice(2);
const ca = readFileSync(rootPath);
const headers = { Host: servername, "X-Auth-Token": token };
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;

/** @param {number} number */
function write(number) {
  const startedMs = nowMs();
  const signal = AbortSignal.timeout(5000);
  const options = { host, servername, ca, headers, signal, method: "POST", path: "/v1/categories", agent: false };
  new Promise((done) => {
    const sent = request(options, (answer) => done(answer.resume().statusCode));
    sent.on("error", (error) => done(error.name)).end(JSON.stringify({ title: `row ${number}` }));
  }).then((outcome) => console.log(number, startedMs, nowMs(), outcome));
}

let count = 0;
setInterval(() => write(++count), 200);
