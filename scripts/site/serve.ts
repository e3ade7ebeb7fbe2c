// Serves a folder on loopback, as a static host would. The search needs that: browsers don't let a page from file:// load its index.
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join, normalize } from "node:path";
import { StepError } from "../steps.mjs";

const TYPES: Readonly<Record<string, string>> = {
  ".css": "text/css",
  ".gif": "image/gif",
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript",
  ".json": "application/json",
  ".png": "image/png",
  ".svg": "image/svg+xml",
};

/** @param place `base`: the path of the folder on the server, which begins and ends with a slash */
export async function serveFolder(
  folder: string,
  { port, base = "/" }: { port: number; base?: string },
): Promise<{ url: string; close(): void }> {
  async function fileAt(address: string) {
    const path = normalize(decodeURIComponent(new URL(address, "http://127.0.0.1").pathname)).replace(/\/$/, "/index.html");
    if (!path.startsWith(base)) throw new Error(`${path} isn't below ${base}`);
    return { type: TYPES[extname(path)] ?? "application/octet-stream", bytes: await readFile(join(folder, path.slice(base.length))) };
  }
  const server = createServer((request, response) =>
    fileAt(request.url ?? "/").then(
      ({ type, bytes }) => response.writeHead(200, { "content-type": type }).end(bytes),
      () => response.writeHead(404, { "content-type": "text/plain" }).end("Not found\n"),
    ),
  );
  await once(server.listen(port, "127.0.0.1"), "listening").catch((error: Error) => {
    throw new StepError(`the site can't be served on port ${port} (${error.message}): choose another one with --port`);
  });
  const chosen = (server.address() as AddressInfo).port;
  return { url: `http://127.0.0.1:${chosen}${base}`, close: () => server.close().closeAllConnections() };
}
