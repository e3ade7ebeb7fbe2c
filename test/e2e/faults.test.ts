// `weft fault`: whom a fault hits, and that it ends with whoever has asked for it.
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, eventually, TRAPS, WEFT } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
const NAMES = ["a", "b", "c"] as const;
type Name = (typeof NAMES)[number];
let host: Host;
let daemon: Daemon;
let inside: Record<Name, Host>;
let addresses: Record<Name, readonly string[]>;

beforeAll(async () => {
  host = await lab.host("h");
  daemon = await Daemon.start(lab, host, { args: TRAPS });
  await daemon.must("network", "create", "--subnet", "10.86.0.0/24", "--ipv6", "--subnet", "fd86::/64", "lab");
  for (const name of NAMES) await daemon.must("sandbox", "create", "--network", "lab", "--label", `app=${name}`, name);
  await look();
});
afterAll(async () => {
  await daemon?.law((await daemon.figures()).rebuilds);
  await lab.dispose();
});

async function look(): Promise<void> {
  const hosts = await daemon.enterAll(...NAMES);
  inside = Object.fromEntries(NAMES.map((name, at) => [name, hosts[at]])) as typeof inside;
  const found = await Promise.all(
    NAMES.map(async (name) => {
      const { GlobalIPv6Address, IPAddress } = (await daemon.json("inspect", name))[0].NetworkSettings.Networks.lab;
      return [name, [IPAddress, GlobalIPv6Address]];
    }),
  );
  addresses = Object.fromEntries(found);
}

/** Checks in which directions a ping is answered, in both families: "a-b". Expected answers get enough time for a busy machine. */
async function expectPairs(expected: readonly string[]): Promise<void> {
  const all = NAMES.flatMap((from) => NAMES.filter((to) => to !== from).map((to) => [from, to] as const));
  const found = await Promise.all(
    all.map(async ([from, to]) => {
      const waitS = expected.includes(`${from}-${to}`) ? "6" : "1";
      const answered = await Promise.all(addresses[to].map((address) => inside[from].reaches(address, ["-w", waitS], 1)));
      if (answered[0] !== answered[1]) throw new Error(`${from} to ${to}: answered by IPv4: ${answered[0]}, by IPv6: ${answered[1]}`);
      return answered[0] ? [`${from}-${to}`] : [];
    }),
  );
  expect(found.flat()).toEqual(expected);
}

const ALL = ["a-b", "a-c", "b-a", "b-c", "c-a", "c-b"];
const listed = async (): Promise<string[]> => (await daemon.api.call("fault", "List", {})).faults.map(({ id }) => id);
const none = (): Promise<unknown> => eventually("no fault is left", async () => (await listed()).length === 0);
const drops = async (): Promise<number> => (await daemon.drops())["fault-cut"]!;

/** Starts `weft fault ...`, and resolves when the fault is in force. */
async function fault(...args: string[]): Promise<Background> {
  const command = lab.background(host, [WEFT, "--socket", daemon.socket, "fault", ...args]);
  await command.until(/^\d+\n/);
  return command;
}

test("a partition cuts both directions, between those alone whom it names, until its input closes", async () => {
  const command = await fault("partition", "a", "b,c");
  expect(command.stderr).toBe("weft: no traffic passes between a and b and c\n");
  await expectPairs(["b-c", "c-b"]);
  const origin = `fault ${command.stdout.trim()} of root (process ${process.pid}), until its command ends`;
  expect(await daemon.must("status")).toContain(`no traffic passes between a and b and c, because of ${origin}`);
  expect((await daemon.cli(["doctor"])).stdout).toContain(`because of ${origin}`);
  expect(await daemon.must("trace", "b", "a")).toContain(`(${origin})`);
  const explained = await daemon.cli(["policy", "explain", "b", "a"]);
  expect([explained.code, explained.stdout]).toEqual([1, expect.stringContaining("refused on network lab: fault")]);
  expect(await daemon.must("policy", "explain", "b", "c")).toMatch(/^allowed/);
  command.child.stdin!.end();
  expect(await command.ended).toBe(0);
  expect(await listed()).toEqual([]);
  await expectPairs(ALL);
});

