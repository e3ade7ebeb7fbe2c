// The history's file: what is in it, what happens if it is damaged, and how often it is written.
// @needs gzip
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { deleteHistory, historyPath, readHistory, writeHistory } from "../../../src/history/file.ts";
import { DAY_MS, History } from "../../../src/history/history.ts";
import { DAILY_BYTES, Saver } from "../../../src/history/saver.ts";
import { call, failed, visit } from "../../support/map/sightings.ts";

describe("the file", () => {
  let [folder, path] = ["", ""];
  let history: History;
  const replaced = (from: string, to: string) => (bytes: Buffer) => gzipSync(gunzipSync(bytes).toString().replace(from, to));

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
    path = historyPath(folder);
    history = new History(Date.now);
    history.add(call("shop/app", "api.example", 443));
    history.add(visit("93.184.216.34", "shop/app", 8000));
    writeFileSync(`${path}.new`, "left by a crash", { mode: 0o666 });
    await writeHistory(path, history.contents());
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it("is private, has no public client, and comes back as it was", async () => {
    expect([readdirSync(folder), statSync(path).mode & 0o777]).toEqual([["history.gz"], 0o600]);
    const text = execFileSync("gzip", ["-dc", path], { encoding: "utf8" });
    expect(text).toContain("api.example");
    expect(text).not.toContain("93.184");
    expect(await readHistory(path, expect.unreachable)).toEqual(history.contents());
  });

  it.each<[string, (bytes: Buffer) => Buffer]>([
    ["empty", () => Buffer.alloc(0)],
    ["cut off", (bytes) => bytes.subarray(0, -9)],
    ["zeroed", (bytes) => bytes.fill(0, 40, 80)],
    ["not JSON", () => gzipSync("{")],
    ["of a later format", replaced('"format":1', '"format":2')],
    ["with a time that is no date", replaced('"refusedMs":0', '"refusedMs":1e30')],
  ])("is set aside if it is %s", async (_, damage) => {
    writeFileSync(path, damage(readFileSync(path)));
    const warnings: string[] = [];
    expect(await readHistory(path, (text) => warnings.push(text))).toBeUndefined();
    expect(warnings).toEqual([expect.stringContaining(`cannot read the history ${path}`)]);
    expect(readdirSync(folder)).toEqual(["history.gz.damaged"]);
    await deleteHistory(path);
    expect(readdirSync(folder)).toEqual([]);
  });

  it("of 0.5.0 opens whole, and doesn't claim to cover the sandboxes of its time", async () => {
    const times = { firstMs: 1000, lastMs: 2000 };
    const services = [{ name: "media/app", ...times, postedMs: 0, isStartRecorded: true }];
    const head = { format: 1, fromMs: 1000, untilMs: 2000, greeted: "", gaps: [], services };
    const old = { ...times, workedMs: 2000, refusedMs: 0, noticedMs: 0, result: "ok" };
    const rows = Array.from({ length: 230 }, (_, n) => ({ ...call("media/app", `93.0.0.${n}`, 20_000 + n), ...old }));
    writeFileSync(path, gzipSync([head, ...rows].map((one) => `${JSON.stringify(one)}\n`).join("")));
    const contents = new History(() => 5000, await readHistory(path, expect.unreachable)).contents();
    expect(contents).toEqual({ fromMs: 1000, sandboxesFromMs: 2000, untilMs: 2000, greeted: "", gaps: [], services, rows });
    expect(new History(() => 9000, contents).contents().sandboxesFromMs).toBe(2000);
  });

  it("without the events of its notices still has these notices", async () => {
    history.add(call("shop/app", "blog.example", 443, failed("refused")));
    await writeHistory(path, { ...history.contents(), rows: history.contents().rows.map(({ notice: _, ...row }) => row) });
    expect(history.notices()).toHaveLength(2);
    expect(new History(Date.now, await readHistory(path, expect.unreachable)).notices()).toEqual(history.notices());
  });

  it("isn't trusted with names", async () => {
    writeFileSync(path, replaced("api.example", "\\u001b[2J")(readFileSync(path)));
    const { rows } = new History(Date.now, await readHistory(path, expect.unreachable)).contents();
    expect(rows.map(({ peer }) => peer.name)).toEqual(["", ""]);
  });

  it("stays if the next one can't be written", async () => {
    const before = readFileSync(path);
    mkdirSync(`${path}.new`);
    await expect(writeHistory(path, history.contents())).rejects.toThrow(`cannot write ${path}`);
    expect(readFileSync(path)).toEqual(before);
  });
});

describe("saving", () => {
  const CHECK_MS = 5000;
  /** Returns the seconds at which a file of this size is written. */
  async function savesIn(ms: number, bytes: number, each: (history: History, second: number) => void): Promise<number[]> {
    let nowMs = 0;
    const history = new History(() => nowMs + 1);
    const saves: number[] = [];
    const write = async (): Promise<number> => saves.push(nowMs / 1000) && bytes;
    const saver = new Saver(history, write, () => nowMs);
    for (; nowMs < ms; nowMs += CHECK_MS) {
      each(history, nowMs / 1000);
      await saver.saveIfDue();
    }
    return saves;
  }

  it("is immediate for a new row, and waits a quarter of an hour for counts", async () => {
    const saves = await savesIn(2000_000, 20e3, (history, second) => history.add(call("shop/app", "api.example", second < 60 ? 443 : 80)));
    expect(saves).toEqual([0, 60, 960, 1860]);
  });

  it.each([20e3, 800e3])("keeps to its budget with %i bytes and constant news", async (bytes) => {
    const saves = await savesIn(DAY_MS, bytes, (history) => history.news++);
    expect(saves.length * bytes).toBeLessThan(1.1 * DAILY_BYTES);
    expect(saves.at(-1)).toBeGreaterThan(DAY_MS / 1000 - 1800);
  });

  it("writes nothing on a host without containers", async () => {
    expect(await savesIn(2000_000, 1, (history) => history.tick())).toEqual([]);
  });

  it("keeps reporting a failure, and tries again after a minute", async () => {
    let [nowMs, writes] = [0, 0];
    const history = new History(Date.now);
    const write = async (): Promise<number> => (++writes === 1 ? Promise.reject(new Error("disk full")) : 1);
    const saver = new Saver(history, write, () => nowMs);
    history.present("shop/db", true);
    for (; nowMs < 60_000; nowMs += CHECK_MS) await expect(saver.saveIfDue()).rejects.toThrow("disk full");
    await saver.saveIfDue();
    expect(writes).toBe(2);
  });
});
