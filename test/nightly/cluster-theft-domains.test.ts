// Runs the commands of docs/theft.md with real daemons and pebble, and compares the cluster with what the thief has. Hosts a and b are
// managers, and c is a worker with a front door. Host a also has a private name of its own, under a copy of the cluster's root.
// @reads docs/theft.md
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { readBackup } from "../../src/cluster/backup.ts";
import { DoorSecrets } from "../../src/cluster/door-secrets.ts";
import { bracketed } from "../../src/net/text.ts";
import type { Json } from "../../src/store/store.ts";
import { type Daemon, eventually, WEFT } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { DoorHosts, serving, startMember, visitorAddress } from "../support/domains/door-hosts.ts";
import { endEtcd } from "../support/etcd/managed-etcd.ts";
import { execute, Lab } from "../support/hosts.ts";
import { blocksOf } from "../support/manual/pages.ts";
import { addressOf, join as joinAll } from "../support/topologies/cluster-hosts.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const HAS_ACCOUNT = fileURLToPath(new URL("../support/domains/has-account.mjs", import.meta.url));
const SHOP = "shop.example.com";
const WIKI = "wiki.internal";
const NAS = "nas.internal";
const KEY_COMPROMISE = { Status: "Revoked", Reason: 1 };
const A = addressOf(0);
const SLOW = { timeout: 60_000 };

const lab = new Lab();
let doors: DoorHosts;
let a: Daemon;
let b: Daemon;
let c: Daemon;

/** What a backup or a manager's disk gives away. */
interface Loot {
  readonly authorityKey: string;
  readonly rows: Readonly<Record<string, unknown>>;
  readonly accountKey: string;
  /** The file with the root for private names. */
  readonly root: string;
  /** The public keys that the door shows, by name. */
  readonly shown: Readonly<Record<string, string>>;
}

const secretIn = (rows: Loot["rows"], authorityKey: string, key: string): Json =>
  new DoorSecrets([authorityKey], []).open(key, rows[key] as Json);

const serialIn = ({ rows }: Loot, name = SHOP): string => (rows[`certificate/held/${name}`] as { serial: string }).serial;

async function shownCertificate(name: string, address = A): Promise<X509Certificate> {
  const { stdout } = await doors.curl(address, `https://${name}`, "--insecure", "-o", "/dev/null", "-w", "%{certs}");
  const [pem = ""] = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/.exec(stdout) ?? [];
  return new X509Certificate(pem);
}

const shownKey = async (name: string): Promise<string> =>
  (await shownCertificate(name)).publicKey.export({ type: "spki", format: "der" }).toString("hex");

let copies = 0;
async function steal(): Promise<Loot> {
  const path = join(doors.folder, `copy-${++copies}`);
  await a.must("cluster", "store", "backup", path);
  const { rows, authorityKey } = readBackup(readFileSync(path));
  writeFileSync(`${path}.crt`, rows["certificate/authority"] as string);
  const shown: Record<string, string> = {};
  for (const name of [SHOP, WIKI, NAS]) shown[name] = await shownKey(name);
  return { authorityKey, rows, shown, root: `${path}.crt`, accountKey: secretIn(rows, authorityKey, "secret/account") as string };
}

async function hasAccount(key: string): Promise<boolean> {
  const path = join(doors.folder, "account.key");
  writeFileSync(path, key);
  const directory = `https://${bracketed(visitorAddress())}:14000/dir`;
  const answer = await doors.cluster.link.must([process.execPath, HAS_ACCOUNT, directory, join(doors.folder, "acme.pem"), path]);
  return JSON.parse(answer) as boolean;
}