test("a fault and the map leave the rest of a script to its shell", async () => {
  const weft = `${WEFT} --socket ${daemon.socket}`;
  // After its first line, each command has a moment in which it could read the script, and is then interrupted.
  const script = `
    briefly() { sh -c 'echo $$; exec "$@"' sh "$@" | { read pid; read line; echo "$line"; sleep 0.3; kill -INT $pid; cat; }; }
    briefly ${weft} fault partition a b
    briefly ${weft} map --port 0 --no-open
    briefly ${weft} fault partition a c </dev/null
    ${weft} fault partition a c --for 30s && ${weft} fault rm --all
    echo "the end"
  `;
  const { stdout, stderr } = await host.execute(["bash"], { input: script });
  expect(stdout).toMatch(/^\d+\nhttp:.*\n\d+\n\d+\n(.*\n)*the end\n$/);
  expect(stderr.match(/no traffic passes between a and [bc]/g)).toHaveLength(3);
});

test("a cut has a direction, and may be for a port", async () => {
  const command = await fault("add", "--from", "app=a", "--to", "b", "--cut");
  expect(command.stderr).toBe("weft: no traffic from a reaches b\n");
  const before = await drops();
  // The answers to b's pings are lost, and those of c arrive.
  await expectPairs(["a-c", "b-c", "c-a", "c-b"]);
  expect(await drops()).toBeGreaterThan(before);
  await command.end("SIGINT");

  const byPort = await fault("add", "--from", "a", "--to", "b", "--port", "9/udp", "--cut");
  expect(byPort.stderr).toBe("weft: no traffic from a reaches b, 9/udp\n");
  await expectPairs(ALL);
  const sent = await drops();
  const send =
    'import socket, sys\nfor port in (9, 10, 9): socket.socket((socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET), socket.SOCK_DGRAM).sendto(b"x", (sys.argv[1], port))';
  for (const address of addresses.b) await inside.a.must(["python3", "-c", send, address]);
  await eventually("four datagrams are lost", async () => (await drops()) === sent + 4);
  await byPort.end("SIGTERM");
  expect(await listed()).toEqual([]);
});

/** The round trip of each answered ping, in milliseconds. */
/** Returns the times of pings from a, in milliseconds, the quickest first. */
async function roundTrips(to: Name, count: number): Promise<number[]> {
  const { stdout } = await inside.a.execute(["ping", "-n", "-i", "0.02", "-c", String(count), "-w", "20", addresses[to][0]!]);
  const times = [...stdout.matchAll(/time=([\d.]+)/g)].slice(0, count).map(([, ms]) => Number(ms));
  expect(times).toHaveLength(count);
  return times.sort((one, other) => one - other);
}

test("the host can be cut off from a sandbox, with all that is behind it", async () => {
  const command = await fault("add", "--from", "a", "--to", "host", "--both", "--cut", "--reject");
  expect(command.stderr).toBe("weft: no traffic passes between a and host, and senders get an error\n");
  const answered = await Promise.all([inside.a, inside.b].map((from) => from.reaches("10.86.0.1", [], 1)));
  expect([answered, await host.reaches(addresses.a[0]!, ["-w", "1"], 1)]).toEqual([[false, true], false]);
  expect((await inside.a.execute(["ping", "-c", "1", "-W", "2", "10.86.0.1"])).stdout).toContain("Packet filtered");
  expect(await command.end("SIGINT")).toBe(0);
});

