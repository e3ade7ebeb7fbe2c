// Notices for the setting notify.url, with a server on loopback.
import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { text as textOf } from "node:stream/consumers";
import { afterEach, beforeEach, expect, it } from "vitest";
import { DAY_MS, History } from "../../../src/history/history.ts";
import { Notifier, post } from "../../../src/history/notifier.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { call, failed, visit } from "../../support/map/sightings.ts";

let server: Server;
let received: { url: string; headers: IncomingHttpHeaders; text: string }[];
/** Null: the server doesn't answer. */
let status: number | null;
let nowMs: number;
let url: URL;
let history: History;
let notifier: Notifier;
let stopping: AbortController;

function restart(): void {
  history = new History(() => nowMs, history.contents());
  const send = (message: Parameters<typeof post>[1]): Promise<void> => post(url, message, stopping.signal);
  notifier = new Notifier(history, url, () => "db-1", send);
}

/** Returns the texts that arrive after this time. */
async function after(ms: number): Promise<string[]> {
  nowMs += ms;
  received = [];
  await notifier.postIfDue();
  return received.map(({ text }) => text);
}
const refuse = (service: string, name: string): void => history.add(call(service, name, 443, failed("refused")));

beforeEach(async () => {
  [status, nowMs, stopping] = [200, Date.parse("2026-03-01T00:00:00Z"), new AbortController()];
  server = createServer(async (request, response) => {
    received.push({ url: request.url!, headers: request.headers, text: await textOf(request) });
    if (status !== null) response.writeHead(status, { Location: "/elsewhere" }).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  url = new URL(`http://:tk_secret@127.0.0.1:${(server.address() as AddressInfo).port}/secret-topic?priority=4`);
  history = new History(() => nowMs);
  restart();
  expect(await after(0)).toEqual([expect.stringContaining("will arrive here")]);
});
afterEach(() => void server.close());

it("posts plain text with a title and the URL's token", async () => {
  history.add(visit("93.184.216.34", "shop/db", 5432));
  refuse("shop/app", "evil.example");
  expect(await after(5000)).toEqual(["the internet reached shop/db on 5432/tcp\nshop/app tried to reach evil.example on 443/tcp: refused"]);
  const headers = { title: "Weft on db-1: 2 new connections", tags: "warning", authorization: `Basic ${btoa(":tk_secret")}` };
  expect(received).toMatchObject([{ url: "/secret-topic?priority=4", headers }]);
});

it("holds a service's further notices for an hour, also across a restart, and repeats nothing", async () => {
  refuse("shop/app", "one.example");
  expect(await after(5000)).toHaveLength(1);
  refuse("shop/app", "two.example");
  refuse("shop/db", "three.example");
  restart();
  expect(await after(5000)).toEqual(["shop/db tried to reach three.example on 443/tcp: refused"]);
  expect(await after(3_600_000)).toEqual(["shop/app tried to reach two.example on 443/tcp: refused"]);
  expect(await after(3_600_000)).toEqual([]);
});

it("stays within ntfy's limits of 4,096 bytes a message and 250 messages a day", async () => {
  const texts: string[] = [];
  const counting = new Notifier(history, url, String, async ({ text }) => void texts.push(text));
  for (let n = 0; n < 1000; n++) refuse(`p${n % 100}/web`, `${"x".repeat(60)}.${"y".repeat(60)}.site-${n}.example`);
  for (let n = 0; n < DAY_MS / 120_000; n++) {
    refuse(`job-${n}`, "api.example");
    nowMs += 120_000;
    await counting.postIfDue();
  }
  expect(texts[0]).toMatch(/\nand 9\d\d more: weft connections --since 1d --new$/);
  expect(Math.max(...texts.map((text) => Buffer.byteLength(text)))).toBeLessThan(4096);
  expect(texts).toHaveLength(240);
});

it.each([403, 302])("warns of status %i without the secrets, and posts the notice once the server accepts it", async (refusal) => {
  status = refusal;
  refuse("shop/app", "evil.example");
  expect([await after(5000), await after(5000)].map(({ length }) => length)).toEqual([1, 0]);
  const accept = async (): Promise<void> => {
    status = 200;
    expect(await after(5000)).toEqual([expect.stringContaining("evil.example")]);
  };
  const shown = await expectRemedy("notify-failed", () => notifier.warnings(), accept);
  expect(shown.text).toBe(`cannot post notices to ${url.host}: it answers with HTTP status ${refusal}`);
  expect(JSON.stringify(shown)).not.toContain("secret");
});

it("doesn't hold up the daemon's stop for a server that never answers", async () => {
  status = null;
  refuse("shop/app", "evil.example");
  const posting = after(5000);
  await once(server, "request").then(([request]) => once(request, "end"));
  stopping.abort();
  await posting;
  expect(history.postedMs("shop/app")).toBe(0);
});
