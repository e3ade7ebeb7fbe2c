// Stands in for ntfy: appends each message that is posted to a file, as a line of JSON.
//
//   node phone.mjs PORT FILE
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

const port = Number(process.argv[2]);
const path = String(process.argv[3]);

createServer(async (request, response) => {
  const message = { title: request.headers.title, text: await text(request), atMs: Date.now() };
  if (request.method === "POST") appendFileSync(path, `${JSON.stringify(message)}\n`);
  response.end();
}).listen(port);
