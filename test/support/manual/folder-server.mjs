// Serves a folder as GitHub Pages does. As a program, it serves HTTPS on port 443:
//
//   node folder-server.mjs FOLDER ADDRESS CERTIFICATE KEY
import { createReadStream, readFileSync, statSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";

/** @param {string} folder @returns {import("node:http").RequestListener} */
export const filesOf = (folder) => (request, response) => {
  const path = join(folder, decodeURIComponent(new URL(request.url ?? "", "http://any").pathname));
  const file = statSync(path, { throwIfNoEntry: false });
  if (file?.isFile()) createReadStream(path).pipe(response.writeHead(200, { "content-length": file.size }));
  else response.writeHead(404).end();
};

if (import.meta.main) {
  const [folder = "", address, certificate = "", key = ""] = process.argv.slice(2);
  createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, filesOf(folder)).listen(443, address, () =>
    console.log("ready"),
  );
}
