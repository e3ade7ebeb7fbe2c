// Links on a network whose sandboxes don't reach each other (bridge.icc off), with the real kernel: the ports that the other sandbox serves
// are open to the one with the link, in both families, and nothing else is.
//
//   app ──link──> db (TCP 5001 and 5011, UDP 5002, 5012 and 5099, SCTP 5003)         other: no link
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, eventually, TRAPS } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { byKernel, NumberedFlow } from "../support/traffic/arrivals.ts";
import { datagramSizes, servers, transfer } from "../support/traffic/traffic.ts";

const SETTINGS = ["bridge.ipv4=10.93.0.1/24", "bridge.ipv6=fd93::1/64", "bridge.icc=false"];
const EXPOSED = ["5001", "5011", "5002/udp", "5012/udp", "5003/sctp", "5099/udp"];

const lab = new Lab();
let daemon: Daemon;
let app: Host;
let db: Host;
let other: Host;
let traps = 0;

/** The addresses of a sandbox: IPv4, IPv6. */
async function addresses(name: string): Promise<string[]> {
  const [{ NetworkSettings }] = await daemon.json("sandbox", "inspect", name);
  const { IPAddress, GlobalIPv6Address } = NetworkSettings.Networks.bridge;
  return [IPAddress, GlobalIPv6Address];
}

/** How long a connection waits that should come to nothing. Others may take longer on a busy machine. */
const BRIEF_S = 1.5;

/** Returns the result of a connection: "open", "refused" by the other end, or "nothing" within `waitS`. */
async function attempt(from: Host, address: string, port: number, kind: "tcp" | "udp" | "sctp" = "tcp", waitS = 6): Promise<string> {
  const program = `
import socket, sys
kind = {"tcp": (socket.SOCK_STREAM, 0), "udp": (socket.SOCK_DGRAM, 0), "sctp": (socket.SOCK_STREAM, 132)}["${kind}"]
try:
    s = socket.socket(socket.AF_INET6 if ":" in "${address}" else socket.AF_INET, *kind)
except OSError as error:
    print("unsupported"); sys.exit()
s.settimeout(${waitS})
try:
    s.connect(("${address}", ${port}))
    if "${kind}" == "udp":
        s.send(b"x")
        s.recv(10)
    print("open")
except ConnectionRefusedError:
    print("refused")
except TimeoutError:
    print("nothing")
`;
  return (await from.must(["python3", "-c", program])).trim();
}

beforeAll(async () => {
  const host = await lab.host("weft");
  daemon = await Daemon.start(lab, host, { args: [...TRAPS, ...SETTINGS.flatMap((one) => ["--set", one])] });
  await daemon.must("sandbox", "create", ...EXPOSED.flatMap((one) => ["--expose", one]), "db");
  await daemon.must("sandbox", "create", "--link", "db", "app");
  await daemon.must("sandbox", "create", "other");
  [app, db, other] = (await daemon.enterAll("app", "db", "other")) as [Host, Host, Host];
  await servers(lab, db);
});
afterEach(() => daemon.law(traps));
afterAll(() => lab.dispose());

/** Checks what the link opens, and what it doesn't. */
async function holds(): Promise<void> {
  await Promise.all(
    (await addresses("db")).map(async (address) => {
      await transfer(app, address, 1);
      // Larger than the MTU, so that there are fragments too.
      await datagramSizes(app, address, 1440, 1480);
      await datagramSizes(app, address, 4000, 4003);
      // There is no listener, and the kernel of db may report that: by ICMP for UDP.
      expect(await attempt(app, address, 5099, "udp")).toBe("refused");
      expect(["refused", "unsupported"]).toContain(await attempt(app, address, 5003, "sctp"));
    }),
  );
}

test("opens the ports that the other serves, and answers by them, in both families", async () => {
  await holds();
});

test("opens no others, to nobody else, and not the other way", async () => {
  const drops = async (): Promise<number> => (await daemon.drops()).isolated ?? 0;
  const before = await drops();
  const ends = await Promise.all([addresses("db"), addresses("app")]);
  for (const family of [0, 1]) {
    const [server, client] = ends.map((pair) => pair[family]!) as [string, string];
    const results = await Promise.all([
      attempt(app, server, 5000, "tcp", BRIEF_S),
      attempt(app, server, 5001, "udp", BRIEF_S),
      attempt(db, client, 5001, "tcp", BRIEF_S),
      attempt(other, server, 5001, "tcp", BRIEF_S).catch(String),
      app.reaches(server, [], 1),
    ]);
    expect(results.slice(0, 3)).toEqual(["nothing", "nothing", "nothing"]);
    // Its question for the neighbour isn't answered, so nothing is sent. The result is "no route to host", or nothing.
    expect(results[3]).not.toMatch(/^(open|refused)$/);
    expect(results[4]).toBe(false);
  }
  expect(await drops()).toBeGreaterThan(before);
});

test("follows ports that are published while it runs", async () => {
  const [ipv4] = (await addresses("db")) as [string, string];
  expect(await attempt(app, ipv4, 7000, "tcp", BRIEF_S)).toBe("nothing");
  await daemon.must("sandbox", "update", "--publish-add", "7000-7009", "db");
  expect(await attempt(app, ipv4, 7000)).toBe("refused");
  await daemon.must("sandbox", "update", "--publish-rm", "7000-7004", "db");
  expect(await attempt(app, ipv4, 7000, "tcp", BRIEF_S)).toBe("nothing");
  expect(await attempt(app, ipv4, 7009)).toBe("refused");
});

test("takes the flows to a port back from the kernel when the port is no longer published", async () => {
  const [ipv4] = (await addresses("db")) as [string, string];
  await daemon.must("sandbox", "update", "--publish-add", "7020/udp", "db");
  const flow = await NumberedFlow.start(daemon, app, db, ipv4, 1000, 7020);
  const before = await byKernel(daemon);
  await eventually("the kernel forwards", async () => (await byKernel(daemon)) > before + 100);
  await daemon.must("sandbox", "update", "--publish-rm", "7020/udp", "db");
  const since = process.hrtime.bigint();
  await pause(200);
  const arrivals = await flow.end([[since, process.hrtime.bigint()]]);
  expect(arrivals).toMatchObject({ late: 0, doubled: 0 });
  expect(arrivals.received).toBeGreaterThan(100);
});

test("is there after kill -9, after a trap of the engine, and where the other went away and came back", async () => {
  await daemon.killWeft();
  await daemon.start();
  await holds();
  await daemon.trap();
  traps = 1;
  await holds();
  await daemon.must("network", "disconnect", "bridge", "db");
  await daemon.must("network", "connect", "bridge", "db");
  await holds();
});

test("ends with either, and leaves no trace in the tables", async () => {
  await daemon.must("sandbox", "rm", "db");
  expect(await daemon.must("audit")).toMatch(/, 0 repaired$/);
  await daemon.must("sandbox", "rm", "app", "other");
});
