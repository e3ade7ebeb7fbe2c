// Sends one message to the setting notify.url, as plain text with ntfy's headers.
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { DISTANT_SERVER } from "../base/distant-servers.ts";
import { responseTo } from "../base/http-response.ts";
import { IN_IMAGE } from "../base/platform.ts";

const ANSWER_MS = 15_000;
/** OpenSSL's codes for a certificate that leads to no trusted root. */
const UNKNOWN_AUTHORITY = /^UNABLE_TO_(VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT)|SELF_SIGNED_CERT/;

export interface Message {
  readonly title: string;
  /** ntfy shows it as an emoji. */
  readonly tag: string;
  readonly text: string;
}

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? "";

/** bin/weft starts the Node of Debian's package with this option, so that it reads /etc/ssl/certs. Others may only have built-in roots. */
function howToTrust(): string {
  return process.execArgv.includes("--use-openssl-ca") && !IN_IMAGE
    ? "copy the CA's certificate to /usr/local/share/ca-certificates/notify.crt, run `sudo update-ca-certificates`, and restart the daemon"
    : "start the daemon with the path of the CA's certificate in the environment variable NODE_EXTRA_CA_CERTS";
}

/** Node's own messages about certificates have advice for programmers. */
function reasonFor(error: unknown, { hostname }: URL): string {
  const code = codeOf(error);
  if (UNKNOWN_AUTHORITY.test(code))
    return `its certificate isn't from a CA that this host trusts. If the server has a CA of its own, ${howToTrust()}`;
  if (code === "CERT_HAS_EXPIRED") return "its certificate has expired: renew it, or correct this host's clock";
  if (code === "CERT_NOT_YET_VALID") return "its certificate isn't valid yet: correct the clock of this host or of the server";
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") return `its certificate isn't for ${hostname}: use a name that the certificate has`;
  // If all of a host's addresses fail, only the code says why.
  return (error as Error).message.split("\n")[0] || code;
}

/**
 * Throws an error with one line for the user, without the URL. A user and password in the URL are sent as basic authentication. Redirects
 * aren't followed. `ownRoots`: those of Weft's CA for private names, as PEM, which are trusted beside the system's.
 */
export async function post(url: URL, message: Message, signal: AbortSignal, ownRoots: readonly string[] = []): Promise<void> {
  try {
    await send(url, message, signal).catch((error: unknown) => {
      // The option `ca` replaces the system's roots, so trying Weft's roots takes a second connection. The first has sent nothing.
      if (ownRoots.length === 0 || !UNKNOWN_AUTHORITY.test(codeOf(error))) throw error;
      return send(url, message, signal, [...ownRoots]);
    });
  } catch (error) {
    throw new Error(reasonFor(error, url));
  }
}

async function send(url: URL, { title, tag, text }: Message, signal: AbortSignal, roots?: string[]): Promise<void> {
  const headers = { "Content-Type": "text/plain; charset=utf-8", "User-Agent": "weft", Title: title, Tags: tag };
  const options = { ...DISTANT_SERVER, method: "POST", headers, agent: false, signal, ca: roots };
  const request = (url.protocol === "https:" ? httpsRequest : httpRequest)(url, options);
  const timer = setTimeout(() => request.destroy(new Error(`no answer within ${ANSWER_MS / 1000} s`)), ANSWER_MS);
  try {
    const { statusCode = 0 } = await responseTo(request, text);
    if (statusCode < 200 || statusCode > 299) throw new Error(`it answers with HTTP status ${statusCode}`);
  } finally {
    clearTimeout(timer);
    request.destroy();
  }
}
