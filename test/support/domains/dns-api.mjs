// The part of Cloudflare's API that lego calls, for the zone example.org, in front of a real name server.
//
//   node dns-api.mjs TOKEN NAME-SERVER TSIG-KEY     prints its port, and then each request
import { execFileSync } from "node:child_process";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

const [token, nameServer, key = ""] = process.argv.slice(2);
const ZONE = { id: "zone-1", name: "example.org" };
/** @type {string[]} */
const records = [];

const update = (/** @type {string} */ line) =>
  execFileSync("nsupdate", ["-y", key], { input: `server ${nameServer}\nzone ${ZONE.name}\nupdate ${line}\nsend\n` });

/** @param {string} request method and path @param {URLSearchParams} query @param {string} body */
function resultOf(request, query, body) {
  if (request === "GET /zones") return query.get("name") === ZONE.name ? [ZONE] : [];
  if (request === `POST /zones/${ZONE.id}/dns_records`) {
    const { name, ttl, type, content } = JSON.parse(body);
    update(`add ${name} ${ttl} ${type} ${content}`);
    return { id: String(records.push(`${name} ${type} ${content}`) - 1) };
  }
  const [, id] = new RegExp(`^DELETE /zones/${ZONE.id}/dns_records/(\\d+)$`).exec(request) ?? [];
  if (id === undefined) return undefined;
  update(`delete ${records[Number(id)]}`);
  return { id };
}

const server = createServer(async (request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? "", "http://localhost");
  const { authorization } = request.headers;
  console.log(request.method, pathname);
  const isKnown = authorization === `Bearer ${token}`;
  const result = isKnown ? resultOf(`${request.method} ${pathname}`, searchParams, await text(request)) : undefined;
  // Unlike Cloudflare, it repeats the token.
  const errors = result === undefined ? [{ code: 9109, message: isKnown ? "No route" : `Invalid access token: ${authorization}` }] : [];
  response.writeHead(errors.length === 0 ? 200 : 403, { "Content-Type": "application/json" });
  response.end(JSON.stringify({ success: errors.length === 0, errors, result }));
}).listen(0, "127.0.0.1", () => console.log(`port ${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`));
