// `weft connections --since`, and the notices in `weft status`.
import { afterAll, beforeAll, expect, it } from "vitest";
import { type CliResult, cli } from "../../../support/cli.ts";
import { type ServedApi, serveApi } from "../../../support/fakes/api.ts";
import { call, failed, visit } from "../../../support/map/sightings.ts";

let api: ServedApi;
const weft = (...argv: string[]): Promise<CliResult> => cli(argv, { socketPath: api.socketPath });

/** Containers are observed until then. */
function observeUntil(time: string): void {
  for (let ms = Date.parse(api.clock.now); ms <= Date.parse(time); ms += 15_000) {
    api.clock.now = new Date(ms).toISOString();
    api.history.tick();
  }
}

beforeAll(async () => {
  api = await serveApi();
  const { history, clock } = api;
  for (const one of [call, visit]) history.add(one("shop/app", "shop/db", 5432));
  history.add(call("shop/worker", "shop/db", 5432, failed("closed")));
  history.add(visit("shop/worker", "shop/db", 5432, failed("refused")));
  history.add(call("blog/web", "cdn.evil.example", 443));
  observeUntil("2026-01-31T13:00:00.000Z");
  clock.now = "2026-01-31T15:00:00.000Z";
  observeUntil("2026-02-02T12:00:00.000Z");
  history.add(visit("93.184.216.34", "shop/db", 5432));
  history.add(call("shop/app", "drop.example", 0, { ...failed("refused"), protocol: "" }));
  for (let n = 1; n <= 5; n++) history.add(call("blog/web", `192.168.1.${n}`, 22, failed("unanswered")));
});
afterAll(() => api.close());

it("shows each pair of a project once, and what the record lacks", async () => {
  const { code, stdout, stderr } = await weft("connections", "--since", "7d", "shop");
  expect(stdout.split("\n")).toEqual([
    "CLIENT       SERVER        PORT      COUNT   SENT  RECEIVED  FIRST  LAST  RESULT",
    "internet     shop/db       5432/tcp      1  100 B    2.0 kB  0s     0s    ok",
    "shop/app     drop.example  lookup        0    0 B       0 B  0s     0s    refused",
    "shop/app     shop/db       5432/tcp      1  100 B    2.0 kB  2d     2d    ok",
    "shop/worker  shop/db       5432/tcp      0    0 B       0 B  2d     2d    refused",
    "",
  ]);
  expect(stderr).toMatch(/^weft: the history only goes back to 2026-0\S+ \S+, 2d ago\nweft: nothing was recorded for 2h from 2026-/);
  expect(code).toBe(0);
});

it("answers whether a domain was reached", async () => {
  const { stdout } = await weft("connections", "--since", "90d", "evil.example", "--format", "json");
  expect(JSON.parse(stdout)).toMatchObject([{ Client: "blog/web", Server: "cdn.evil.example", Port: 443, Connections: 1, Result: "ok" }]);
  expect(await weft("connections", "--since", "1d", "evil.example")).toMatchObject({
    stdout: "No connection of or to evil.example was recorded in the last 1d.\n",
    stderr: expect.stringMatching(
      /^weft: the history doesn't cover pods, .*own programs\nweft: a sandbox that asks DNS servers itself.*\nweft: servers are only kept by the name that a container looked up.*CNAME\)\n$/,
    ),
  });
  expect((await weft("connections", "--since", "2026-01-01", "other.example")).stdout).toContain("recorded in the last 2d.");
  const json = await weft("connections", "--since", "90d", "93.184.216.34", "--format", "json");
  expect(json.stdout).toBe("[]\n");
  expect(json.stderr).toMatch(/only goes back.*nothing was recorded.*only kept by name/s);
});

it.each(["7", "0d", "1w", "2026-02-30", "2999-01-01", ""])("refuses --since %j", async (since) => {
  const { code, stderr } = await weft("connections", "--since", since);
  expect([code, stderr]).toEqual([2, expect.stringContaining(`a duration (12h, 7d) or a past date (2026-01-31), not "${since}"`)]);
});

it.each(["--follow", "--cluster"])("refuses --since with %s", async (flag) => {
  expect(await weft("connections", "--since", "7d", flag)).toMatchObject({ code: 2, stderr: expect.stringContaining("can't be combined") });
});

it("lists the last day's notices in the status, which has no warning for them, and so tells no other host", async () => {
  const lines = (await weft("status")).stdout.split("\n").filter((line) => line.startsWith("new "));
  expect(lines).toHaveLength(6);
  expect(lines[0]).toMatch(/^new +blog\/web tried to reach 192.168.1.5 on 22\/tcp: no answer \(.* ago\)$/);
  expect(lines[5]).toContain("and 2 more in the last day: see `weft connections --since 1d --new`");
  const status = JSON.parse((await weft("status", "--format", "json")).stdout);
  expect(status).toMatchObject({ NoticeCount: 7, Warnings: [], Diagnostics: [] });
  expect(status.Notices.at(-1)).toMatchObject({ Text: "the internet reached shop/db on 5432/tcp", Client: "internet" });
});

it("lists just the notices with the command that the status names", async () => {
  api.history.add(call("shop/app", "shop/db", 5432));
  const rows = async (...more: string[]): Promise<string[]> =>
    (await weft("connections", "--since", "1d", "-q", ...more)).stdout.trim().split("\n");
  expect(await rows()).toContain("shop/app shop/db 5432/tcp");
  expect(await rows("--new")).toEqual((await rows()).filter((row) => row !== "shop/app shop/db 5432/tcp"));
  expect(await weft("connections", "--new")).toMatchObject({ code: 2, stderr: expect.stringContaining("add --since 1d") });
});

it("says which names are a guess, until a connection was certainly for them", async () => {
  const notes = async (): Promise<string> => (await weft("connections", "--since", "1d", "a.example")).stderr;
  api.history.add(call("blog/web", "a.example", 443, { sharedAddress: "198.51.100.9" }));
  expect(await notes()).toContain("the rows of a.example are a guess");
  expect((await weft("status")).stdout).toContain("blog/web reached 198.51.100.9 (an address with several names) on 443/tcp");
  api.history.add(call("blog/web", "a.example", 443));
  expect(await notes()).toBe("");
});

it("says in the statistics where the traffic of other containers is", async () => {
  expect((await weft("stats")).stderr).toContain("only Weft's networks: `weft connections --since 1d NAME`");
  expect((await weft("stats", "--format", "json")).stderr).toBe("");
});

it("says so while no containers are observed", async () => {
  api.clock.now = "2026-02-02T12:30:00.000Z";
  expect((await weft("connections", "--since", "1h", "evil.example")).stderr).toContain(
    "no containers have been observed for the last 30m",
  );
});
