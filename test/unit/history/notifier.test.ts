// Notices for the setting notify.url, with a server on loopback.
import { spawn } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type Server } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { text as textOf } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { ErrorNotices, type Trouble } from "../../../src/history/error-notices.ts";
import { DAY_MS, History } from "../../../src/history/history.ts";
import { Notifier, type NotifierOptions } from "../../../src/history/notifier.ts";
import { post } from "../../../src/history/post.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";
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
let store: MemoryStore;
let errors: ErrorNotices;
/** Null: they are unknown. */
let troubles: Trouble[] | null;

const notifierFor = (send: NotifierOptions["send"], of: History | null = history): Notifier =>
  new Notifier({ url, history: of, errors: { due: () => errors.due(nowMs) }, nodeName: () => "db-1", nowMs: () => nowMs, send });

async function restart(): Promise<void> {
  errors = await ErrorNotices.open(store, () => troubles);
  history = new History(() => nowMs, history.contents());
  const send = (message: Parameters<typeof post>[1]): Promise<void> => post(url, message, stopping.signal);
  notifier = notifierFor(send);
}

/** Returns the texts that arrive after this time, without the advice below a blank line. */
async function after(ms: number): Promise<string[]> {
  nowMs += ms;
  received = [];
  await notifier.postIfDue();
  return received.map(({ text }) => text.split("\n\n")[0]!);
}
const refuse = (service: string, name: string): void => history.add(call(service, name, 443, failed("refused")));

