// No program is refused an address to which an allowed name has led it. test/nightly/policy-names.test.ts does the same for longer.

import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { openNamesPath } from "../../src/config/defaults.ts";
import { eventually, WEFT } from "../support/daemon.ts";
import { ask, GREETER, type NameWorld, nameWorld, OPEN_PORT, visit, visitBy } from "../support/dns/name-world.ts";
import { Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";

const lab = new Lab();
let world: NameWorld;

beforeAll(async () => {
  world = await nameWorld(lab);
  await world.daemon.must("sandbox", "create", "--network", "lab", "--egress", "*.example.com", "box");
});
afterEach(() => world?.daemon.law());
afterAll(() => lab.dispose());

test("whatever an allowed name leads to is open when the program hears of it", async () => {
  const { daemon } = world;
  expect(await visit(daemon, 0, 100)).toBe("made 200");
  await daemon.killWeft();
  await daemon.start();
  expect(await visit(daemon, 50, 150)).toBe("made 200");
});

test("an address that was looked up once is open after hours without a question, also to the next daemon", async () => {
  const { daemon } = world;
  const box = await daemon.enter("box");
  const [place, path] = ["93.184.0.77", openNamesPath(daemon.socket)];
  const untilMs = (): number => Math.max(...readLines(path).flatMap(({ address, untilMs }) => (address === place ? untilMs : [])));
  await daemon.must("sandbox", "exec", "box", "--", "getent", "ahosts", "n77.example.com");
  await daemon.killWeft();
  const nowMs = Date.now();
  const aged = readLines(path).map((one) => JSON.stringify(one.address === place ? { ...one, untilMs: nowMs - 3600_000 } : one));
  writeFileSync(path, `${aged.join("\n")}\n`);
  await daemon.start();
  expect(await box.must(["busybox", "nc", "-w", "5", place, String(OPEN_PORT)])).toBe("hello\n");
  await eventually("Weft has asked for the name", () => untilMs() > nowMs);
  expect(await box.must(["busybox", "nc", "-w", "5", place, String(OPEN_PORT)])).toBe("hello\n");
});

const readLines = (path: string): { address: string; untilMs: number }[] =>
  readFileSync(path, "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));

test("Node, curl and busybox reach it too", async () => {
  expect(await visitBy(world.daemon, 1000, 1005)).toEqual(Array(3).fill("hello\n".repeat(2 * 3 * 5)));
});

/** Runs a shell command in a new sandbox, and returns what it prints. */
async function within(options: readonly string[], command: string): Promise<string> {
  const { stdout, stderr } = await world.daemon.cli([
    "run",
    "--rm",
    "--network",
    "lab",
    "--user",
    "nobody",
    ...options,
    "--",
    "sh",
    "-c",
    command,
  ]);
  return stdout + stderr;
}
const HELLO = "busybox nc -w 5";

test("names behind an allowed one may be asked for when an answer has named them", async () => {
  const [edge, service] = ["dig +short edge9.cdn.example", "dig +short SRV _http._tcp.mirror.example.com"];
  const to = (egress: string, command: string): Promise<string> => within(["--egress", egress], command);
  expect(await to("alias9.example.com", edge)).toBe("weft: refused: edge9.cdn.example (once)\n");
  const asked = `dig +short alias9.example.com > /dev/null; ${edge}; ${HELLO} 93.186.0.9 443`;
  expect(await to("alias9.example.com:443", asked)).toBe("93.186.0.9\nhello\n");
  expect(await to("mirror.example.com", `${service}; ${edge}; ${HELLO} 93.186.0.9 443`)).toBe(
    "0 0 443 edge9.cdn.example.\n93.186.0.9\nhello\n",
  );
});

test("a name outside leads to no port of this host, and a refusal says what the list needs", async () => {
  const { host } = world;
  const server = lab.background(host, ["python3", "-c", GREETER, "8081"]);
  await server.until(/serving/);
  const visits = ["10.81.0.1", "fd81::1"].map((place) => `${HELLO} ${place} 8081`).join("; ");
  const ask = "getent ahosts inside.example.com > /dev/null";
  const refused = await within(["--egress", "inside.example.com"], `${ask}; ${visits}`);
  expect(refused).not.toMatch(/hello/);
  expect(refused).toMatch(/weft: refused: 10\.81\.0\.1:8081 \(once\), \[fd81::1\]:8081 \(once\)/);
  expect(await within(["--egress", "10.81.0.1:8081,[fd81::1]:8081"], visits)).toBe("hello\nhello\n");
  expect(await within(["--egress", "n5.example.com:443"], `${HELLO} n5.example.com 22`)).toMatch(/refused: n5\.example\.com:22/);
  expect(await within(["--egress", "n5.example.com:22"], `${HELLO} n5.example.com 443`)).toMatch(/refused: n5\.example\.com:443/);
  // Names of the same command are in the hosts file, and no resolver is asked for them.
  const given = ["--add-host", "Host.internal:host-gateway", "--add-host", "registry.lan:10.99.0.2", "--add-host", "six.lan:fd99::2"];
  const names = ["host.internal:8081", "registry.lan:443", "six.lan"];
  const all = `${HELLO} host.internal 8081; ${HELLO} registry.lan 443; ${HELLO} six.lan 443`;
  expect(await within([...given, "--egress", names.join()], all)).toBe("hello\n".repeat(3));
  expect(await within([...given, "--egress", "registry.lan:22"], `${HELLO} registry.lan 443`)).toMatch(/refused: registry\.lan:443/);
  await server.end();
});

/** Keeps a connection to the first address of n0. When it reads a line, it connects to that one and to the second one again. */
const HOLDER = `
import socket, sys
places = [place for _, _, _, _, place in socket.getaddrinfo("n0.example.com", ${OPEN_PORT}, socket.AF_INET, socket.SOCK_STREAM)]
held = socket.create_connection(places[0], 20)
print("holds", flush=True)
sys.stdin.readline()
for place in places[:2]:
    try: print(socket.create_connection(place, 20).makefile("rb").read().decode().strip())
    except OSError as e: print(type(e).__name__)
print("done")`;

test("a name server with ever new addresses takes no room from other sandboxes, and ends no connection", async () => {
  const { daemon, outside } = world;
  await outside.ip("address add 10.99.0.3/24 dev eth0");
  const double = fileURLToPath(new URL("../support/dns/dns-double.py", import.meta.url));
  const server = lab.background(outside, ["python3", double, "10.99.0.3", "*=new"]);
  await server.until(/ready/);
  const lists = ["--dns", "10.99.0.3", "--egress", "10.99.0.3:53/udp,*.example.com"];
  await daemon.must("sandbox", "create", "--network", "lab", ...lists, "greedy");
  const greedy = await daemon.enter("greedy");
  const command = [WEFT, "--socket", daemon.socket, "sandbox", "exec", "-i", "greedy", "--", "python3", "-c", HOLDER];
  const holder = lab.background(world.host, command);
  await holder.until(/holds/);
  const questions = 400; // with 20 addresses each, of which 5,461 may be open
  const [times, others] = await Promise.all([ask(greedy, 1, 1 + questions), visit(daemon, 2000, 2100)]);
  expect([times.length, others]).toEqual([questions, "made 200"]);
  holder.child.stdin!.write("\n");
  expect((await holder.until(/holds\n(.*\n.*)\ndone/))[1]).toBe("hello\nOSError");
  expect(await diagnosed(daemon, "rules-full")).toEqual([]);
});
