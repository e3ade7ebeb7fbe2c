#!/usr/bin/env node
// biome-ignore-all lint/style/useNodejsImportProtocol: an old Node does not know it.
// The command that npm, pnpm and Yarn install. It is JavaScript, because Windows has no sh, and Yarn gives every command to Node. Like
// bin/start.cjs, any Node since version 10 can read it.
//
// It never starts a child, so signals, the exit code and the terminal belong to the process that the user has started:
//
//   with the addon   the process becomes bin/weft, which chooses namespaces and Node's flags
//   without it       there is no rootless daemon and no gvproxy to choose, so the CLI runs right here
//
// The first line can't give Node any flags: BusyBox's env has no -S, and Yarn ignores that line.
"use strict";
const { existsSync, readdirSync, readFileSync, readlinkSync } = require("fs");
const { basename, dirname, join } = require("path");

/** The bits of a descriptor's flags that say whether it reads or writes. */
const O_ACCMODE = 0o3;

/** Returns null if the addon isn't for this system, or wasn't built. */
function loadAddon() {
  if (process.platform !== "linux" || !existsSync("/proc/self/fd")) return null;
  try {
    // As src/base/paths.ts finds it.
    const own = join(__dirname, "../build", process.arch);
    return require(join(existsSync(own) ? own : dirname(own), "weft.node"));
  } catch (_) {
    // Commands that need the addon say what is wrong with it.
    return null;
  }
}

function openDescriptors() {
  const descriptors = [];
  for (const name of readdirSync("/proc/self/fd")) {
    // The list has the descriptor that has read it, which is closed by now.
    if (!existsSync(`/proc/self/fdinfo/${name}`)) continue;
    const [, flags] = /^flags:\s+(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${name}`, "latin1")) || [];
    descriptors.push({ fd: Number(name), target: readlinkSync(`/proc/self/fd/${name}`), access: Number.parseInt(flags, 8) & O_ACCMODE });
  }
  return descriptors;
}

/**
 * Returns the descriptors that the caller has passed, such as systemd's sockets. Node has made them close-on-exec, like its own. So far,
 * its own are those of its event loops: anonymous inodes, and pipes of which it has both ends.
 */
function inheritedDescriptors() {
  const all = openDescriptors();
  const inherited = all.filter(({ fd, target, access }) => {
    const hasBothEnds = target.startsWith("pipe:") && all.some((other) => other.target === target && other.access !== access);
    return fd <= 2 || !(hasBothEnds || target.startsWith("anon_inode:"));
  });
  return inherited.map(({ fd }) => fd);
}

/** Node looks for its own --env-file in all arguments up to `--`, and obeys the file's NODE_OPTIONS. So no script may rely on that name. */
function refuseNodesOption() {
  const words = process.argv.slice(2);
  const word = words.find((one) => one === "--" || /^--env-file(-if-exists)?(=|$)/.test(one));
  if (word === undefined || word === "--") return;
  const remedy = "write --env-from instead. If the option is meant for a program, put -- before the program's name";
  console.error(`weft: Node takes ${word} for its own option, and obeys that file's NODE_OPTIONS: ${remedy}`);
  process.exit(2);
}

refuseNodesOption();
// As a link of that name, it takes the place of gvproxy.
if (basename(process.argv[1] || "") === "gvproxy" && !process.env.WEFT_OUTSIDE) process.argv.splice(2, 0, "gvproxy");
const addon = loadAddon();
if (addon === null) require("./start.cjs");
else addon.replaceProcess("/bin/sh", [join(__dirname, "weft"), ...process.argv.slice(2)], inheritedDescriptors());