beforeEach(async () => {
  [status, nowMs, stopping] = [200, Date.parse("2026-03-01T00:00:00Z"), new AbortController()];
  [store, troubles] = [new MemoryStore(), []];
  server = createServer(async (request, response) => {
    received.push({ url: request.url!, headers: request.headers, text: await textOf(request) });
    if (status !== null) response.writeHead(status, { Location: "/elsewhere" }).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  url = new URL(`http://:tk_secret@127.0.0.1:${(server.address() as AddressInfo).port}/secret-topic?priority=4`);
  history = new History(() => nowMs);
  await restart();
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

it("ends a message with the advice for each kind of notice in it", async () => {
  const adviceAfter = async (): Promise<string[]> => {
    await after(5000);
    return received[0]!.text.split("\n\n")[1]!.split("\n");
  };
  history.add(call("shop/app", "api.example", 443));
  history.add(visit("93.184.216.34", "shop/db", 5432));
  expect(await adviceAfter()).toEqual([expect.stringContaining("publish it on 127.0.0.1")]);
  nowMs += 2 * DAY_MS;
  history.add(call("shop/app", "pool.example", 3333));
  refuse("blog/web", "evil.example");
  expect(await adviceAfter()).toEqual([
    expect.stringContaining("--no-deps app` in the folder of shop"),
    expect.stringContaining("`weft drops blog/web`"),
  ]);
});

it("keeps a container's name on its line", async () => {
  refuse("shop/a\npp\u001b[2J\u202e", "evil.example");
  expect(await after(5000)).toEqual(["shop/a_pp__2J_ tried to reach evil.example on 443/tcp: refused"]);
});

it("posts a service's next notice after a minute, and repeats nothing after a restart", async () => {
  refuse("shop/app", "one.example");
  expect(await after(5000)).toHaveLength(1);
  refuse("shop/app", "two.example");
  refuse("shop/db", "three.example");
  expect(await after(5000)).toEqual(["shop/db tried to reach three.example on 443/tcp: refused"]);
  expect(await after(55_000)).toEqual(["shop/app tried to reach two.example on 443/tcp: refused"]);
  refuse("shop/app", "four.example");
  await restart();
  expect(await after(5000)).toEqual(["shop/app tried to reach four.example on 443/tcp: refused"]);
  expect(await after(3_600_000)).toEqual([]);
});

it("slows a service that keeps finding new servers to one message an hour, but not its first refusal", async () => {
  history.add(call("news/app", "first.example", 443));
  nowMs += 2 * DAY_MS;
  const postedMinutes: number[] = [];
  for (let minute = 0; minute < 90; minute++) {
    if (minute === 0 || minute > 83 || postedMinutes.at(-1) === minute - 1) history.add(call("news/app", "feed.example", 1000 + minute));
    if ((await after(60_000)).length > 0) postedMinutes.push(minute);
  }
  expect(postedMinutes).toEqual([0, 1, 6, 21, 81]);
  refuse("news/app", "evil.example");
  expect(await after(5000)).toEqual([expect.stringContaining("and 3 more")]);
  expect(received[0]!.text).toContain("news/app tried to reach evil.example on 443/tcp: refused");
});

it("lets a new problem wait minutes, not an hour, after a burst of others", async () => {
  for (let n = 0; n < 9; n++) {
    troubles = [...troubles!, trouble("restart-failed", `failure ${n}`, `${n}`)];
    expect(await after(5000)).toHaveLength(n < 8 ? 1 : 0);
  }
  expect(await after(7 * MINUTE_MS)).toEqual(["failure 8: fix it"]);
});

it("posts a refusal as one, although the name was allowed while the notice waited", async () => {
  status = 500;
  history.add({ ...call("news/app", "blog.example", 0, failed("refused")), protocol: "" });
  await after(5000);
  history.answered("news/app", "blog.example");
  status = 200;
  await restart();
  expect(await after(5000)).toEqual(["news/app tried to look up blog.example: refused"]);
});

it("stays within ntfy's limits of 4,096 bytes a message and 250 messages a day", async () => {
  const texts: string[] = [];
  const counting = notifierFor(async ({ text }) => void texts.push(text));
  for (let n = 0; n < 1000; n++) refuse(`p${n % 100}/web`, `${"x".repeat(60)}.${"y".repeat(60)}.site-${n}.example`);
  for (let n = 0; n < DAY_MS / 120_000; n++) {
    refuse(`job-${n}`, "api.example");
    nowMs += 120_000;
    await counting.postIfDue();
  }
  expect(texts[0]).toMatch(/\nand 9\d\d more: weft connections --since 1d --new\n\n/);
  expect(Math.max(...texts.map((text) => Buffer.byteLength(text)))).toBeLessThan(4096);
  // The first burst, and then eight in each hour.
  expect(texts).toHaveLength(7 + 8 * 24);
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

const trouble = (code: string, text: string, object = ""): Trouble => ({
  code,
  object,
  text,
  message: `${text}: fix it`,
  isError: true,
  isAccepted: false,
});
const warning = (code: string, text: string, object = ""): Trouble => ({ ...trouble(code, text, object), isError: false });
const MINUTE_MS = 60_000;

it("posts an error that lasts two minutes, once, and then its end", async () => {
  troubles = [trouble("disk-full", "the disk is full")];
  expect([await after(5000), await after(MINUTE_MS), await after(MINUTE_MS)]).toEqual([[], [], ["the disk is full: fix it"]]);
  expect(received).toMatchObject([{ headers: { title: "Weft on db-1: an error", tags: "rotating_light" } }]);
  troubles = [trouble("disk-full", "the disk is still full")];
  expect([await after(5000), await after(DAY_MS)]).toEqual([[], []]);
  troubles = [];
  expect([await after(5000), await after(MINUTE_MS)]).toEqual([[], ["ended: the disk is full"]]);
  expect(received).toMatchObject([{ headers: { title: "Weft on db-1: an error ended", tags: "white_check_mark" } }]);
  expect(await after(DAY_MS)).toEqual([]);
});

it("posts nothing about a host that is only down for a reboot, however often", async () => {
  for (let reboots = 0; reboots < 5; reboots++) {
    troubles = [trouble("host-down", "host b doesn't answer", "b")];
    expect([await after(5000), await after(MINUTE_MS)]).toEqual([[], []]);
    troubles = [];
    expect(await after(5000)).toEqual([]);
  }
});

it("posts refused settings at once, also without the history, and the next daemon posts their end", async () => {
  troubles = [trouble("settings-refused", "log.levle is unknown")];
  notifier = notifierFor((message) => post(url, message, stopping.signal), null);
  expect(await after(0)).toEqual(["log.levle is unknown: fix it"]);
  await restart();
  expect(await after(5000)).toEqual([]);
  troubles = null;
  await restart();
  expect([await after(5000), await after(DAY_MS)]).toEqual([[], []]);
  troubles = [];
  expect([await after(5000), await after(MINUTE_MS)]).toEqual([[], ["ended: log.levle is unknown"]]);
});

it("posts an error once the server accepts it, although the store can't be written", async () => {
  store.commit = () => Promise.reject(new Error("read-only file system"));
  [status, troubles] = [500, [trouble("restart-failed", "no new daemon")]];
  expect(await after(5000)).toHaveLength(1);
  status = 200;
  expect([await after(MINUTE_MS), await after(MINUTE_MS)]).toEqual([["no new daemon: fix it"], []]);
});

it("puts many errors into one message, which new connections can't crowd out", async () => {
  for (let n = 0; n < 20; n++) {
    refuse(`job-${n}`, "api.example");
    await after(5000);
  }
  troubles = Array.from({ length: 30 }, (_, n) => trouble("certificate-failed", "x".repeat(2000), `site-${n}`));
  await after(5000);
  const [text = ""] = await after(2 * MINUTE_MS);
  expect(text.split("\n").at(-1)).toBe("and 27 more like this, for site-3, site-4, site-5 and 24 others: weft status");
  expect(Buffer.byteLength(text)).toBeLessThan(4096);
  expect(await after(5000)).toEqual([]);
});

it("names each of many different problems with its whole advice, errors first", async () => {
  troubles = Array.from({ length: 12 }, (_, n) => (n < 11 ? warning : trouble)(`code-${n}`, `${n} ${"é".repeat(700)}`));
  await after(5000);
  const texts = await after(2 * MINUTE_MS);
  expect(received).toMatchObject([{ headers: { title: "Weft on db-1: an error and a warning" } }]);
  for (let n = 0; n < 6; n++) texts.push(...(await after(5000)));
  expect(texts.flatMap((text) => text.split("\n")).sort()).toEqual(troubles.map(({ message }) => message).sort());
  expect(Math.max(...texts.map((text) => Buffer.byteLength(text)))).toBeLessThan(4096);
});

it("puts problems that begin within half a minute into one message", async () => {
  troubles = [];
  for (const name of ["a", "b", "c"]) {
    troubles = [...troubles, warning("domain-bypassed", name, name)];
    await after(name === "c" ? MINUTE_MS : 10_000);
  }
  expect(await after(50_000)).toEqual(["a: fix it\nb: fix it"]);
  expect(await after(70_000)).toEqual(["c: fix it"]);
});

it("joins ends in the same way, and leaves room for a new problem after many of them", async () => {
  troubles = Array.from({ length: 12 }, (_, n) => trouble("restart-failed", `failure ${n}`, `${n}`));
  await after(5000);
  const cure = (ms: number): Promise<string[]> => {
    troubles = troubles!.slice(1);
    return after(ms);
  };
  expect([await cure(5000), await cure(20_000), await after(40_000)]).toEqual([[], [], ["ended: failure 0\nended: failure 1"]]);
  while (troubles.length > 0) await cure(2 * MINUTE_MS);
  troubles = [trouble("settings-refused", "a new one")];
  expect(await after(5000)).toEqual(["a new one: fix it"]);
});

it("doesn't post the end of a problem that another one only hides", async () => {
  const certificate = trouble("domain-certificate", "no certificate", "shop.example.com");
  const lasting = async (...present: Trouble[]): Promise<string[]> => {
    troubles = present;
    return [...(await after(5000)), ...(await after(2 * MINUTE_MS)), ...(await after(2 * MINUTE_MS))];
  };
  expect(await lasting(certificate)).toEqual(["no certificate: fix it"]);
  expect(await lasting(trouble("firewall-blocks-port", "ufw", "80/tcp"))).toEqual(["ufw: fix it"]);
  expect(await lasting(certificate)).toEqual(["ended: ufw"]);
  expect(await lasting()).toEqual(["ended: no certificate"]);
});

it("leaves room for new connections among many problems", async () => {
  for (let n = 0; n < 12; n++) {
    troubles = [...troubles!, trouble("restart-failed", `failure ${n}`, `${n}`)];
    await after(5000);
  }
  refuse("shop/app", "evil.example");
  expect(await after(5000)).toEqual([expect.stringContaining("evil.example")]);
});

it("says nothing more of a warning that is accepted, and posts it again when it is restored", async () => {
  const bypassed = warning("domain-bypassed", "port 8080 is open", "shop/web");
  troubles = [bypassed];
  expect([await after(5000), await after(2 * MINUTE_MS)]).toEqual([[], ["port 8080 is open: fix it"]]);
  troubles = [{ ...bypassed, isAccepted: true }];
  await after(5000);
  troubles = [];
  await restart();
  expect([await after(5000), await after(DAY_MS)]).toEqual([[], []]);
  troubles = [bypassed];
  expect([await after(5000), await after(2 * MINUTE_MS)]).toEqual([[], ["port 8080 is open: fix it"]]);
  troubles = [];
  expect([await after(5000), await after(MINUTE_MS)]).toEqual([[], ["ended: port 8080 is open"]]);
  expect(received).toMatchObject([{ headers: { title: "Weft on db-1: a warning ended" } }]);
});

it("neither ends nor repeats an error that was posted under another name of its object", async () => {
  await store.commit({ puts: [{ key: "notices/errors", value: { "labels-refused shop-web-1": "bad label" } }] });
  troubles = [trouble("labels-refused", "bad label", "shop/web")];
  await restart();
  expect([await after(5000), await after(DAY_MS)]).toEqual([[], []]);
  troubles = [];
  expect([await after(5000), await after(MINUTE_MS)]).toEqual([[], ["ended: bad label"]]);
});

/** Accepts no connection until it gets input. Its queue holds two, and the kernel ignores the SYNs of others. */
const BUSY_SERVER = `const server = http.createServer((_, response) => response.end());
server.listen({ host: "127.0.0.1", port: 0, backlog: 1 }, () => {
  fs.writeSync(1, String(server.address().port));
  fs.readSync(0, Buffer.alloc(1));
});`;

it("reaches a server that takes a second to connect to, although its last address doesn't work", async () => {
  const child = spawn(process.execPath, ["-e", BUSY_SERVER]);
  onTestFinished(() => void child.kill());
  const port = Number(String(await once(child.stdout, "data")));
  for (const _ of ["first", "second"]) {
    const queued = connect(port, "127.0.0.1").on("error", () => {});
    onTestFinished(() => void queued.destroy());
    await once(queued, "connect");
  }
  const addresses = ["127.0.0.1", "127.0.0.2"].map((address) => ({ address, family: 4 }));
  const lookup = vi.spyOn(dns, "lookup").mockImplementation((...words: unknown[]) => {
    process.nextTick(words.at(-1) as () => void, null, addresses);
  });
  onTestFinished(() => lookup.mockRestore());
  const posted = post(new URL(`http://distant.test:${port}/`), { title: "a", tag: "b", text: "c" }, stopping.signal);
  // The first SYN must have been ignored by then.
  await Promise.all([posted, sleep(300).then(() => child.stdin.write("\n"))]);
});
