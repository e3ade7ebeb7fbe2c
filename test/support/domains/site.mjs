// A member behind the front door: `site.mjs NAME PORT` serves HTTP/1.1 with websockets at PORT, and HTTP/2 without TLS at PORT + 1.
//
//   /bytes/N   N bytes, in pieces with pauses if the query has `ms`
//   /verify    as a service for --auth: 200 with the cookie in=1, otherwise a redirect
//   /refuse    the same: 401, with the JSON below. So does /oauth2/auth
//   /renew     the same: 200 with two cookies, and with tokens if the request has the cookie in=1
//   /cors      the JSON below, with a cookie, CORS headers and a header that strangers mustn't see
//   /page      HTML with a websocket, for browsers
//   /peer      the address from which the request came
//   others     JSON with what the member has seen of the request
import { createHash } from "node:crypto";
import { createServer } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { setTimeout as pause } from "node:timers/promises";

const [member = "", port = "80", address = "::"] = process.argv.slice(2);
const PIECE_BYTES = 65_536;
/** RFC 6455, 1.3 */
const WEBSOCKET = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const PAGE = `<title>Shop</title><h1>waiting</h1><script>
const socket = new WebSocket("wss://" + location.host + "/");
socket.onmessage = ({ data }) => (document.querySelector("h1").textContent = data);
</script>`;

/** @param {import("node:http").IncomingMessage} request @param {import("node:http").ServerResponse} response */
async function serve(request, response) {
  const { pathname, searchParams } = new URL(request.url ?? "/", "http://site");
  let bytes = 0;
  for await (const part of request) bytes += part.length;
  if (pathname === "/peer") return void response.end(request.socket.remoteAddress?.replace("::ffff:", ""));
  if (pathname === "/untyped") return void response.end(PAGE.repeat(50));
  if (pathname === "/page") return void response.setHeader("Content-Type", "text/html").end(PAGE);
  if (pathname === "/verify") {
    const back = `https://login.example.com/?back=${request.headers["x-forwarded-uri"]}`;
    if (request.headers.cookie === "in=1") response.writeHead(200, { "Remote-User": "bert" });
    else response.writeHead(302, { Location: back });
    return void response.end();
  }
  if (pathname === "/renew") {
    const tokens = request.headers.cookie === "in=1" ? { Authorization: "Bearer id", "X-Auth-Request-Access-Token": "access" } : {};
    return void response.writeHead(200, { "Set-Cookie": ["a=1; Expires=Wed, 21 Oct 2099 07:28:00 GMT", "b=2"], ...tokens }).end();
  }
  if (!pathname.startsWith("/bytes/")) {
    const { method, url, headers, httpVersion } = request;
    if (pathname.endsWith("/cors")) {
      response
        .setHeader("Set-Cookie", "app=3")
        .setHeader("X-Secret", "1")
        .setHeader("Access-Control-Allow-Origin", headers.origin ?? "*");
      // The answer to a preflight has no body, so this header tells what the member has seen.
      response.setHeader("Access-Control-Allow-Headers", [url, bytes, ...Object.keys(headers)].join(" "));
    }
    if (pathname.endsWith("/refuse") || pathname === "/oauth2/auth") response.statusCode = 401;
    response.setHeader("Content-Type", "application/json");
    return void response.end(JSON.stringify({ member, method, url, headers, httpVersion, bytes }));
  }
  for (let left = Number(pathname.slice("/bytes/".length)); left > 0; left -= PIECE_BYTES) {
    response.write(Buffer.alloc(Math.min(left, PIECE_BYTES)));
    await pause(Number(searchParams.get("ms")));
  }
  response.end();
}

/** @param {any} request @param {any} response */
const handle = (request, response) => void serve(request, response).catch(() => response.destroy());

const server = createServer({ keepAliveTimeout: 60_000 }, handle).listen(Number(port), address);
// It greets with its name, and then returns all bytes as they are.
server.on("upgrade", ({ headers }, socket) => {
  const accept = createHash("sha1").update(`${headers["sec-websocket-key"]}${WEBSOCKET}`).digest("base64");
  socket.write(`HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`);
  socket.write(Buffer.concat([Buffer.from([0x81, member.length]), Buffer.from(member)]));
  socket.on("error", () => {}).pipe(socket);
});
createHttp2Server(handle).listen(Number(port) + 1, address);
// As servers do, it answers the requests that it has begun.
process.on("SIGTERM", () => server.close(() => process.exit()));
