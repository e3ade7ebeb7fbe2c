// What `weft map` sent to its page on the server of home-server.ts. test/nightly/map-server.test.ts records it.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import type { MapHistory, MapLine } from "../../../src/map/line.ts";

export const RECORDING = join(ROOT, "test/fixtures/map-server.jsonl");

const NEW_SERVERS = ["api.telegram.org", "stats.grafana.org"];

/** The recording lasts minutes, and nothing is new on a history's first day. So this pretends that all but two servers are old. */
const aged = ({ rows }: MapHistory): MapHistory => ({
  rows: rows.map((row) => ({ ...row, isNew: NEW_SERVERS.includes(row.peer) })),
  limits: [],
  isYoung: false,
});

/** Returns the recorded lines, with an older history and a name for the host. */
export function recordedServer(): MapLine[] {
  const texts = readFileSync(RECORDING, "utf8").trim().split("\n");
  return texts.map((text) => {
    const line = JSON.parse(text) as MapLine;
    if (line.host !== undefined) return { host: "homelab" };
    return line.history === undefined ? line : { ...line, history: aged(line.history) };
  });
}