test("single addresses outside can be cut off", async () => {
  const outside = await lab.host("out");
  const ends = ["198.51.100.7", "198.51.100.8", "fd98::7", "fd98::8"];
  await lab.wire(
    [host, "up0", "198.51.100.1/24", "fd98::1/64"],
    [outside, "eth0", ...ends.map((one) => `${one}/${one.includes(":") ? 64 : 24}`)],
  );
  const reached = (...cut: string[]): Promise<boolean[]> =>
    Promise.all(ends.map((address) => inside.a.reaches(address, cut.includes(address) ? ["-w", "1"] : [], 1)));
  await eventually("a reaches all", async () => (await reached()).every(Boolean));
  const to = await fault("add", "--from", "a", "--to", "198.51.100.7", "--to", "fd98::7", "--cut");
  expect(to.stderr).toBe("weft: no traffic from a reaches 198.51.100.7 and fd98::7\n");
  expect(await reached("198.51.100.7", "fd98::7")).toEqual([false, true, false, true]);
  expect(await inside.b.reaches("198.51.100.7", [], 1)).toBe(true);
  await to.end("SIGINT");
  const from = await fault("add", "--from", "198.51.100.7", "--from", "fd98::7", "--to", "a", "--delay", "60ms");
  const sentAt = performance.now();
  expect(await reached()).toEqual([true, true, true, true]);
  expect(performance.now() - sentAt).toBeGreaterThan(60);
  await from.end("SIGINT");
});

/** Adds a fault for a while, and returns what the command says on stderr. */
async function said(...args: string[]): Promise<string> {
  const { stderr } = await daemon.cli(["fault", "add", "--cut", "--for", "1m", ...args]);
  return stderr;
}

test("an address that would hit nobody is refused, and what the error advises hits", async () => {
  await daemon.must("service", "create", "--network", "lab", "-p", "8081:80", "store");
  const server =
    "import http.server, socket; http.server.HTTPServer.address_family = socket.AF_INET6; http.server.test(port=80, bind='::')";
  await daemon.must("run", "-d", "--name", "shelf", "--service", "store", "--", "python3", "-c", server);
  const vips = [...new Set((await daemon.must("exec", "a", "--", "getent", "ahosts", "store")).match(/^\S+/gm))];
  expect(vips).toHaveLength(2);
  const fetch = async (from: Host, place: string): Promise<boolean> =>
    (await from.execute(["curl", "-s", "-m", "2", "-o", "/dev/null", `http://${place}/`])).code === 0;
  const places = vips.map((vip) => (vip.includes(":") ? `[${vip}]` : vip));
  const reached = (): Promise<boolean[]> => Promise.all(places.map((place) => fetch(inside.a, place)));
  await eventually("a reaches the service", async () => (await reached()).every(Boolean));
  for (const vip of vips) expect(await said("--from", "a", "--to", vip)).toBe(`weft: ${vip} is the address of store: use that name\n`);
  for (const own of ["127.0.0.1", "::1"]) expect(await said("--from", "a", "--to", own)).toContain("is a loopback address");
  expect(await said("--from", "a", "--to", "10.86.0.77")).toContain("no sandbox has the address 10.86.0.77 on network lab");
  expect(await listed()).toEqual([]);
  expect(await said("--from", "a", "--to", "store")).toBe("weft: no traffic from a reaches shelf\n");
  expect(await reached()).toEqual([false, false]);
  await daemon.must("fault", "rm", "--all");

  // Whoever comes by the host's port arrives at the sandbox's.
  const byHost = (): Promise<boolean[]> => Promise.all(["127.0.0.1:8081", "[::1]:8081"].map((place) => fetch(host, place)));
  expect(await byHost()).toEqual([true, true]);
  const note = await said("--from", "host", "--to", "store", "--port", "8081");
  expect(note).toMatch(
    /\nweft: this doesn't affect clients of this host's port 8081, because their packets arrive at port 80 of \w+: use --port 80\n$/,
  );
  await daemon.must("fault", "rm", "--all");
  expect(await said("--from", "host", "--to", "store", "--port", "80")).toBe("weft: no traffic from host reaches shelf, 80\n");
  expect(await byHost()).toEqual([false, false]);
  await daemon.must("fault", "rm", "--all");
  await daemon.must("rm", "-f", "shelf");
  await daemon.must("service", "rm", "store");
});

