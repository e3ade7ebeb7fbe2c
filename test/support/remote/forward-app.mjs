// The program behind `weft forward` in tests: node forward-app.mjs NAME PORT [ADDRESS]. It answers HTTP and websockets with its name, and
// prints each request.
//
//   /            NAME
//   /page        a page that opens a websocket, and shows what that says
//   /bytes/N     N bytes
//   /login       sets a cookie, for pages of any origin
//   /cookie      the cookie that has arrived
//   /seen        the request's Host and the client's address, as JSON
import { createHash } from "node:crypto";
import { createServer } from "node:http";
import { Readable } from "node:stream";

const [name = "", port = "", address] = process.argv.slice(2);
const PAGE = `<title>${name}</title><p id=said></p><script>new WebSocket("ws://" + location.host).onmessage = ({ data }) => (said.textContent = data)</script>`;
const BLOCK = Buffer.alloc(2 ** 16, "weft");

/** @param {number} count */
function* blocks(count) {
  for (let left = count; left > 0; left -= BLOCK.length) yield BLOCK.subarray(0, left);
}

const server = createServer(({ method, url = "", headers, socket }, response) => {
  console.log(method, url);
  if (headers.origin)
    response.setHeader("Access-Control-Allow-Origin", headers.origin).setHeader("Access-Control-Allow-Credentials", "true");
  if (url === "/login") response.setHeader("Set-Cookie", "user=anna; SameSite=Lax").end();
  else if (url === "/cookie") response.end(headers.cookie);
  else if (url === "/page") response.setHeader("Content-Type", "text/html").end(PAGE);
  else if (url === "/seen") response.end(JSON.stringify({ host: headers.host, client: socket.remoteAddress }));
  else if (url.startsWith("/bytes/")) Readable.from(blocks(Number(url.slice(7)))).pipe(response);
  else response.end(name);
});
server.on("upgrade", ({ headers }, socket) => {
  console.log("websocket from", headers.origin);
  const accept = createHash("sha1").update(`${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest("base64");
  socket.on("error", () => {});
  socket.write(`HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`);
  socket.write(Buffer.concat([Buffer.of(0x81, name.length), Buffer.from(name)]));
});
server.listen({ port: Number(port), ...(address && { host: address }) }, () => console.log("listening"));
