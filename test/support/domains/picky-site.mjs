// A member that refuses other names than its own, as Django does: `picky-site.mjs NAME PORT [CERT KEY]`. With the files, it only speaks HTTPS.
//
//   /ready     200 for its name behind HTTPS, 400 for other names
//   /starting  503 behind HTTPS, and otherwise a redirect there
//   others     JSON with the request's headers, and the name of its TLS handshake
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createSecureServer } from "node:http2";

const [name = "", port = "", cert, key = ""] = process.argv.slice(2);

/** @param {any} request @param {any} response */
function serve({ url, method, headers, socket }, response) {
  const host = headers.host ?? headers[":authority"];
  const isSecure = headers["x-forwarded-proto"] === "https";
  if (url === "/ready") response.statusCode = host === name && isSecure ? 200 : 400;
  if (url === "/starting") response.statusCode = isSecure ? 503 : 301;
  response.end(JSON.stringify({ member: name, method, headers: { ...headers, host }, servername: socket.servername }));
}

const server = cert
  ? createSecureServer({ cert: readFileSync(cert), key: readFileSync(key), allowHTTP1: true }, serve)
  : createServer(serve);
server.listen(Number(port), "::").on("upgrade", (_, socket) => {
  socket.end("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n");
});
