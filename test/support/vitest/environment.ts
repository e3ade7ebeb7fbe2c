// Runs before each test file, and gives it the same environment on every machine, whoever starts the tests. A test or a world that needs one
// of these variables sets it.
//
// Downloads and builds still need the user's proxies and certificates: `run` of scripts/steps.mjs gives them back to its programs.
import { createHash } from "node:crypto";
import { symlinkSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { programOnPath } from "../../../scripts/on-path.mjs";
import { SYSTEM_FOLDERS } from "../../../scripts/setup.ts";
import { IS_WINDOWS, ROOT, SET_ASIDE } from "../../../scripts/steps.mjs";

const REMOVED: readonly RegExp[] = [
  /_proxy$/i,
  // With the first, every start of Node takes twice as long.
  /^(NODE_EXTRA_CA_CERTS|SSL_CERT_(FILE|DIR)|CURL_CA_BUNDLE)$/,
  // They are only for this vitest.
  /^WEFT_TEST_(FILES|LIST)$/,
  // They would lead tests to the user's own daemons.
  /^WEFT_(HOST|SOCKET|STATE_DIR)$/,
  /^(DOCKER|COMPOSE|CONTAINERS?|CONTAINERD|CNI|ETCD|ETCDCTL|KUBERNETES)_/,
  /^(KUBECONFIG|NOTIFY_SOCKET|DBUS_SESSION_BUS_ADDRESS|DISPLAY|WAYLAND_DISPLAY)$/,
  // Weft gives sockets to the user behind sudo, and opens a browser for that user.
  /^SUDO_/,
  // They say where the user's rootless daemon is, and how the user has logged in.
  /^(XDG_(RUNTIME_DIR|DATA_HOME|CONFIG_HOME)$|SSH_|JOURNAL_STREAM$)/,
  // Git sets them for its hooks. They would lead the tests' own repositories to the user's.
  /^GIT_(DIR|WORK_TREE|INDEX_FILE|COMMON_DIR|OBJECT_DIRECTORY)$/,
  /^(PYTHON|LC_|LANGUAGE$|RES_OPTIONS$|LOCALDOMAIN$)/,
];

const FIXED = {
  LANG: "C.UTF-8",
  TZ: "UTC",
  PYTHONUNBUFFERED: "1",
  PYTHONDONTWRITEBYTECODE: "1",
  PYTHONNOUSERSITE: "1",
  GIT_CONFIG_GLOBAL: join(ROOT, "test/support/vitest/gitconfig"),
};

/** These are the user's choice, and Debian's may be too old. */
const COMPILERS = ["npm", "cargo", "rustc", "go"];

/** Debian's programs come before those of the same name from elsewhere, such as pyenv's python3 or a docker in /usr/local/bin. */
async function searchPath(): Promise<string> {
  // Windows has none of Debian's programs, and its links need privileges.
  if (IS_WINDOWS) return [dirname(process.execPath), process.env.PATH].join(delimiter);
  const links = Object.entries({ node: process.execPath, ...Object.fromEntries(COMPILERS.map((name) => [name, programOnPath(name)])) });
  const key = createHash("sha256").update(JSON.stringify(links)).digest("hex").slice(0, 16);
  const folder = await makeOnce(join(ROOT, `build/test-programs-${key}`), async (made) => {
    for (const [name, path] of links) if (path !== undefined) symlinkSync(path, join(made, name));
  });
  return [...new Set([folder, ...SYSTEM_FOLDERS, ...(process.env.PATH ?? "").split(delimiter)])].join(delimiter);
}

// Files of unit tests share a process.
if (process.env[SET_ASIDE] === undefined) {
  const removed = Object.entries(process.env).filter(([name]) => REMOVED.some((pattern) => pattern.test(name)));
  for (const [name] of removed) delete process.env[name];
  const forDownloads = removed.filter(([name]) => /proxy|CERT|CA_BUNDLE/i.test(name));
  Object.assign(process.env, FIXED, { PATH: await searchPath(), [SET_ASIDE]: JSON.stringify(Object.fromEntries(forDownloads)) });
  process.umask(0o022);
}
