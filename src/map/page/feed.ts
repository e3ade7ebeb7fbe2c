// Reads the lines of JSON from `weft map`, and asks again when they end, because the daemon may have been replaced.
import type { MapLine } from "../line.ts";

export type FeedState = "waiting" | "no secret";

const AGAIN_MS = 1000;
const KEY = "weft-map";

/** Returns the secret from the address, and removes it from the address bar. It still works after a reload. */
export function takeSecret(): string {
  const given = location.hash.slice(1);
  // Views begin with a slash (views.ts).
  if (given !== "" && !given.startsWith("/")) {
    sessionStorage.setItem(KEY, given);
    history.replaceState(null, "", location.pathname);
  }
  return sessionStorage.getItem(KEY) ?? "";
}

async function* linesOf(body: ReadableStream<Uint8Array>): AsyncGenerator<MapLine> {
  const reader = body.pipeThrough(new TextDecoderStream() as ReadableWritablePair<string, Uint8Array>).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop()!;
    for (const line of lines) yield JSON.parse(line) as MapLine;
  }
}

/** Runs until the page is closed, or has no valid secret. `onState` also gets the reason. */
export async function follow(
  secret: string,
  onLine: (line: MapLine) => void,
  onState: (state: FeedState, reason: string) => void,
): Promise<void> {
  for (;;) {
    let reason = "`weft map` has stopped: start it again, and open the address that it prints";
    try {
      const { status, body } = await fetch("connections", { headers: { Authorization: `Bearer ${secret}` }, cache: "no-store" });
      if (status === 401) return onState("no secret", "");
      for await (const line of linesOf(body!)) {
        if (line.error !== undefined) reason = line.error;
        else onLine(line);
      }
    } catch {
      // The reason above still applies.
    }
    onState("waiting", reason);
    await new Promise((done) => setTimeout(done, AGAIN_MS));
  }
}
