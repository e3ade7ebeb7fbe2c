// `weft connections` with readings that the test makes up.
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { WatchedConnection, WatchedDrop } from "../../../../src/datapath/datapath-api.ts";
import { type CliSetting, cli } from "../../../support/cli.ts";
import { type ServedApi, serveApi } from "../../../support/fakes/api.ts";

const BEGIN_MS = Date.parse("2026-03-01T12:00:00Z");
const TCP = 6;
const DB = "10.1.0.9";
const LONG = "2001:db8:1111:2222:3333:4444:5555:6666";

let api: ServedApi;
let domain: string;

beforeEach(async () => {
  api = await serveApi();
  domain = (await weft("network create --subnet 10.1.0.0/24 --subnet fd01::/64 --ipv6 shop")).stdout.trim();
  await weft("network create other");
  await weft("sandbox create --network shop web");
  await weft("service create --network shop store");
  await weft(`sandbox create --network shop,ip=${DB} --service store db`);
});
afterEach(() => api.close());

const weft = (line: string, setting: CliSetting = {}) => cli(line.split(" "), { socketPath: api.socketPath, ...setting });

const connection = (number: number, one: Partial<WatchedConnection> = {}): WatchedConnection => ({
  ...{
    number,
    domain,
    protocol: TCP,
    client: { address: "10.1.0.2", port: 40000 + number },
    server: { address: DB, port: 5432 },
    vip: null,
  },
  ...{ clientBytes: 0, clientPackets: 1, serverBytes: 0, serverPackets: 1, beganMs: BEGIN_MS - 90_000, isOlder: false, hasEnded: false },
  ...one,
});
const drop = (one: Partial<WatchedDrop> = {}): WatchedDrop => ({
  ...{ number: 1, domain, port: "", source: "10.1.0.2", destination: LONG, protocol: TCP, serverPort: 443, isAnswer: false },
  ...{ reason: "isolated", text: "both ports are isolated", packets: 3, lastMs: BEGIN_MS },
  ...one,
});

/** What the daemon reads each second. */
function read(...readings: (readonly (WatchedConnection | WatchedDrop)[])[]): void {
  api.datapath.readings = readings.map((all, second) => ({
    atMs: BEGIN_MS + second * 1000,
    connections: all.flatMap((one) => ("client" in one ? one : [])),
    drops: all.flatMap((one) => ("reason" in one ? one : [])),
    goneDrops: [],
    missedConnections: 0,
    missedDrops: 0,
  }));
}

const busy = (): void =>
  read(
    [connection(1, { clientBytes: 5000 }), connection(2)],
    [connection(1, { clientBytes: 6000, serverBytes: 2_000_000 })],
    [connection(1, { clientBytes: 7000, serverBytes: 4_000_000 }), connection(3, { clientBytes: 1000, beganMs: BEGIN_MS + 1500 }), drop()],
  );

it.each(["--by-project", "--by-project -q"])("%s keeps a label's text on its line", async (options) => {
  const labels = { "com.docker.compose.project": "a\nforged\u202e", "com.docker.compose.service": "b\nforged\x1b[2J" };
  const { containers, sandboxes } = api.controller;
  await containers.attach({
    engine: "docker",
    namespacePath: "/run/docker/netns/job",
    name: "job",
    attach: { network: "shop", ipv4: "10.1.0.7" },
  });
  const described = { name: "job", hostname: "job", labels, aliases: [], network: domain, exposed: [] };
  await containers.describe(sandboxes.inspect("job").sandbox.id, described);
  read([connection(1, { client: { address: "10.1.0.7", port: 40000 } })], [], []);
  const { code, stdout } = await weft(`connections ${options}`);
  expect([code, stdout]).toEqual([0, expect.stringMatching(/b\\nforged/)]);
  expect(stdout).not.toMatch(/^forged|(?!\n)\p{C}/mu);
});

