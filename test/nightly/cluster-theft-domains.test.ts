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

async function shownKey(name: string): Promise<string> {
  const { stdout } = await doors.curl(A, `https://${name}`, "--insecure", "-o", "/dev/null", "-w", "%{certs}");
  const [pem = ""] = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/.exec(stdout) ?? [];
  return new X509Certificate(pem).publicKey.export({ type: "spki", format: "der" }).toString("hex");
}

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

it("makes a stolen backup useless, and the site stays up", async () => {
  const loot = await steal();
  expect(await hasAccount(loot.accountKey)).toBe(true);
  const { serial } = loot.rows[`certificate/held/${SHOP}`] as { serial: string };
  const orders = doors.orders;
  const stop = await doors.visitors(SHOP, [A], ["GET"]);
  const printed = await follow("A stolen backup");
  await expectUseless(loot);
  expect((await stop()).failures).toEqual([]);
  expect(doors.orders).toBe(orders + 1);
  expect(printed).toContain(`${SHOP}: serial ${serial}`);
  // The user is told to spare the serial numbers in this list.
  expect(printed).toContain("`weft domain cert --format json`");
  const spared: { Names: string; Serial: string }[] = JSON.parse(await a.must("domain", "cert", "--format", "json"));
  const renewed = (await steal()).rows[`certificate/held/${SHOP}`] as { serial: string };
  expect(spared.filter(({ Names }) => Names === SHOP).map(({ Serial }) => Serial)).toEqual([renewed.serial]);
  // The worker's door has the new key too.
  const atWorker = (): Promise<string> => doors.curl(addressOf(2), `https://${SHOP}`, "-w", "%{certs}").then(({ stdout }) => stdout);
  const { certificate } = secretIn((await steal()).rows, (await steal()).authorityKey, `secret/certificate/${SHOP}`) as {
    certificate: string;
  };
  await expect.poll(atWorker, SLOW).toContain(certificate.split("\n").slice(1, 3).join("\n"));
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
