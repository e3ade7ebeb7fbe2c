// Revokes a certificate whose key is stolen (RFC 8555, 7.6).
//
// The request is signed with the certificate's own key. So it needs no account, which the thief may have taken over. Let's Encrypt also
// takes that as proof of the compromise, and never certifies the key again.
import { X509Certificate } from "node:crypto";
import { z } from "zod";
import { type AcmeServer, ask, jwkOf, poster } from "./acme-client.ts";
import type { Pair } from "./rows.ts";

/** RFC 5280, 5.3.1 */
const KEY_COMPROMISE = 1;
/** With these, the CA doesn't know the certificate, or doesn't let its key revoke it. */
const REFUSALS = [400, 401, 403, 404];

const directoryAnswer = z.object({ newNonce: z.string(), revokeCert: z.string().optional() });

/** Returns null once the certificate is revoked, or why the CA won't do that. Rejects if a later attempt may succeed. */
export async function revokeCertificate(server: AcmeServer, { certificate, key }: Pair): Promise<string | null> {
  const urls = directoryAnswer.safeParse((await ask(server, server.directory)).body).data;
  if (urls === undefined) throw new Error(`${server.directory} doesn't answer with an ACME directory`);
  if (urls.revokeCert === undefined) return `${server.directory} offers no revocation`;
  const post = await poster(server, urls.newNonce);
  const payload = { certificate: new X509Certificate(certificate).raw.toString("base64url"), reason: KEY_COMPROMISE };
  const { status, problem, detail } = await post(urls.revokeCert, key, { jwk: jwkOf(key) }, payload);
  if (status === 200 || problem === "alreadyRevoked") return null;
  if (REFUSALS.includes(status) && !["", "badNonce", "rateLimited"].includes(problem)) return detail;
  throw new Error(detail);
}