test("a delay makes packets late, and keeps what passes in order", async () => {
  const command = await fault("add", "--from", "a", "--to", "b", "--delay", "60ms");
  expect(command.stderr).toBe("weft: packets from a to b arrive 60 ms later\n");
  expect(await daemon.must("trace", "a", "b")).toMatch(/through port b\/eth0, 60 ms later \(fault \d+ of /);
  const [late, control] = await Promise.all([roundTrips("b", 60), roundTrips("c", 60)]);
  expect(late[0]).toBeGreaterThanOrEqual(60);
  // The pings to c pass the same engine at the same time, and show what a busy machine adds. A delayed ping waits for a CPU once more, so
  // its median is compared with their upper quartile.
  expect(late[30]! - control[45]!, `with the delay: ${late}; without: ${control}`).toBeLessThan(70);
  // What waits when the fault ends arrives then.
  const ping = inside.a.background(["ping", "-n", "-c", "1", "-W", "5", addresses.b[0]!]);
  expect([await command.end("SIGINT"), await ping.ended]).toEqual([0, 0]);
  expect((await roundTrips("b", 10))[0]).toBeLessThan(60);
});

test("a loss has its share, and TCP gets through", async () => {
  const command = await fault("add", "--from", "a", "--to", "b", "--loss", "30%", "--seed", "5");
  expect(command.stderr).toBe("weft: 30% of the packets from a to b are lost (seed 5)\n");
  const answered = (await inside.a.pings(addresses.b[0]!, 200, 0.002)).received;
  expect(answered).toBeGreaterThan(110);
  expect(answered).toBeLessThan(170);
  // The sandbox's kernel asks for routers by itself, and some of that is lost, too.
  const others = (await daemon.drops())["fault-loss"]! - (200 - answered);
  expect([0, 1, 2, 3]).toContain(others);
  const text =
    "import socket, sys\nserver = socket.create_server(('', 7000)); print('ready', flush=True); connection = server.accept()[0]\nprint(sum(iter(lambda: len(connection.recv(1 << 16)), 0)), flush=True)";
  const server = inside.b.background(["python3", "-c", text]);
  await server.until(/ready/);
  const send = "import socket, sys; socket.create_connection((sys.argv[1], 7000)).sendall(bytes(300000))";
  await inside.a.must(["python3", "-c", send, addresses.b[0]!]);
  await server.until(/^300000$/m);
  expect(await command.end("SIGINT")).toBe(0);
});

test("a fault ends when its command is killed, and when the test is", async () => {
  const command = await fault("partition", "a", "b");
  command.child.kill("SIGKILL");
  await none();

  const text = `
import subprocess, sys, time
with subprocess.Popen(${JSON.stringify([WEFT, "--socket", daemon.socket, "fault", "partition", "a", "b"])}, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as fault:
    print("in force", fault.stdout.readline().decode(), flush=True); time.sleep(99)`;
  // A group of its own, so that the kill hits nobody else.
  const program = lab.background(host, ["python3", "-c", text]);
  await program.until(/in force \d+/);
  expect(await listed()).toHaveLength(1);
  process.kill(program.pid, "SIGKILL");
  await none();
  await expectPairs(ALL);
});

test("a fault with a time outlives its command, and ends then", async () => {
  const started = Date.now();
  const id = await daemon.must("fault", "partition", "a", "b", "--for", "5s");
  expect(await listed()).toEqual([id]);
  await none();
  expect(Date.now() - started).toBeGreaterThan(5000);
  const [first, second] = [await daemon.must("fault", "partition", "a", "b", "--for", "1h"), await fault("partition", "a", "c")];
  expect(await daemon.must("fault", "ls", "--format", "{{.ID}} {{.Effect}}")).toContain(`${first} no traffic passes between a and b`);
  await daemon.must("fault", "rm", first);
  expect(await listed()).toHaveLength(1);
  await daemon.must("fault", "rm", "--all");
  expect([await second.ended, second.stderr]).toEqual([1, expect.stringMatching(/^weft: fault \d+ ended: it was removed$/m)]);
});

test("a fault survives a trap of the engine, and not the end of the daemon", async () => {
  const command = await fault("partition", "a", "b");
  const { rebuilds } = await daemon.figures();
  await daemon.trap();
  await eventually("the engine is replaced", async () => (await daemon.figures()).rebuilds > rebuilds);
  await expectPairs(["a-c", "b-c", "c-a", "c-b"]);
  expect((await daemon.api.call("diagnostics", "Audit", {})).mended).toBe(0);
  await daemon.replace();
  expect([await command.ended, command.stderr]).toEqual([1, expect.stringContaining("the daemon stopped, which ended the fault")]);
  expect(await listed()).toEqual([]);
  await expectPairs(ALL);
});

/** What is refused, and a part of the reason. */
const REFUSED: readonly (readonly [args: readonly string[], reason: string])[] = [
  [["add", "--from", "a", "--to", "b", "--cut", "--port", "http"], 'invalid --port "http": use one from 1 to 65535'],
  [["add", "--from", "a", "--to", "b", "--cut", "--port", "99999"], 'invalid --port "99999": use one from 1 to 65535'],
  [["add", "--from", "a", "--to", "192.0.2.300", "--cut"], '--to "192.0.2.300": use a sandbox, a service, a label'],
  [["partition", "a", "x"], "no sandbox or service on a network matches x"],
  [["partition", "a", "app=x"], "no sandbox or service on a network matches app=x"],
  [["partition", "a", "a"], "a is on both sides of the fault"],
  [["add", "--from", "a", "--to", "b"], "choose what the fault does"],
  [["add", "--from", "a", "--cut"], "name both sides"],
  [["add", "--from", "a", "--to", "b", "--loss", "2"], "such as 2% or 0.5%"],
  [["add", "--from", "a", "--to", "b", "--loss", "2%", "--cut", "--for", "9s"], "can't be combined"],
  [["add", "--from", "a", "--to", "b", "--delay", "2m", "--for", "9s"], "a minute"],
  [["add", "--from", "a", "--to", "b", "--loss", "2%", "--reject", "--for", "9s"], "add --cut"],
  [["add", "--from", "a:80", "--to", "b", "--cut"], "use --port for the port"],
  [["add", "--from", "a", "--to", "192.0.2.0/24", "--cut"], "`host` for everything reached through this host"],
  [["add", "--from", "a", "--to", "10.86.0.3", "--cut", "--for", "9s"], "10.86.0.3 is the address of b: use that name"],
  [["partition", "a", "b", "--for", "0s"], "use a time longer than 0"],
  [["partition", "a", "b", "--for", "25h"], "the longest is 24 hours"],
  [["partition", "a", "b"], "standard input is closed"],
  [["rm", "99"], "no fault 99"],
];

test("refuses what would hit nobody, or what it can't do, and says why", async () => {
  const outcomes = await Promise.all(REFUSED.map(([args]) => daemon.cli(["fault", ...args])));
  REFUSED.forEach(([args, reason], at) => {
    const { code, stderr } = outcomes[at]!;
    expect([args, code > 0, stderr]).toEqual([args, true, expect.stringContaining(reason)]);
  });
  expect(await listed()).toEqual([]);
});

test("names count: a sandbox that is created again is hit again", async () => {
  const command = await fault("partition", "a", "b");
  await daemon.must("rm", "b");
  await daemon.must("sandbox", "create", "--network", "lab", "--ip", "10.86.0.77", "b");
  await look();
  await expectPairs(["a-c", "b-c", "c-a", "c-b"]);
  await daemon.must("sandbox", "rename", "b", "d");
  await eventually("a reaches it", () => inside.a.reaches("10.86.0.77", [], 1));
  await daemon.must("sandbox", "rename", "d", "b");
  await eventually("a reaches b no longer", async () => !(await inside.a.reaches("10.86.0.77", ["-w", "1"], 1)));
  // All of them can be removed under the fault, and the network too.
  for (const name of NAMES) await daemon.must("rm", name);
  await daemon.must("network", "rm", "lab");
  expect(await command.end()).toBe(0);
});
