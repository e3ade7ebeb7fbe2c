// A member that shows what reaches it: `mirror-site.mjs FOLDER` serves port 5000, and writes each request as JSON into the file that its
// header X-Case names. The header X-Answer has JSON that describes the answer.
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { gzipSync } from "node:zlib";

/**
 * @typedef {object} Answer
 * @property {number} [status]
 * @property {string[]} [headers] names and values in turn
 * @property {number} [bytes]
 * @property {"length" | "chunks" | "trailers" | "gzip" | "range"} [form]
 * @property {number} [pauseMs] after the first bytes
 * @property {boolean} [isEarly] whether it comes before the request's body is read
 */

const [folder = ""] = process.argv.slice(2);
const FIRST_BYTES = 10;

/** @param {import("node:http").IncomingMessage} request */
async function record(request) {
  const hash = createHash("sha256");
  for await (const part of request) hash.update(part);
  const { method, url, headersDistinct: headers, trailers } = request;
  const name = String(request.headers["x-case"] ?? "other");
  writeFileSync(join(folder, name), JSON.stringify({ method, url, headers, trailers, body: hash.digest("hex") }));
}

/** @param {import("node:http").IncomingMessage} request @param {import("node:http").ServerResponse} response */
async function serve(request, response) {
  /** @type {Answer} */
  const {
    status = 200,
    headers = [],
    bytes = 5,
    form = "length",
    pauseMs = 0,
    isEarly,
  } = JSON.parse(String(request.headers["x-answer"] ?? "{}"));
  if (!isEarly) await record(request);
  const whole = Buffer.alloc(bytes, "the quick brown fox\n");
  const body = { gzip: () => gzipSync(whole), range: () => whole.subarray(1, -1) }[/** @type {"gzip"} */ (form)]?.() ?? whole;
  const own = {
    length: ["Content-Length", String(body.length)],
    chunks: [],
    trailers: ["Trailer", "X-Sum"],
    gzip: ["Content-Length", String(body.length), "Content-Encoding", "gzip"],
    range: ["Content-Length", String(body.length), "Content-Range", `bytes 1-${bytes - 2}/${bytes}`],
  }[form];
  response.sendDate = false;
  response.writeHead(form === "range" ? 206 : status, [...headers, ...own]).write(body.subarray(0, FIRST_BYTES));
  if (isEarly) await record(request);
  await pause(pauseMs);
  if (form === "trailers") response.addTrailers({ "X-Sum": String(bytes) });
  response.end(body.subarray(FIRST_BYTES));
}

const options = { keepAliveTimeout: 60_000, requestTimeout: 0, maxHeaderSize: 2 ** 20 };
const server = createServer(options, (request, response) => void serve(request, response).catch(() => response.destroy()));
server.on("checkContinue", (request, response) => {
  if (request.url === "/refuse") return void response.writeHead(413, { Connection: "close" }).end();
  response.writeContinue();
  server.emit("request", request, response);
});
server.listen(5000, "::");