async function expectUseless(loot: Loot): Promise<void> {
  for (const name of [SHOP, WIKI, NAS]) await expect.poll(() => shownKey(name), SLOW).not.toBe(loot.shown[name]);
  const now = await steal();
  await doors.visit(A, `https://${SHOP}`);
  expect(await doors.certificateStatus(serialIn(loot))).toMatchObject(KEY_COMPROMISE);
  expect(await doors.certificateStatus(serialIn(now))).toMatchObject({ Status: "Valid" });
  for (const name of [WIKI, NAS]) {
    await doors.visit(A, `https://${name}`, "--cacert", now.root);
    expect((await doors.curl(A, `https://${name}`, "--cacert", loot.root)).stderr).toContain("certificate");
  }
  expect(await a.must("domain", "ca")).toBe(readFileSync(now.root, "utf8").trimEnd());
  expect(await hasAccount(loot.accountKey)).toBe(false);
  expect(await hasAccount(now.accountKey)).toBe(true);
  const readable = Object.keys(now.rows).filter((key) => key.startsWith("secret/") && secretIn(now.rows, loot.authorityKey, key) !== null);
  expect(readable).toEqual([]);
}

/** Types the commands of a section on host a. Returns what they print on stdout. */
async function follow(section: string): Promise<string> {
  const steps = blocksOf("docs/theft.md").flatMap((block) => (block.section === section ? block.steps : []));
  expect(steps).not.toEqual([]);
  let printed = "";
  for (const { command } of steps) {
    const script = `cd "$0"; weft() { "${WEFT}" --socket "${a.socket}" "$@"; }; ${command}`;
    const { code, stdout, stderr } = await execute(["sh", "-c", script, doors.folder], { timeoutMs: 200_000 });
    expect(code, `\`${command}\` prints ${stderr}${stdout}`).toBe(0);
    printed += stdout;
  }
  return printed;
}

/** The thief starts the stolen host. */
async function expectLockedOut(stolen: Daemon): Promise<void> {
  await stolen.start();
  await expect.poll(() => stolen.must("cluster", "status"), SLOW).toMatch(/removed|cut off/);
  expect(await stolen.must("cluster", "ca", "-q")).not.toBe(await a.must("cluster", "ca", "-q"));
}

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 3);
  [a, b, c] = doors.daemons as [Daemon, Daemon, Daemon];
  lab.defer(() => endEtcd(doors.daemons));
  await joinAll(doors.cluster);
  await a.must("node", "promote", "b");
  await a.must("node", "update", "--door", "on", "c");
  await doors.point(SHOP, A);
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  await a.must("service", "create", "--network", "shop", "--health", "http:5000/", "--domain", SHOP, "--domain", WIKI, "web");
  await startMember(a, "web-1", "web");
  await serving(a, "door", "door-a", "door-b", "door-c");
  await doors.opened(A, `https://${WIKI}`, "--insecure");
  await a.must("network", "create", "home");
  await a.must("service", "create", "--network", "home", "--health", "http:5000/", "--domain", NAS, "nas");
  await startMember(a, "nas-1", "nas");
  for (const name of [SHOP, WIKI, NAS]) await doors.opened(A, `https://${name}`, "--insecure");
});
afterAll(() => lab.dispose());

it("makes a stolen backup useless, also one from before a renewal, and the site stays up", async () => {
  const older = await steal();
  await a.must("domain", "renew", SHOP);
  await expect.poll(() => shownKey(SHOP), SLOW).not.toBe(older.shown[SHOP]);
  const loot = await steal();
  expect(await hasAccount(loot.accountKey)).toBe(true);
  expect(await doors.certificateStatus(serialIn(older))).toMatchObject({ Status: "Valid" });
  const orders = doors.orders;
  const stop = await doors.visitors(SHOP, [A], ["GET"]);
  const printed = await follow("A stolen backup");
  await expectUseless(loot);
  expect((await stop()).failures).toEqual([]);
  expect(doors.orders).toBe(orders + 1);
  expect(printed).toContain("Weft has revoked:\n- 2 old certificates\n");
  expect(await doors.certificateStatus(serialIn(older))).toMatchObject(KEY_COMPROMISE);
  const renewed = serialIn(await steal());
  expect((await shownCertificate(SHOP, addressOf(2))).serialNumber).toBe(renewed);
  // Users who revoke other certificates themselves are told to spare the serial numbers in this list.
  const spared: { Names: string; Serial: string }[] = JSON.parse(await a.must("domain", "cert", "--format", "json"));
  expect(spared.filter(({ Names }) => Names === SHOP).map(({ Serial }) => Serial)).toEqual([renewed]);
});

