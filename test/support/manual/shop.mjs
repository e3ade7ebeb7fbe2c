// The application of examples/api/vitest: `shop.mjs db` keeps orders, and `shop.mjs web` asks it for them.
import { createServer, get } from "node:http";

const PORT = 8080;
const DB_TIMEOUT_MS = 2000;

createServer((request, response) => {
  if (process.argv[2] === "db" || request.url !== "/orders") return void response.end("ok\n");
  const asked = get(`http://db:${PORT}/`, { agent: false, signal: AbortSignal.timeout(DB_TIMEOUT_MS) }, (orders) => orders.pipe(response));
  asked.on("error", () => response.writeHead(503).end());
}).listen(PORT, () => console.log("listening"));
