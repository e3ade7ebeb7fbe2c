// Gets a certificate by TLS-ALPN-01 or DNS-01, with the program weft-acme (packaging/acme), which is built on lego. Caddy can do neither
// for Weft: it has no DNS providers, and asks the authority to validate before other hosts' doors can know the answer.
//
// The program runs as a user of its own, so no door can read its memory. It gets all secrets on its standard input, and has no files.
import { execFile, spawn } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { PACKAGED_CADDY_PATH } from "../../base/paths.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { findProgram, isProgram } from "../../base/programs.ts";
import { linkedController, onAbort } from "../../base/waiting.ts";
import type { Config } from "../../config/load.ts";
import type { User } from "../process/caddy.ts";
import { FORGO_OOM_PROTECTION, type Outcome, proxyVariables } from "./acme.ts";
import { withoutSecrets } from "./dns-providers.ts";
import type { DnsAccess } from "./dns-zones.ts";
import { namesIn, readPair } from "./rows.ts";

const PROGRAM = "weft-acme";
const HOOK_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const WRITABLE_BY_ALL = 0o002;

/** Null: this host has none. */
export const findLego = (): string | null => findProgram(PROGRAM) ?? [join(dirname(PACKAGED_CADDY_PATH), PROGRAM)].find(isProgram) ?? null;

/** Returns why this host can't run the program; null if it can. `host`: for the message. */
export function whyNoLego({ acme, door }: Pick<Config, "acme" | "door">, host: string): string | null {
  if (findLego() === null) return `${host} lacks the program ${PROGRAM}: install this version's package weft-caddy there`;
  return acme.uid === door.uid ? `acme.uid and door.uid are both ${acme.uid} on ${host}: give acme.uid an unused number` : null;
}

/** Returns why this host won't run the hook; null if it will. */
export async function whyNoHook(hook: string, user: User): Promise<string | null> {
  const where = SERVES_HOST ? "in /etc/weft on each manager, because it runs in Weft's container" : "on each manager";
  if (!isProgram(hook)) return `the hook ${hook} isn't an executable file: install it ${where}, with mode 755`;
  if ((statSync(hook).mode & WRITABLE_BY_ALL) !== 0)
    return `any user can change the hook ${hook}, which gets the credentials: use mode 755`;
  const test = promisify(execFile)("/bin/sh", ["-c", 'test -x "$1"', "sh", hook], { ...user, cwd: "/" });
  return await test.then(
    () => null,
    () => `the hook ${hook} can't be run by UID ${user?.uid} (acme.uid): put it into /usr/local/bin, with mode 755`,
  );
}

export interface LegoOrder {
  readonly program: string;
  readonly user: User;
  readonly name: string;
  readonly directory: string;
  /** The file with the root that the directory's own certificate is from. Null: the host's roots. */
  readonly root: string | null;
  readonly accountKey: string;
  /** Null: TLS-ALPN-01. */
  readonly dns: DnsAccess | null;
  /** Resolves when the authority would find this answer. Not called if the authority still trusts an earlier one. */
  readonly present: (keyAuthorization: string, signal: AbortSignal) => Promise<void>;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Resolves when the program has ended. */
export async function orderWithLego(order: LegoOrder): Promise<Outcome> {
  const { program, user, name, directory, root, accountKey, dns, timeoutMs } = order;
  const request = JSON.stringify({ name, directory, root: root === null ? "" : readFileSync(root, "utf8"), accountKey, dns });
  const env = { ...proxyVariables(), PATH: HOOK_PATH };
  const child = spawn("/bin/sh", ["-c", `${FORGO_OOM_PROTECTION}; exec "$1"`, "sh", program], { ...user, cwd: "/", env, detached: true });
  const ended = once(child, "close").catch((error: Error) => error);
  const timeout = AbortSignal.timeout(timeoutMs);
  const over = linkedController(order.signal, timeout);
  child.stdin.on("error", () => {}).write(`${request}\n`);
  void onAbort(over.signal, () => child.stdin.destroy());
  let complaint = "";
  child.stderr.setEncoding("utf8").on("data", (part: string) => {
    complaint ||= part.split("\n")[0]!;
  });
  let outcome: Outcome | undefined;
  try {
    for await (const line of createInterface({ input: child.stdout })) {
      const message = JSON.parse(line) as Record<string, string>;
      if (message.keyAuthorization === undefined) outcome = message.error ?? checked(name, message);
      else {
        await order.present(message.keyAuthorization, over.signal);
        child.stdin.write("{}\n");
      }
    }
  } finally {
    over.abort();
    child.stdout.resume();
    await ended;
  }
  outcome ??= timeout.aborted ? `no answer within ${Math.round(timeoutMs / 1000)} seconds` : `${program} has ended: ${complaint}`;
  return typeof outcome === "string" && dns !== null ? withoutSecrets(outcome, dns) : outcome;
}

function checked(name: string, message: Record<string, string>): Outcome {
  const pair = readPair(message);
  const leaf = pair && new X509Certificate(pair.certificate);
  return pair && leaf?.checkPrivateKey(createPrivateKey(pair.key)) && namesIn(leaf).includes(name)
    ? pair
    : "its certificate has another name";
}
