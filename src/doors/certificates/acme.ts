// Gets certificates by HTTP-01, with a Caddy that runs only for that. It has no visitors: the doors answer its challenges, for which they
// only need the thumbprint of the account's key. lego.ts has the other challenges.
//
// Caddy starts with an empty storage, so it orders each name once and at once. The issuer decides when to order and to try again.
import { spawn } from "node:child_process";
import { createPrivateKey, createPublicKey, hash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { linkedController, onAbort } from "../../base/waiting.ts";
import { type Caddy, ENVIRONMENT, FOLDER, furnish, RUN, STORAGE, type User } from "../process/caddy.ts";
import type { Pair } from "./rows.ts";

export const ORDER_MS = 60_000;
/** The daemon's service is protected from the OOM killer. */
export const FORGO_OOM_PROTECTION = 'f=/proc/self/oom_score_adj; { read -r score <$f && [ "$score" -lt 0 ] && echo 0 >$f; } 2>&-';
/** Caddy itself waits after ten orders. */
export const ORDERS_AT_ONCE = 10;
const PROXY_VARIABLES = /^(https?|no)_proxy$|^SSL_CERT_/i;

/** The part of the daemon's environment that says how to reach the authority. */
export const proxyVariables = (): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => PROXY_VARIABLES.test(name)));

/** RFC 7638. `key`: of P-256, in PEM. */
export function thumbprintOf(key: string): string {
  const { crv, kty, x, y } = createPublicKey(key).export({ format: "jwk" });
  return hash("sha256", JSON.stringify({ crv, kty, x, y }), "base64url");
}

export interface AcmeOptions {
  readonly caddy: Caddy;
  readonly user: User;
  /** It is replaced, and removed at the end. */
  readonly folder: string;
  readonly directory: string;
  /** The file with the root that the directory's own certificate is from. Null: the host's roots. */
  readonly root: string | null;
  readonly accountKey: string;
  readonly signal: AbortSignal;
}

/** A certificate, or why there is none. */
export type Outcome = Pair | string;

/** The name of the authority's folder in Caddy's storage (certmagic, `issuerKey` and `KeyBuilder.Safe`). */
function folderOf(directory: string): string {
  const { host, pathname } = new URL(directory);
  const path = pathname.replaceAll("/", "-").replace(/^-+|-+$/g, "");
  return `${host}${path && `-${path}`}`
    .toLowerCase()
    .replaceAll(":", "-")
    .replace(/[^\w@.-]/g, "");
}

/** Caddy insists on listening for challenges, although none will come. */
async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

async function filesFor(names: readonly string[], { directory, root, accountKey }: AcmeOptions): Promise<Record<string, string>> {
  const challenges = { bind_host: "127.0.0.1", http: { alternate_port: await freePort() }, "tls-alpn": { disabled: true } };
  const issuer = { module: "acme", ca: directory, challenges, ...(root !== null && { trusted_roots_pem_files: [`${FOLDER}/root.pem`] }) };
  const config = {
    admin: { disabled: true, config: { persist: false } },
    storage: STORAGE,
    apps: {
      // For names such as a.local, Caddy prepares an authority of its own, and would make the host trust it.
      pki: { certificate_authorities: { local: { install_trust: false } } },
      tls: {
        certificates: { automate: names },
        automation: { policies: [{ subjects: names, issuers: [issuer] }] },
        disable_ocsp_stapling: true,
      },
    },
  };
  const account = `data/acme/${folderOf(directory)}/users/default/default`;
  return {
    "start.json": JSON.stringify(config),
    // Caddy registers an account without a status, and the authority answers with the one that has this key, if there is one.
    [`${account}.json`]: "{}",
    [`${account}.key`]: String(createPrivateKey(accountKey).export({ type: "sec1", format: "pem" })),
    ...(root !== null && { "root.pem": readFileSync(root, "utf8") }),
  };
}

function obtained(folder: string, name: string): Outcome {
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
  const read = (ending: string): string =>
    readFileSync(join(folder, files.find((file) => file.endsWith(`/${name}/${name}.${ending}`))!), "utf8");
  try {
    const pair = { certificate: read("crt"), key: read("key") };
    const leaf = new X509Certificate(pair.certificate);
    if (leaf.checkPrivateKey(createPrivateKey(pair.key)) && leaf.checkHost(name) !== undefined) return pair;
  } catch {} // the same reason applies
  return "Caddy has stored no certificate that Weft can read: install another version of it";
}

/** `take` gets each name's outcome as soon as it is known. Resolves when Caddy has ended. */
export async function order(names: readonly string[], options: AcmeOptions, take: (name: string, outcome: Outcome) => void): Promise<void> {
  const { caddy, user, folder, signal } = options;
  furnish(folder, user, await filesFor(names, options));
  const env = { ...proxyVariables(), ...ENVIRONMENT };
  // The shell ends Caddy when its input is closed, so even a killed daemon leaves none behind that would go on trying.
  const script = `${FORGO_OOM_PROTECTION}; "$@" & exec 2>&-; read -r _; kill -9 $!; wait`;
  const child = spawn("/bin/sh", ["-c", script, "sh", caddy.path, ...RUN], {
    ...user,
    cwd: folder,
    env,
    stdio: ["pipe", "ignore", "pipe"],
  });
  const ended = once(child, "close").catch((error: Error) => error);
  const open = new Set(names);
  const timeout = AbortSignal.timeout(ORDER_MS);
  const over = linkedController(signal, timeout);
  void onAbort(over.signal, () => child.stdin.destroy());
  let lastWords = "";
  try {
    for await (const line of createInterface({ input: child.stderr })) {
      const { msg, identifier = "", error = "" } = logEntry(line);
      lastWords = line;
      if (msg === "certificate obtained successfully" && open.delete(identifier)) take(identifier, obtained(folder, identifier));
      if (msg === "could not get certificate from issuer" && open.delete(identifier)) take(identifier, error);
      if (open.size === 0 || signal.aborted) break;
    }
  } finally {
    over.abort();
    child.stderr.resume();
    await ended;
    rmSync(folder, { recursive: true, force: true });
  }
  if (signal.aborted) return;
  for (const name of open) take(name, timeout.aborted ? `no answer within ${ORDER_MS / 1000} seconds` : `Caddy has ended: ${lastWords}`);
}

function logEntry(line: string): { readonly msg?: string; readonly identifier?: string; readonly error?: string } {
  try {
    return JSON.parse(line) ?? {};
  } catch {
    return {};
  }
}