/** Ends the command when it has printed this text. */
const until = (text: string): Pick<CliSetting, "interrupted" | "onOutput"> => {
  const stop = new AbortController();
  let printed = "";
  return {
    interrupted: stop.signal,
    onOutput: (more) => {
      printed += more;
      if (printed.includes(text)) stop.abort();
    },
  };
};

describe("a list", () => {
  it("has a line for all connections of two at one port, and what is broken first", async () => {
    busy();
    expect(await weft("connections")).toMatchObject({
      code: 0,
      stderr: "",
      stdout: `CLIENT  SERVER                                  PORT      OPEN    SENT /S  RECEIVED /S  AGE     VERDICT
web     ${LONG}  443/tcp                                         3 dropped: isolated
web     db                                      5432/tcp     3  16.0 kbit    16.0 Mbit  1m 32s  allowed
`,
    });
  });

  it("fits the terminal", async () => {
    busy();
    for (const columns of [80, 100]) {
      const { stdout } = await weft("connections", { columns, terminal: true });
      expect(Math.max(...stdout.split("\n").map((line) => line.length))).toBeLessThanOrEqual(columns);
      expect(stdout).toMatch(/^web +db +5432\/tcp +3 /m);
    }
  });

  it("has no negative rates when the host's clock is set back", async () => {
    busy();
    api.datapath.readings = api.datapath.readings.map((one, at) => (at === 2 ? { ...one, atMs: BEGIN_MS - 30_000 } : one));
    expect((await weft("connections --format {{.SentBitsPerSecond}}")).stdout).toMatch(/^8000\n[\d\n]*$/);
  });

  it("has each connection in JSON, with rates of the last second", async () => {
    busy();
    const rows = JSON.parse((await weft("connections --format json")).stdout);
    expect(rows).toHaveLength(4);
    expect(rows[0]).toMatchObject({ Client: "web", ClientPort: 40001, Server: "db", ServerAddress: DB, Port: 5432, Network: "shop" });
    expect(rows[0]).toMatchObject({ SentBytes: 7000, SentBitsPerSecond: 8000, ReceivedBitsPerSecond: 16_000_000, Verdict: "allowed" });
    expect(rows.map((row: { SentBitsPerSecond: number }) => row.SentBitsPerSecond)).toEqual([8000, 0, 8000, 0]);
    expect(rows[3]).toMatchObject({ Client: "web", Server: LONG, Verdict: "dropped", Reason: "isolated", Dropped: 3 });
    expect((await weft("connections -q")).stdout.split("\n").slice(2)).toEqual(["web db 5432/tcp", `web ${LONG} 443/tcp`, ""]);
  });

  it.each([
    ["web", 4],
    ["db", 3],
    ["shop", 4],
    ["other", 0],
    ["other db", 3],
  ])("of %s has %i rows", async (names, count) => {
    busy();
    const outcome = await weft(`connections --format json ${names}`);
    expect([outcome.stderr, JSON.parse(outcome.stdout).length]).toEqual(["", count]);
  });

  it("of nobody is refused", async () => {
    const { code, stderr } = await weft("connections nobody");
    expect([code, stderr]).toEqual([
      1,
      expect.stringMatching(/^weft: no sandbox, network or service is named nobody: list them with `weft sandbox ls`/),
    ]);
  });

  it("says how many are missing", async () => {
    busy();
    api.datapath.readings = api.datapath.readings.map((one) => ({ ...one, missedConnections: 5, missedDrops: 1 }));
    expect((await weft("connections")).stderr).toBe(
      "weft: 15 connections aren't listed, because there were too many or the engine stalled\nweft: 3 dropped packets aren't listed, because there were too many\n",
    );
  });

  it("of many thousands comes in parts", async () => {
    const many = Array.from({ length: 12_000 }, (_, i) => connection(i + 1, { client: { address: "10.1.0.2", port: i + 1 } }));
    read(many, [], []);
    expect((await weft("connections")).stdout).toMatch(/^web +db +5432\/tcp +12000 /m);
  });
});

