// Signed requests to an ACME server (RFC 8555, 6), for what neither Caddy nor weft-acme can do: key-change.ts and revoke.ts.
import { createPublicKey, sign } from "node:crypto";
import { readFile } from "node:fs/promises";
import { request } from "node:https";
import { z } from "zod";
import { responseTo } from "../../base/http-response.ts";
import { consumeUpTo } from "../../base/limited-input.ts";
import { linkedController } from "../../base/waiting.ts";
import { connectionTo } from "./ca-connection.ts";

const ANSWER_MS = 15_000;
const BODY_MAX = 65_536;
const DETAIL_MAX = 300;
/** A CA may refuse any nonce, and then sends another (RFC 8555, 6.5). */
const NONCE_ATTEMPTS = 5;
const PROBLEM = "urn:ietf:params:acme:error:";

const problemAnswer = z.object({ type: z.string(), detail: z.string().default("") });

export interface AcmeServer {
  readonly directory: string;
  /** The file with the root of the directory's own certificate. Null: Node's roots. */
  readonly root: string | null;
  readonly signal: AbortSignal;
}

export interface Answer {
  readonly status: number;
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

/** Sends a GET, or with `jws` a POST. Rejects if no answer arrives. */
export async function ask({ root, signal }: AcmeServer, url: string, jws?: object): Promise<Answer> {
  const ca = root === null ? undefined : await readFile(root, "utf8");
  const over = linkedController(signal, AbortSignal.timeout(ANSWER_MS));
  const headers = { "User-Agent": "weft", ...(jws && { "Content-Type": "application/jose+json" }) };
  const options = { ...connectionTo(url, ca, over.signal), method: jws ? "POST" : "GET", headers };
  try {
    const answer = await responseTo(request(url, options), jws && JSON.stringify(jws));
    const text = (await consumeUpTo(answer, BODY_MAX))?.toString();
    if (text === undefined) throw new Error(`the answer of ${url} is too long`);
    const body = jsonIn(text);
    const problem = problemAnswer.safeParse(body).data;
    return {
      status: answer.statusCode ?? 0,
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

/** Returns the public part of a key in PEM. */
export const jwkOf = (key: string): object => createPublicKey(key).export({ format: "jwk" });

/** Returns a JWS (RFC 7515). `key`: of P-256, in PEM. */
export function signed(key: string, header: object, payload: object): object {
  const parts = { protected: encoded({ alg: "ES256", ...header }), payload: encoded(payload) };
  const signature = sign("sha256", Buffer.from(`${parts.protected}.${parts.payload}`), { key, dsaEncoding: "ieee-p1363" });
  return { ...parts, signature: signature.toString("base64url") };
}

export type Post = (url: string, key: string, header: object, payload: object) => Promise<Answer>;

/** Returns a function that sends signed requests, one at a time. `newNonce`: that URL of the directory. */
export async function poster(server: AcmeServer, newNonce: string): Promise<Post> {
  let { nonce } = await ask(server, newNonce);
  return async (url, key, header, payload) => {
    for (let attempt = 1; ; attempt++) {
      const answer = await ask(server, url, signed(key, { ...header, nonce, url }, payload));
      nonce = answer.nonce;
      if (answer.problem !== "badNonce" || attempt === NONCE_ATTEMPTS) return answer;
    }
  };
}
