// Stores V8's compiled form of the bundles beside them, for bin/start.cjs. It runs what every start of a daemon and of a command runs, so that
// this code is in it. V8 refuses the file if it is of another version; a package therefore writes it on the machine where it is installed.
"use strict";
const { mkdtempSync, readFileSync, renameSync, rmSync, utimesSync, writeFileSync } = require("node:fs");
const { createServer } = require("node:http2");
const Module = require("node:module");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { Script } = require("node:vm");

const BUILD = join(__dirname, "../build");
const folder = mkdtempSync(join(tmpdir(), "weft-"));
const socket = join(folder, "api.sock");
/** For each bundle a command: one that gets an answer, and a daemon that fails at once. */
const COMMANDS = {
  "weft.cjs": ["network", "ls", "--socket", socket],
  "weft-daemon.cjs": ["daemon", "--config", "/"],
};
/** A message of gRPC without a field: not compressed, and no bytes long. */
const EMPTY = Buffer.alloc(5);

const server = createServer().on("stream", (stream) => {
  stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
  stream.end(EMPTY);
});
const silent = (_text, ...rest) => {
  for (const done of rest) if (typeof done === "function") done();
  return true;
};
const { stdout, stderr } = process;
const writes = [stdout.write, stderr.write];

function runCommands() {
  stdout.write = silent;
  stderr.write = silent;
  const scripts = Object.entries(COMMANDS).map(([name, argv]) => {
    const bundle = join(BUILD, name);
    const script = new Script(Module.wrap(readFileSync(bundle, "latin1")), { filename: bundle });
    process.argv.splice(2, Number.POSITIVE_INFINITY, ...argv);
    script.runInThisContext()({}, Module.createRequire(bundle), { exports: {} }, bundle, BUILD);
    return { path: `${bundle}.cache`, script };
  });
  process.on("exit", () => {
    [stdout.write, stderr.write] = writes;
    rmSync(folder, { recursive: true, force: true });
    for (const { path, script } of scripts) {
      writeFileSync(`${path}.new`, script.createCachedData());
      utimesSync(`${path}.new`, 0, 0); // as bin/start.cjs expects it
      renameSync(`${path}.new`, path);
    }
    process.exitCode = 0;
  });
}

// Node has no Unix sockets on Windows, so the command gets no answer there.
if (process.platform === "win32") runCommands();
else server.listen(socket, runCommands).unref();