describe("--cluster", () => {
  const NAMED = /^weft: host b is missing: it is behind a NAT or a firewall .*\n$/;

  it("is refused outside of a cluster and on a worker", async () => {
    expect(await weft("connections --cluster")).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/^weft: this host isn't in a cluster/),
    });
    await api.cluster.join({ token: "", managers: [], advertiseAddress: "" });
    expect(await weft("connections --cluster")).toMatchObject({ code: 1, stderr: expect.stringMatching(/on managers/) });
    expect(await weft("map --cluster")).toMatchObject({ code: 1, stdout: "", stderr: expect.stringMatching(/on managers/) });
  });

  it("has the connections of this host, and names hosts that can't be asked", async () => {
    await api.cluster.init({ advertiseAddress: "" });
    api.cluster.add("b");
    busy();
    const { code, stdout, stderr } = await weft("connections --cluster --format json web");
    expect([code, stderr]).toEqual([0, expect.stringMatching(NAMED)]);
    expect(JSON.parse(stdout)).toHaveLength(4);
    expect((await weft("connections --cluster nobody")).stderr).toMatch(/named nobody, and b can't be asked/);
  });

  it("names them once while it follows, and below a table that it draws again", async () => {
    await api.cluster.init({ advertiseAddress: "" });
    api.cluster.add("b");
    busy();
    expect((await weft("connections --cluster -f -q", until("db 5432/tcp"))).stderr).toMatch(NAMED);
    const { stdout, stderr } = await weft("connections --cluster -f", { terminal: true, columns: 80, rows: 10, ...until("missing: ") });
    expect(stdout.endsWith("\nmissing: b\x1b[K\n\x1b[J")).toBe(true);
    expect(stderr).toMatch(NAMED);
  });
});

describe("--follow", () => {
  it("draws over the last table, and no more lines than the terminal has", async () => {
    const ports = Array.from({ length: 30 }, (_, i) => connection(i + 1, { server: { address: DB, port: 5000 + i }, clientBytes: 1 }));
    read(ports, [connection(31, { server: { address: DB, port: 9 }, serverBytes: 1000 })]);
    const { code, stdout, stderr } = await weft("connections -f", { terminal: true, columns: 80, rows: 10, ...until("9/tcp") });
    expect([code, stderr]).toEqual([0, ""]);
    const tables = stdout.split("\x1b[H").slice(1);
    expect(tables).toHaveLength(2);
    for (const table of tables) {
      const lines = table.split("\n");
      expect(lines.pop()).toBe("\x1b[J");
      expect([lines.length, lines.every((line) => line.endsWith("\x1b[K"))]).toEqual([9, true]);
    }
    expect(tables[1]).toMatch(/^web +db +9\/tcp +1 +0 bit +8.0 kbit /m);
    expect(tables[1]).toContain("and 24 more with less traffic");
  });

  it("prints what has changed by a format, one object a line", async () => {
    busy();
    const format = ["connections", "-f", "--format", "{{.ClientPort}} {{.SentBytes}} {{.Verdict}}"];
    const { stdout } = await cli(format, { socketPath: api.socketPath, ...until("dropped") });
    expect(stdout.split("\n")).toEqual([
      ...["40001 5000 allowed", "40002 0 allowed", "40001 6000 allowed", "40001 7000 allowed", "40003 1000 allowed", "0 0 dropped", ""],
    ]);
  });

  it("says that the daemon has stopped", async () => {
    busy();
    let isFirst = true;
    const onOutput = (): void => {
      if (isFirst) void api.server.close();
      isFirst = false;
    };
    const { code, stderr } = await weft("connections -f", { onOutput });
    expect([code, stderr]).toEqual([1, expect.stringMatching(/stopped/)]);
  });
});

it("says why the map stops if its input is closed", async () => {
  const { code, stderr } = await weft("map --port 0 --no-open", { inputClosed: AbortSignal.abort() });
  expect(code).toBe(0);
  expect(stderr).toContain("the map has stopped, because standard input is closed");
});