it("waits for the CA and for each front door, and revokes by itself after a crash", async () => {
  const GONE = "gone.example.com";
  await doors.point(GONE, A);
  await a.must("service", "update", "--domain-add", GONE, "web");
  await doors.opened(A, `https://${GONE}`);
  await a.must("service", "update", "--domain-rm", GONE, "web");
  const loot = await steal();
  const status = async () => fromStatus(await a.must("status", "--format", "json"));
  const warning = async () => (await status()).find(({ code }) => code === "theft-unfinished")?.text;
  const { link } = doors.cluster;
  const down = "table inet down { chain in { type filter hook input priority 0; tcp dport 14000 reject with tcp reset; }; }";
  await link.must(["nft", down]);
  const first = await a.cli(["cluster", "ca", "--rotate", "--stolen"], { timeoutMs: 200_000 });
  expect(first).toMatchObject({ code: 1, stdout: expect.stringMatching(/Not revoked yet:\n- 2 old certificates\n.*ECONNREFUSED/) });
  expect(await warning()).toContain("yet to replace the key of the ACME account");

  // The worker's Caddy goes on with the old certificate.
  await c.killWeft();
  await a.killWeft();
  await link.must(["nft", "delete table inet down"]);
  await a.start();
  await expect.poll(() => doors.certificateStatus(serialIn(loot, GONE)), SLOW).toMatchObject(KEY_COMPROMISE);
  await a.must("domain", "renew", SHOP);
  await expect.poll(async () => serialIn(await steal()), SLOW).not.toBe(serialIn(loot));
  const second = await a.cli(["cluster", "ca", "--rotate", "--stolen"], { timeoutMs: 200_000 });
  expect(second).toMatchObject({ code: 1, stdout: expect.stringMatching(/Not revoked yet:\n- 1 old certificate\n +host c /) });
  expect(await warning()).toMatch(/yet to revoke 1 old certificate \(host c /);
  expect(await doors.certificateStatus(serialIn(loot))).toMatchObject({ Status: "Valid" });

  await c.start();
  await expect.poll(() => doors.certificateStatus(serialIn(loot)), SLOW).toMatchObject(KEY_COMPROMISE);
  expect((await shownCertificate(SHOP, addressOf(2))).serialNumber).not.toBe(serialIn(loot));
  await expectRemedy("theft-unfinished", status, ({ steps }) => a.must(...steps[0]!.text.split(" ").slice(1)));
  await expectUseless(loot);
});

it("continues after the leader was killed", async () => {
  const loot = await steal();
  const orders = doors.orders;
  const command = lab.background(a.host, [WEFT, "--socket", a.socket, "cluster", "ca", "--rotate", "--stolen"]);
  await eventually("the account has its key", () => command.stderr.includes("replaced the key of the ACME account"), SLOW.timeout);
  await a.killWeft();
  expect(await command.ended).toBe(1);
  await a.start();
  const rotated = await a.must("cluster", "ca", "-q");
  expect(await a.json("cluster", "ca", "--rotate", "--stolen")).toMatchObject({ Finished: true });
  expect(await a.must("cluster", "ca", "-q")).toBe(rotated);
  await expectUseless(loot);
  // The first order may have died with the daemon.
  expect(doors.orders).toBeLessThanOrEqual(orders + 2);
});

it("locks out a stolen worker, whose keys no door shows any more", async () => {
  const loot = await steal();
  await c.killWeft();
  await follow("A stolen worker");
  await expectUseless(loot);
  await expectLockedOut(c);
});

it("locks out a stolen manager, and gives etcd new keys", async () => {
  await a.must("cluster", "store", "move", "managed-etcd");
  const etcdOf = ({ rows }: Loot): string =>
    (rows["meta/cluster"] as { store: { managed: { authority: string } } }).store.managed.authority;
  const loot = await steal();
  await b.killWeft();
  await follow("A stolen manager");
  await expectUseless(loot);
  expect(etcdOf(await steal())).not.toBe(etcdOf(loot));
  await expectLockedOut(b);
});
