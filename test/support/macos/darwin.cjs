// Node loads this first in each process that imitates macOS (libc.ts, mac-host.ts). The process then reports macOS, and its Unix sockets have the
// limits of macOS.
const fs = require("node:fs");
const net = require("node:net");
const os = require("node:os");

const SOCKET_PATH_MAX = 103;

Object.defineProperty(process, "platform", { value: "darwin" });
// That host has a script that starts Node with this file, even in an empty environment.
if (__dirname === "/linux") process.execPath = "/usr/local/bin/node";
// Outside of that host, /proc exists.
const { readFileSync } = fs;
fs.readFileSync = (path, ...rest) => readFileSync(path === "/proc/self/limits" ? "/proc/self/no-limits" : path, ...rest);
os.type = () => "Darwin";
require("node:module").syncBuiltinESMExports();

// macOS has no abstract sockets.
const { listen } = net.Server.prototype;
net.Server.prototype.listen = function (...values) {
  const path = values[0]?.path ?? values[0];
  if (typeof path !== "string" || (!path.startsWith("\0") && Buffer.byteLength(path) <= SOCKET_PATH_MAX)) return listen.apply(this, values);
  const error = Object.assign(new Error(`listen EINVAL: invalid argument ${path}`), { code: "EINVAL", syscall: "listen" });
  process.nextTick(() => this.emit("error", error));
  return this;
};
