// An app behind a login, on port 80. It greets the user by HTTP and by WebSocket, sets a cookie of its own, and allows calls from all
// origins. It appends each request to LOG before it answers.
//
//   node app.mjs LOG
import { createHash } from "node:crypto";
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";

const [log = ""] = process.argv.slice(2);
/** From RFC 6455, section 1.3. */
const WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const TEXT_FRAME = 0x81;

/** Logs the request, and returns the greeting. @param {import("node:http").IncomingMessage} request */
function greet({ method, url, headers }) {
  appendFileSync(log, `${JSON.stringify({ line: `${method} ${url}`, headers })}\n`);
  return `hello ${headers["x-auth-request-email"] ?? headers["remote-user"] ?? "stranger"}`;
}

const server = createServer((request, response) => {
  const greeting = greet(request);
  const { origin } = request.headers;
  if (origin !== undefined) {
    response.setHeader("Access-Control-Allow-Origin", origin);
    response.setHeader("Access-Control-Allow-Credentials", "true");
    response.setHeader("Vary", "Origin");
  }
  if (request.method === "OPTIONS") {
    response.writeHead(204, { "Access-Control-Allow-Methods": "PUT", "Access-Control-Allow-Headers": "Authorization" }).end();
    return;
  }
  response.setHeader("Set-Cookie", "theme=dark; Path=/");
  response.setHeader("Cache-Control", "no-cache");
  response.setHeader("Content-Type", "text/html");
  if (request.url === "/moved") response.writeHead(302, { Location: "/" });
  // Without an icon, browsers ask for one at a time of their choice.
  response.end(request.method === "GET" ? `<link rel="icon" href="data:,">${greeting}` : greeting);
});
server.on("upgrade", (request, socket) => {
  const greeting = greet(request);
  const accept = createHash("sha1").update(`${request.headers["sec-websocket-key"]}${WEBSOCKET_GUID}`).digest("base64");
  socket.on("error", () => socket.destroy());
  socket.on("data", () => socket.end());
  socket.write(`HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`);
  socket.write(Buffer.concat([Buffer.from([TEXT_FRAME, greeting.length]), Buffer.from(greeting)]));
});
server.listen(80);
