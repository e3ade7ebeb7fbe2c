// Asks an ACME authority when it wants a certificate renewed (ARI, RFC 9773). That is how it tells of certificates that it revokes.
//
// Caddy can ask too, but only runs for the seconds of an order. The question needs no account.

import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { request } from "node:https";
import { z } from "zod";
import { responseTo } from "../../base/http-response.ts";
import { consumeUpTo } from "../../base/limited-input.ts";
import { linkedController } from "../../base/waiting.ts";
import type { RenewalWindow } from "./advice.ts";
import { connectionTo } from "./ca-connection.ts";

const ANSWER_MS = 5000;
const BODY_MAX = 65_536;
const AUTHORITY_KEY_ID = Buffer.from([0x55, 0x1d, 0x23]); // 2.5.29.35
const [EXTENSIONS, KEY_IDENTIFIER, INTEGER] = [0xa3, 0x80, 0x02];

interface Element {
  readonly tag: number;
  readonly content: Buffer;
}

/** The DER elements that follow each other in the bytes. */
function elementsIn(bytes: Buffer): Element[] {
  const elements: Element[] = [];
  for (let at = 0; at < bytes.length;) {
    const first = bytes.readUInt8(at + 1);
    const digits = first < 128 ? 0 : first - 128;
    const start = at + 2 + digits;
    const end = start + (digits === 0 ? first : bytes.readUIntBE(at + 2, digits));
    elements.push({ tag: bytes[at]!, content: bytes.subarray(start, end) });
    at = end;
  }
  return elements;
}

const inside = (element: Element | undefined): Element[] => (element === undefined ? [] : elementsIn(element.content));

/** RFC 9773, 4.1. Null: the certificate doesn't name its issuer's key. */
export function certificateId(certificate: string): string | null {
  const fields = inside(inside(elementsIn(new X509Certificate(certificate).raw)[0])[0]);
  const extensions = inside(inside(fields.find(({ tag }) => tag === EXTENSIONS))[0]).map(inside);
  const value = extensions.find(([id]) => id?.content.equals(AUTHORITY_KEY_ID))?.at(-1);
  const key = inside(inside(value)[0]).find(({ tag }) => tag === KEY_IDENTIFIER);
  const serial = fields.find(({ tag }) => tag === INTEGER)!;
  return key === undefined ? null : [key, serial].map(({ content }) => content.toString("base64url")).join(".");
}

async function getJson(url: string, ca: string | undefined, signal: AbortSignal): Promise<{ body: unknown; retryAfter: string }> {
  const over = linkedController(signal, AbortSignal.timeout(ANSWER_MS));
  const options = { ...connectionTo(url, ca, over.signal), headers: { "User-Agent": "weft" } };
  try {
    const answer = await responseTo(request(url, options));
    const text = (await consumeUpTo(answer, BODY_MAX))?.toString();
    if (text === undefined) throw new Error(`the answer of ${url} is too long`);
    if (answer.statusCode !== 200) throw new Error(`${url} answers with status ${answer.statusCode}`);
    return { body: JSON.parse(text), retryAfter: answer.headers["retry-after"] ?? "" };
  } finally {
    over.abort();
  }
}

const directoryAnswer = z.object({ renewalInfo: z.string().optional() });
const windowAnswer = z.object({ suggestedWindow: z.object({ start: z.string(), end: z.string() }) });

/** Throws if the answer has no valid window. `retryAfter`: the header, with seconds or a date. */
export function readWindow(body: unknown, retryAfter: string, nowMs: number): RenewalWindow {
  const { start = "", end = "" } = windowAnswer.safeParse(body).data?.suggestedWindow ?? {};
  const [startMs, endMs] = [Date.parse(start), Date.parse(end)];
  if (!(startMs < endMs)) throw new Error("the answer has no valid suggestedWindow");
  const waitMs = /^\d+$/.test(retryAfter) ? Number(retryAfter) * 1000 : Date.parse(retryAfter) - nowMs;
  return { startMs, endMs, askAfterMs: Number.isNaN(waitMs) ? null : waitMs };
}

/** Null: the authority doesn't offer this. `root`: the file with the root of the directory's own certificate; null: Node's roots. */
export async function askWindow(
  certificate: string,
  { directory, root, signal }: { readonly directory: string; readonly root: string | null; readonly signal: AbortSignal },
): Promise<RenewalWindow | null> {
  const ca = root === null ? undefined : await readFile(root, "utf8");
  const { renewalInfo } = directoryAnswer.parse((await getJson(directory, ca, signal)).body);
  const id = certificateId(certificate);
  if (renewalInfo === undefined || id === null) return null;
  const { body, retryAfter } = await getJson(`${renewalInfo.replace(/\/$/, "")}/${id}`, ca, signal);
  return readWindow(body, retryAfter, Date.now());
}
