// Gives an ACME account another key (RFC 8555, 7.3.5), which neither Caddy nor weft-acme can do.
//
// A new account wouldn't lock a thief out. The CA remembers for weeks which names the old one has proven, and certifies them without a
// challenge. The account also keeps its URL in this way, which CAA records may name.
import { createPublicKey, sign } from "node:crypto";
import { readFile } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { z } from "zod";
import { DISTANT_SERVER } from "../../base/distant-servers.ts";
import { linkedController } from "../../base/waiting.ts";

const ANSWER_MS = 15_000;
const BODY_MAX = 65_536;
const DETAIL_MAX = 300;
/** A CA may refuse any nonce, and then sends another (RFC 8555, 6.5). */
const NONCE_ATTEMPTS = 5;
const PROBLEM = "urn:ietf:params:acme:error:";

const directoryAnswer = z.object({ newNonce: z.string(), newAccount: z.string(), keyChange: z.string() });
const problemAnswer = z.object({ type: z.string(), detail: z.string().default("") });

export interface AcmeServer {
  readonly directory: string;
  /** The file with the root of the directory's own certificate. Null: Node's roots. */
  readonly root: string | null;
  readonly signal: AbortSignal;
}

/** changed: the account has the new key. unknown: the CA has no valid account for either key. */
export type KeyChange = "changed" | "unknown";

interface Answer {
  readonly isOk: boolean;
  readonly nonce: string;
  readonly location: string;
  readonly body: unknown;
  /** The type of an error, without its prefix. Empty: there is none. */
  readonly problem: string;
  readonly detail: string;
}

function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

async function ask({ root, signal }: AcmeServer, url: string, jws?: object): Promise<Answer> {
  const ca = root === null ? undefined : await readFile(root, "utf8");
  const over = linkedController(signal, AbortSignal.timeout(ANSWER_MS));
  const headers = { "User-Agent": "weft", ...(jws && { "Content-Type": "application/jose+json" }) };
  const options = { ...DISTANT_SERVER, method: jws ? "POST" : "GET", ca, agent: false, headers, signal: over.signal };
  try {
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url, options, resolve)
        .on("error", reject)
        .end(jws && JSON.stringify(jws));
    });
    let text = "";
    for await (const part of answer) {
      text += part;
      if (text.length > BODY_MAX) throw new Error(`the answer of ${url} is too long`);
    }
    const body = jsonIn(text);
    const problem = problemAnswer.safeParse(body).data;
    return {
      isOk: (answer.statusCode ?? 0) < 300,
      nonce: String(answer.headers["replay-nonce"] ?? ""),
      location: answer.headers.location ?? "",
      body,
      problem: problem?.type.replace(PROBLEM, "") ?? "",
      detail: problem?.detail.replace(/\s+/g, " ").slice(0, DETAIL_MAX) || `status ${answer.statusCode}`,
    };
  } finally {
    over.abort();
  }
}

const encoded = (value: object): string => Buffer.from(JSON.stringify(value)).toString("base64url");
const jwkOf = (key: string): object => createPublicKey(key).export({ format: "jwk" });

/** Returns a JWS (RFC 7515). `key`: of P-256, in PEM. */
function signed(key: string, header: object, payload: object): object {
  const parts = { protected: encoded({ alg: "ES256", ...header }), payload: encoded(payload) };
  const signature = sign("sha256", Buffer.from(`${parts.protected}.${parts.payload}`), { key, dsaEncoding: "ieee-p1363" });
  return { ...parts, signature: signature.toString("base64url") };
}

/** Can be repeated with the same keys, as after a lost answer. Rejects if the CA can't be reached, or refuses. */
export async function changeAccountKey(server: AcmeServer, oldKey: string, newKey: string): Promise<KeyChange> {
  const urls = directoryAnswer.safeParse((await ask(server, server.directory)).body).data;
  if (urls === undefined) throw new Error(`${server.directory} doesn't answer with an ACME directory that offers a change of keys`);
  let { nonce } = await ask(server, urls.newNonce);

  const post = async (url: string, key: string, header: object, payload: object): Promise<Answer> => {
    for (let attempt = 1; ; attempt++) {
      const answer = await ask(server, url, signed(key, { ...header, nonce, url }, payload));
      nonce = answer.nonce;
      if (answer.problem !== "badNonce" || attempt === NONCE_ATTEMPTS) return answer;
    }
  };
  /** Returns the URL of the key's account. Null: it has none, or a deactivated one. */
  const accountOf = async (key: string): Promise<string | null> => {
    const answer = await post(urls.newAccount, key, { jwk: jwkOf(key) }, { onlyReturnExisting: true });
    if (answer.isOk && answer.location !== "") return answer.location;
    if (["accountDoesNotExist", "unauthorized"].includes(answer.problem)) return null;
    throw new Error(answer.detail);
  };

  if ((await accountOf(newKey)) !== null) return "changed";
  const account = await accountOf(oldKey);
  if (account === null) return "unknown";
  const proof = signed(newKey, { jwk: jwkOf(newKey), url: urls.keyChange }, { account, oldKey: jwkOf(oldKey) });
  const answer = await post(urls.keyChange, oldKey, { kid: account }, proof);
  if (!answer.isOk) throw new Error(answer.detail);
  return "changed";
}
