// A sandbox reaches this host's domains by their names alone, wherever DNS points, and whether or not its network has a domain.
// @needs partner:door:newest
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Seen, startMember } from "../support/domains/door-hosts.ts";
import { CURL, DOOR, type OneDoor, oneDoor } from "../support/domains/one-door.ts";
import { Lab } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const [PUBLIC, LAN, PRIVATE] = ["blog.example.org", "git.example.org", "wiki.internal"];
const SITES = [PUBLIC, LAN, PRIVATE];

const lab = new Lab();
let door: OneDoor;
let callers = 0;

async function caller(network: string, ...flags: readonly string[]): Promise<string> {
  const name = `caller-${callers++}`;
  await door.daemon.must("sandbox", "create", "--network", network, ...flags, name);
  return name;
}
const call = async (sandbox: string, url: string, ...flags: readonly string[]): Promise<string> =>
  (await door.daemon.cli(["sandbox", "exec", sandbox, "--", ...CURL, "--max-time", "5", ...flags, url])).stdout;
const status = async (sandbox: string, name: string, ...flags: readonly string[]): Promise<number> =>
  Number(await call(sandbox, `https://${name}/`, "-o", "/dev/null", "-w", "%{http_code}", ...flags));
const statuses = (sandbox: string, ...flags: readonly string[]): Promise<number[]> =>
  Promise.all(SITES.map((name) => status(sandbox, name, ...flags)));

beforeAll(async () => {
  door = await oneDoor(lab, join(await unpackPartner("door", "newest"), "bin/caddy"));
  const { daemon } = door;
  await daemon.must("network", "create", "--ipv6", "plain");
  await daemon.must("network", "create", "--ipv6", "published");
  await daemon.must("service", "create", "--network", "published", "--domain", "own.example.org,port=5000", "own");
  const domains = `${PUBLIC},port=5000 ${LAN},port=5000,from=lan ${PRIVATE},port=5000 old.example.org/dav,redirect=${PUBLIC}/files/`;
  await daemon.must("service", "create", "--network", "shop", "--domain", domains, "web");
  await Promise.all([startMember(daemon, "web-1", "web"), startMember(daemon, "own-1", "own")]);
  for (const name of [...SITES, "own.example.org"]) await door.opened(`https://${name}/`);
  lab.background(daemon.host, [process.execPath, "-e", 'require("http").createServer((_, answer) => answer.end("host")).listen(9100)']);
  await door.opened("http://host:9100/");
});
afterAll(() => lab.dispose());

describe.each(["plain", "published"])("on the network %s", (network) => {
  it.each(["-4", "-6"])("a sandbox reaches all sites with %s", async (family) => {
    expect(await statuses(await caller(network), family)).toEqual([200, 200, 200]);
  });

  it("the site sees the sandbox's address", async () => {
    const name = await caller(network);
    const { Networks } = (await door.daemon.json("sandbox", "inspect", name))[0].NetworkSettings;
    expect((JSON.parse(await call(name, `https://${LAN}/`, "-4")) as Seen).headers["x-real-ip"]).toBe(Networks[network].IPAddress);
  });

  it.each([
    [`${PUBLIC}:443`, [200, 403, 403]],
    [LAN, [200, 200, 403]],
    [`${PRIVATE}:443`, [200, 403, 200]],
  ])("the allowlist %s opens no other private site, and no other port of the host", async (list, expected) => {
    const [name, own] = [await caller(network, "--egress", list), list.split(":")[0]!];
    // All sites share the door's ports, which the first lookup of the listed name opens.
    expect(await Promise.all(SITES.flatMap((one) => (one === own ? [] : status(name, one))))).toEqual([0, 0]);
    expect(await status(name, own)).toBe(200);
    expect(await statuses(name, "--connect-to", `::${own}:`)).toEqual(expected);
    expect(await call(name, `http://${own}:9100/`)).toBe("");
    const explained = async (port: number): Promise<boolean> =>
      (await door.daemon.cli(["policy", "explain", name, `${own}:${port}`])).stdout.startsWith("allowed");
    expect([await explained(443), await explained(9100)]).toEqual([true, false]);
  });

  it("`internet` opens the public sites alone", async () => {
    const name = await caller(network, "--egress", "internet");
    expect([await status(name, PRIVATE), await status(name, PUBLIC)]).toEqual([0, 200]);
    expect(await statuses(name)).toEqual([200, 403, 403]);
  });

  it("the host's address in a list opens all sites, as in 0.4.0", async () => {
    expect(await statuses(await caller(network, "--egress", `${DOOR}:443`), "--connect-to", `::${DOOR}:`)).toEqual([200, 200, 200]);
  });
});

it("`weft connections` calls neither leg of a listed site's connection refused", async () => {
  const name = await caller("plain", "--egress", `${PUBLIC}:443`);
  const download = door.daemon.cli(["sandbox", "exec", name, "--", ...CURL, "--rate", "2/s", `https://${PUBLIC}/[1-20]`]);
  const verdicts = async (): Promise<string[]> => {
    const lines: { Verdict: string }[] = await door.daemon.json("connections", name);
    return lines.map(({ Verdict }) => Verdict);
  };
  await expect.poll(verdicts, { timeout: 9000 }).toEqual(["allowed", "allowed"]);
  await download;
});

it("a member reaches its own domain", async () => {
  expect(await statuses("web-1")).toEqual([200, 200, 200]);
});

it("the names lead to the host while the daemon hangs", async () => {
  const name = await caller("plain");
  const { SandboxKey } = (await door.daemon.json("sandbox", "inspect", name))[0].NetworkSettings;
  const script = `dns.setServers(["127.0.0.11"]); dns.resolve4("${PRIVATE}", (error, found) => console.log(error?.code ?? found[0]))`;
  const resolve = (): Promise<string> => door.daemon.host.must(["nsenter", `--net=${SandboxKey}`, process.execPath, "-e", script]);
  const address = await resolve();
  expect(address).toMatch(/^\d+\./);
  process.kill(door.daemon.pid, "SIGSTOP");
  expect(await resolve().finally(() => process.kill(door.daemon.pid, "SIGCONT"))).toBe(address);
});

it("an internal network reaches none", async () => {
  await door.daemon.must("network", "create", "--internal", "vault");
  expect(await statuses(await caller("vault"))).toEqual([0, 0, 0]);
});

it.each([
  ["/dav", "/files/"],
  ["/dav/?a=$1", "/files/?a=$1"],
  ["/dav/a%2Fb/c?d", "/files/a%2Fb/c?d"],
])("redirect= with a path sends %s to %s", async (path, place) => {
  expect(await door.visit(`https://old.example.org${path}`, "-w", "%{redirect_url}")).toBe(`https://${PUBLIC}${place}`);
});
