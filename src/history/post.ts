// Sends one message to the setting notify.url, as plain text with ntfy's headers.
import { once } from "node:events";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import { DISTANT_SERVER } from "../base/distant-servers.ts";

const ANSWER_MS = 15_000;

export interface Message {
  readonly title: string;
  /** ntfy shows it as an emoji. */
  readonly tag: string;
  readonly text: string;
}

/** Throws an error without the URL. A user and password in the URL are sent as basic authentication. Redirects aren't followed. */
export async function post(url: URL, { title, tag, text }: Message, signal: AbortSignal): Promise<void> {
  const headers = { "Content-Type": "text/plain; charset=utf-8", "User-Agent": "weft", Title: title, Tags: tag };
  const options = { ...DISTANT_SERVER, method: "POST", headers, agent: false, signal };
  const request = (url.protocol === "https:" ? httpsRequest : httpRequest)(url, options);
  const timer = setTimeout(() => request.destroy(new Error(`no answer within ${ANSWER_MS / 1000} s`)), ANSWER_MS);
  try {
    request.on("error", () => {}).end(text);
    const [{ statusCode = 0 }] = (await once(request, "response")) as [IncomingMessage];
    if (statusCode < 200 || statusCode > 299) throw new Error(`it answers with HTTP status ${statusCode}`);
  } finally {
    clearTimeout(timer);
    request.destroy();
  }
}
