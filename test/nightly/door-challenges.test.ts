// The challenges that doors answer, and certificates as files. Host a is the manager, with Debian's newest Caddy. Host b is a worker whose
// door has the oldest Caddy, and c only passes visitors on.
// @needs weft-acme oldest-caddy
import { chownSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { Daemon } from "../support/daemon.ts";
import { DoorHosts, domainRow, serving, startMember } from "../support/domains/door-hosts.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { acmeProgram, oldestCaddy } from "../support/programs/go-programs.ts";
import { addressOf, join as joinCluster } from "../support/topologies/cluster-hosts.ts";

const [caddy, acme] = [await oldestCaddy(), await acmeProgram()];
const [A, B, C] = [0, 1, 2].map(addressOf) as [string, string, string];
const SLOW = { timeout: 60_000 };

const lab = new Lab();
let doors: DoorHosts;
let [a, b, c] = [] as unknown as [Daemon, Daemon, Daemon];

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 3, { withCaddy: [0] });
  [a, b, c] = doors.daemons as [Daemon, Daemon, Daemon];
  doors.installCaddy(1, caddy);
  await joinCluster(doors.cluster);
  await a.must("node", "update", "--door", "on", "b");
  await a.must("network", "create", "-d", "overlay", "shop");
  await a.must("service", "create", "--network", "shop", "--health", "http:5000/", "--domain", "first.internal", "web");
  await startMember(a, "web-1", "web");
  await serving(a, "door", "door-a", "door-b");
});
afterAll(() => lab.dispose());

async function add(name: string, ...addresses: readonly string[]): Promise<void> {
  await doors.point(name, ...addresses);
  await a.must("service", "update", "--domain-add", name, "web");
}

const problemOf = async (name: string): Promise<string | undefined> => (await domainRow(a, name))?.Problem;
const isOpen = (name: string): Promise<void> => expect.poll(() => domainRow(a, name), SLOW).toMatchObject({ Open: true, Problem: "" });

/** The challenges of the name's orders, from the issuer's log. */
const challengesOf = (name: string): string[] =>
  a.log
    .split("\n")
    .flatMap((line) => (line.includes("asking for certificates") && line.includes(name) ? /(http|tls-alpn|dns)-01/.exec(line)![0] : []));

/** Adds a rule to the host's firewall, and returns the function that removes it. */
async function block(host: Host, hook: string, rule: string): Promise<() => Promise<unknown>> {
  await host.must(["nft", "-f", "-"], { input: `table inet cut { chain cut { type filter hook ${hook} priority -300; ${rule}; }; }\n` });
  return () => host.must(["nft", "delete", "table", "inet", "cut"]);
}

describe("with port 80 open", () => {
  it("uses HTTP-01, at every door", async () => {
    await add("shop.example.com", A, B, C);
    await isOpen("shop.example.com");
    expect(challengesOf("shop.example.com")).toEqual(["http-01"]);
  });

  it("leaves other challenges to the member", async () => {
    const url = "/.well-known/acme-challenge/of-the-member";
    for (const address of [A, B, C, A, B, C])
      expect(await doors.opened(address, `http://shop.example.com${url}`, "-L")).toMatchObject({ member: "web-1", url });
  });
});

describe("with port 80 closed", () => {
  it("says what TLS-ALPN-01 lacks, and then uses it without a failed order", async () => {
    const before = doors.orders;
    const open = await block(b.host, "prerouting", 'iifname "up0" tcp dport 80 drop');
    await add("one.example.com", B);
    await expect
      .poll(() => problemOf("one.example.com"), SLOW)
      .toMatch(/\(host b\) doesn't answer: .*Port 443 would do for TLS-ALPN-01, but host a lacks the program weft-acme: install/);
    doors.installAcme(0, acme);
    await isOpen("one.example.com");
    await doors.opened(B, "https://one.example.com/");
    expect([challengesOf("one.example.com"), doors.orders - before]).toEqual([["tls-alpn-01"], 1]);
    await open();
  }, 120_000);

  it("changes to TLS-ALPN-01 at once if only the CA finds it closed, and renews so", async () => {
    const open = await block(doors.cluster.link, "output", "tcp dport 80 reject with tcp reset");
    await add("two.example.com", A, B, C);
    await isOpen("two.example.com");
    const { Serial } = (await domainRow(a, "two.example.com"))!;
    await a.must("domain", "renew", "two.example.com");
    await expect.poll(async () => (await domainRow(a, "two.example.com"))?.Serial, SLOW).not.toBe(Serial);
    expect(challengesOf("two.example.com")).toEqual(["http-01", "tls-alpn-01", "http-01", "tls-alpn-01"]);
    await open();
  }, 120_000);

  it("names DNS-01 if the CA can't reach the name's LAN address at all", async () => {
    const open = await block(doors.cluster.link, "output", "tcp dport { 80, 443 } reject with tcp reset");
    await add("lan.example.com", A);
    await expect.poll(() => challengesOf("lan.example.com"), SLOW).toEqual(["http-01", "tls-alpn-01"]);
    await expect
      .poll(() => problemOf("lan.example.com"), SLOW)
      .toMatch(`lan.example.com resolves to ${A}, which a public CA can't reach on a LAN, a VPN or behind carrier-grade NAT: use DNS-01`);
    await open();
    await a.must("domain", "renew", "lan.example.com");
    await isOpen("lan.example.com");
  }, 120_000);
});

describe("a folder in certificates/", () => {
  function folderOn(daemon: Daemon, name: string): string {
    const folder = join(daemon.stateDir, "certificates", name);
    mkdirSync(folder, { recursive: true });
    return folder;
  }
  const chainIn = (folder: string): string =>
    existsSync(join(folder, "fullchain.pem")) ? readFileSync(join(folder, "fullchain.pem"), "utf8") : "";
  async function shown(): Promise<string> {
    const { stdout } = await doors.curl(B, "https://shop.example.com/", "-o", "/dev/null", "-w", "%{certs}");
    return /-----BEGIN CERTIFICATE-----[^-]*/.exec(stdout)![0];
  }

  it("gets the door's certificate on a worker, for its owner, and each new one", async () => {
    const folder = folderOn(b, "shop.example.com");
    chownSync(folder, 1883, 1883);
    const first = await shown();
    await expect.poll(() => chainIn(folder), SLOW).toContain(first);
    expect(statSync(join(folder, "privkey.pem"))).toMatchObject({ uid: 1883, mode: 0o100600 });
    await a.must("domain", "renew", "shop.example.com");
    await expect.poll(() => chainIn(folder), SLOW).not.toContain(first);
    await expect.poll(shown).toBe(/-----BEGIN CERTIFICATE-----[^-]*/.exec(chainIn(folder))![0]);
  });

  it("stays empty on a host without keys, until the warning's command is run", async () => {
    const folder = folderOn(c, "shop.example.com");
    await expect.poll(() => c.must("status"), SLOW).toContain("weft node update --door on c");
    expect(readdirSync(folder)).toEqual([]);
    await a.must("node", "update", "--door", "on", "c");
    await expect.poll(() => chainIn(folder), SLOW).toContain("CERTIFICATE");
  });
});
