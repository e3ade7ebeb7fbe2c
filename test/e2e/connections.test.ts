// Who talks to whom, as clients of the API hear it: connections of sandboxes with each other and with somebody outside, and those that a
// policy refuses.
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";
import { Watcher } from "../support/map/watched.ts";
import { CLIENT, TALKER, WATCHING_SERVER } from "../support/traffic/echo-programs.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;
let blog: Host;
let outside: Host;

const OUTSIDE = { 4: "10.99.0.2", 6: "2001:db8::2" } as const;
const DB = { 4: "10.86.0.9", 6: "fd86::9" } as const;
const FAMILIES = [4, 6] as const;

beforeAll(async () => {
  [host, outside] = [await lab.host("h"), await lab.host("out")];
  await lab.wire([host, "eth0", "10.99.0.1/24", "2001:db8::1/64"], [outside, "eth0", `${OUTSIDE[4]}/24`, `${OUTSIDE[6]}/64`]);
  const double = fileURLToPath(new URL("../support/dns/dns-double.py", import.meta.url));
  await Promise.all([
    lab.background(outside, ["python3", "-c", WATCHING_SERVER, "443"]).until(/serving/),
    lab.background(outside, ["python3", double, OUTSIDE[4], `api.example=${OUTSIDE[4]}`]).until(/ready/),
  ]);
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.86.0.0/24", "--ipv6", "--subnet", "fd86::/64", "shop");
  await daemon.must("sandbox", "create", "--network", `shop,ip=${DB[4]},ip6=${DB[6]}`, "db");
  await daemon.must("sandbox", "create", "--network", "shop", "--dns", OUTSIDE[4], "web");
  await daemon.must("sandbox", "create", "--network", "shop", "blog");
  await daemon.must("sandbox", "create", "--network", "shop", "-p", "8080:80", "page");
  await daemon.must("policy", "allow", "--network", "shop", "--from", "web", "--to", "db:5432", "-y");
  const db = await daemon.enter("db");
  blog = await daemon.enter("blog");
  await Promise.all([
    lab.background(db, ["python3", "-c", WATCHING_SERVER, "5432"]).until(/serving/),
    lab.background(await daemon.enter("page"), ["python3", "-c", WATCHING_SERVER, "80"]).until(/serving/),
  ]);
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

/** Connects from a sandbox, and returns the program with its port. */
async function talk(from: string, to: string, port: number): Promise<{ readonly talker: Background; readonly port: number }> {
  const command = [WEFT, "--socket", daemon.socket, "exec", "-i", from, "--", "python3", "-c", TALKER, to, String(port)];
  const talker = lab.background(host, command);
  await talker.until(/open \d+/);
  return { talker, port: Number(/open (\d+)/.exec(talker.stdout)![1]) };
}

/** Returns a client of the API that has heard who there is. */
async function watch(request = {}): Promise<Watcher> {
  const watcher = new Watcher(daemon.api, request);
  await watcher.until(() => (watcher.ends.size > 0 ? true : undefined));
  return watcher;
}

test("an idle connection that is older than the watching is there, with the name that its sandbox has looked up", async () => {
  const { talker, port } = await talk("web", "api.example", 443);
  const watcher = await watch({ sandboxes: ["web"] });
  const find = () => [...watcher.connections.values()].find(({ clientPort }) => clientPort === port);
  const idle = await watcher.until(find);
  expect([watcher.nameOf(idle.client), watcher.nameOf(idle.server)]).toEqual(["web", "api.example"]);
  expect(idle).toMatchObject({ serverPort: 443, older: true, clientPackets: "0", ended: false });
  expect(watcher.ends.get(idle.server)!.kind).toBe("outside");
  expect([...watcher.ends.values()].filter(({ name }) => name === "blog")).toEqual([]);
  talker.child.stdin!.write("hello\n");
  expect((await watcher.until(() => (find()!.serverBytes === "6" ? find()! : undefined))).number).toBe(idle.number);
  await talker.end("SIGKILL");
  await watcher.end();
});

test.concurrent("a connection of two sandboxes is there with its traffic until it ends", async () => {
  const watcher = await watch();
  const follow = async (family: 4 | 6): Promise<void> => {
    const { talker, port } = await talk("web", DB[family], 5432);
    const find = () => [...watcher.connections.values()].find((one) => one.clientPort === port);
    const begun = await watcher.until(find);
    expect([watcher.nameOf(begun.client), watcher.nameOf(begun.server)]).toEqual(["web", "db"]);
    expect(begun).toMatchObject({ protocol: "tcp", serverPort: 5432, verdict: "allowed", rule: "policy web-to-db-5432", older: false });
    talker.child.stdin!.write("hello\n");
    const used = await watcher.until(() => (find()!.serverBytes === "6" ? find()! : undefined));
    expect([used.number, used.clientBytes, used.ended]).toEqual([begun.number, "6", false]);
    await talker.end("SIGKILL");
    expect((await watcher.until(() => (find()!.ended ? find()! : undefined))).number).toBe(begun.number);
  };
  await Promise.all(FAMILIES.map(follow));
  await watcher.end();
});

test.concurrent("a closed port has the same diagnosis in the list and in `policy explain`", async () => {
  const watcher = await watch({ sandboxes: ["page"] });
  await daemon.must("run", "-qd", "--name", "idle", "--network", "shop,ip=10.86.0.77", "--", "sleep", "600");
  expect(await (await daemon.enter("page")).must(["python3", "-c", CLIENT, "10.86.0.77:81"])).toContain("refused");
  const failed = await watcher.until(() => [...watcher.connections.values()].find((one) => one.serverPort === 81 && one.ended));
  const diagnosis = { cause: "port closed", text: "no program in sandbox idle listens on port 81" };
  expect(failed).toMatchObject({ verdict: "failed", diagnosis });
  expect(await daemon.must("policy", "explain", "page", "idle:81")).toBe(`fails on network shop: port closed\n  ${diagnosis.text}`);
  await watcher.end();
});

test.concurrent("what a policy refuses is there with the reason", async () => {
  const watcher = await watch({ networks: ["shop"] });
  const places = FAMILIES.map((family) => `${DB[family]}:5432`);
  const errors = await blog.must(["python3", "-c", CLIENT, ...places]);
  expect(errors).toMatch(/No route to host\n.*Permission denied/);
  const drops = await watcher.until(() => (watcher.drops.size > 1 ? [...watcher.drops.values()] : undefined));
  expect(new Set(drops.map(({ to }) => watcher.ends.get(to)!.address))).toEqual(new Set([DB[4], DB[6]]));
  for (const drop of drops) {
    expect([watcher.nameOf(drop.from), watcher.nameOf(drop.to)]).toEqual(["blog", "db"]);
    expect(drop).toMatchObject({ protocol: "tcp", port: 5432, reason: "ingress-denied", rule: "policy web-to-db-5432", answers: false });
  }
  expect([...watcher.connections.values()].filter(({ client }) => watcher.nameOf(client) === "blog")).toEqual([]);
  expect(await daemon.must("connections", "shop")).toMatch(
    /^blog +db +5432\/tcp +[2-9] dropped by policy web-to-db-5432: ingress-denied$/m,
  );
  await watcher.end();
});

test.concurrent.each(FAMILIES)("what begins and ends between two readings has both ends, by IPv%i", async (family) => {
  const watcher = await watch();
  const at = (address: string, port: number): string => `${address}:${port}`;
  const isEnd = (end: number, text: string): boolean => [watcher.nameOf(end), watcher.ends.get(end)!.address].includes(text);
  const find = (client: string, server: string) => () =>
    [...watcher.connections.values()].find((one) => one.ended && isEnd(one.client, client) && isEnd(one.server, server));
  // A caller from outside, and a sandbox that is there for this call only.
  expect(await outside.must(["python3", "-c", CLIENT, at(family === 4 ? "10.99.0.1" : "2001:db8::1", 8080)])).toBe("yes\n");
  expect(await watcher.until(find(OUTSIDE[family], "page"))).toMatchObject({ publishedPort: 8080 });
  const once = ["run", "--rm", "--name", `once-${family}`, "--network", "shop"];
  await daemon.must(...once, "--", "python3", "-c", CLIENT, at(OUTSIDE[family], 443));
  const { server } = await watcher.until(find(`once-${family}`, OUTSIDE[family]));
  expect(watcher.ends.get(server)).toMatchObject({ kind: "outside", address: OUTSIDE[family] });
  await watcher.end();
});
