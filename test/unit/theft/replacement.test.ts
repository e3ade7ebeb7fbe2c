// The replacement after a theft, on hosts with virtual time and real keys: host a leads, host b stands by, and host c is a worker. The real
// issuer runs with a CA that answers as the test says. test/nightly/cluster-theft-domains.test.ts has real daemons and a real CA.
import { X509Certificate } from "node:crypto";
import { beforeEach, describe, expect, it } from "vitest";
import { createLogger } from "../../../src/base/log.ts";
import type { NodeState } from "../../../src/cluster/admin.ts";
import { readBackup } from "../../../src/cluster/backup.ts";
import type { ClusterDoorRows } from "../../../src/cluster/door-rows.ts";
import { DoorSecrets } from "../../../src/cluster/door-secrets.ts";
import { FEATURES, THEFT } from "../../../src/cluster/features.ts";
import type { ServiceRow } from "../../../src/cluster/rows.ts";
import { ORDER_MS } from "../../../src/doors/certificates/acme.ts";
import { putZone } from "../../../src/doors/certificates/dns-zones.ts";
import { Issuer } from "../../../src/doors/certificates/issuer.ts";
import type { KeyChange } from "../../../src/doors/certificates/key-change.ts";
import { storeOwn } from "../../../src/doors/certificates/requests.ts";
import { Certificates } from "../../../src/doors/certificates/rows.ts";
import { parseDomains } from "../../../src/net/domain.ts";
import type { Json } from "../../../src/store/store.ts";
import { type Progress, Replacement, type ReplacementOptions } from "../../../src/theft/replacement.ts";
import { createSiteAuthority, issueForSite } from "../../../src/trust/site-authority.ts";
import { random } from "../../support/random.ts";
import { SimHost, World } from "../../support/sim/cluster-world.ts";

const SHOP = "shop.example.com";
const WIKI = "wiki.internal";
const HASH = `$2b$04$${"a".repeat(53)}`;
const DOMAINS = parseDomains(`${SHOP},password=anna:${HASH} ${WIKI},auth=http://login:9091/check`);
const SERVICES = [{ service: { name: "web", domains: DOMAINS, passwords: { ben: HASH } } }] as unknown as ServiceRow[];
const SETTLED_MS = 10_000;
const PATIENCE_MS = 600_000;
const PUBLIC_CA = createSiteAuthority(0);

let world: World;
let a: SimHost;
let b: SimHost;
let c: SimHost;
/** The key that the CA's account has. */
let accountKey: string | null;
let orders: number;
let refusal: string | null;
let changeKey: (oldKey: string, newKey: string) => Promise<KeyChange>;

const rowsOf = (host: SimHost): ClusterDoorRows => host.cluster!.doorRows;
const certificates = (host = a): Certificates => new Certificates(rowsOf(host));
const fingerprint = (): string => a.cluster!.authority().fingerprint;
const states = ({ steps }: Progress): Record<string, string> => Object.fromEntries(steps.map(({ kind, state }) => [kind, state]));
const subjects = ({ tasks }: Progress, wanted: string): readonly string[] | undefined =>
  tasks.find(({ kind }) => kind === wanted)?.subjects;

async function changeAtCa(oldKey: string, newKey: string): Promise<KeyChange> {
  if (accountKey !== oldKey && accountKey !== newKey) return "unknown";
  accountKey = newKey;
  return "changed";
}

function issue(host: SimHost, names = [SHOP, WIKI]): Promise<number> {
  const issuer = new Issuer({
    certificates: () => certificates(host),
    directory: "https://acme.example/dir",
    endings: [],
    nowMs: () => world.time.nowMs,
    log: createLogger({ level: "silent", format: "json", to: { write() {} } }),
    zones: () => [],
    askWindow: async () => null,
    whyUnreachable: async () => null,
    whyNoTlsAlpn: () => "no program",
    remedy: async () => "",
    ended() {},
    async follow() {},
    orderOne: () => Promise.reject(new Error("only HTTP-01 is expected")),
    async order(ordered, key, take) {
      accountKey ??= key;
      orders += ordered.length;
      for (const name of ordered) take(name, refusal ?? issueForSite(PUBLIC_CA, name, world.time.nowMs));
    },
  });
  return issuer.work(new Set(names));
}

const stateOf = (name: string): NodeState => ([a, b, c].some((host) => host.name === name && host.isRunning) ? "ready" : "down");

/** The simulated hosts have no Caddy, domains or gossip. */
function clusterOf(host: SimHost): ReplacementOptions["cluster"] {
  const cluster = host.cluster!;
  return {
    doorRows: cluster.doorRows,
    projectRows: cluster.projectRows,
    authority: () => cluster.authority(),
    replaceAuthority: () => cluster.replaceAuthority(),
    storeStatus: () => cluster.storeStatus(),
    whyNoManager: () => cluster.whyNoManager(),
    nodes: () => cluster.nodes().map((view) => ({ ...view, state: stateOf(view.node.name), node: { ...view.node, caddy: "2.11.4" } })),
    services: () => SERVICES,
  };
}

/** Runs the command, and the issuer after each change. Returns the last progress. */
async function follow(host: SimHost): Promise<Progress> {
  const replacement = new Replacement({
    cluster: clusterOf(host),
    host: () => ({ keyedPeers: ["192.0.2.9"], hasNotifyUrl: true, hasOwnDomains: false }),
    changeKey: (oldKey, newKey) => changeKey(oldKey, newKey),
    clock: { nowIso: () => new Date(world.time.nowMs).toISOString(), monotonicMs: () => world.time.nowMs },
    timers: world.time.timersOf(host.process),
  });
  let last: Progress | undefined;
  for await (const progress of replacement.run(new AbortController().signal)) {
    last = progress;
    await issue(host);
  }
  return last!;
}

const replace = (host = a): Promise<Progress> => world.finish("replace", follow(host), PATIENCE_MS);

async function restart(host: SimHost): Promise<void> {
  await world.finish("start", host.start());
  await world.time.pass(SETTLED_MS);
}

async function lose(host: SimHost): Promise<void> {
  host.crash();
  await world.time.pass(6 * SETTLED_MS);
}

const backup = async (): Promise<ReturnType<typeof readBackup>> => readBackup((await world.finish("backup", a.cluster!.backup())).document);

/** Returns the private keys in the rows that the key of a CA opens. */
function keysIn(rows: Readonly<Record<string, unknown>>, authorityKey: string): string[] {
  const secrets = new DoorSecrets([authorityKey], []);
  const opened = Object.entries(rows).map(([key, row]) => (key.startsWith("secret/") ? secrets.open(key, row as Json) : null));
  return JSON.stringify(opened).match(/BEGIN PRIVATE KEY-----[^-]+/g) ?? [];
}

async function expectUseless(stolen: Awaited<ReturnType<typeof backup>>): Promise<void> {
  const now = await backup();
  const known = keysIn(stolen.rows, stolen.authorityKey);
  const current = keysIn(now.rows, now.authorityKey);
  expect(current).toHaveLength(4);
  expect(current.filter((key) => known.includes(key))).toEqual([]);
  expect(keysIn(now.rows, stolen.authorityKey)).toEqual([]);
  expect(accountKey).toBe(certificates().keyOf("account"));
  const site = new X509Certificate(certificates().pairOf(certificates().forName(WIKI)!)!.certificate);
  expect(site.verify(new X509Certificate(certificates().publicPart("authority")!).publicKey)).toBe(true);
}

async function begin(): Promise<void> {
  world = new World(random(1));
  a = new SimHost(world, 1);
  b = new SimHost(world, 2);
  c = new SimHost(world, 3);
  for (const host of [a, b, c]) await world.finish("start", host.start());
  await world.finish("init", a.cluster!.init({ advertiseAddress: "" }));
  for (const host of [b, c]) {
    const role = host === b ? "manager" : "worker";
    const { token } = await world.finish("token", a.cluster!.createToken({ role, ttlS: null, uses: null }));
    await world.finish("join", host.cluster!.join({ token, managers: [a.address], advertiseAddress: "" }));
  }
  accountKey = null;
  refusal = null;
  changeKey = changeAtCa;
  await world.finish("issue", issue(a));
  await world.time.pass(SETTLED_MS);
  orders = 0;
}
beforeEach(begin);

describe("the replacement after a theft", () => {
  it("leaves no key that a stolen backup has or can open, also of a removed domain", async () => {
    await world.finish("issue", issue(a, [SHOP, WIKI, "gone.internal"]));
    const stolen = await backup();
    const result = await replace();
    expect(result.isFinished).toBe(true);
    expect(states(result)).toEqual({
      "cluster-ca": "replaced",
      "acme-account": "replaced",
      "private-ca": "replaced",
      certificates: "replaced",
    });
    expect(orders).toBe(1);
    await expectUseless(stolen);
  });

  it("lists what only the user can do in this cluster", async () => {
    const zone = { zone: "example.org", provider: "cloudflare", hook: "", waitMs: 1, variables: { CF_DNS_API_TOKEN: "the-token" } };
    const own = storeOwn(certificates(), issueForSite(PUBLIC_CA, "own.example.com", world.time.nowMs), "");
    await world.finish("store", rowsOf(a).change([...putZone(rowsOf(a), zone.zone, zone), ...own.changes]));
    const { serial } = certificates().forName(SHOP)!;
    const result = await replace();
    expect(result.tasks.map(({ kind }) => kind).join(" ")).toBe(
      "hosts dns-credentials own-certificates revoke private-root earlier-certificates earlier-secrets passwords logins static-peers notify-url stolen-host backup",
    );
    expect(subjects(result, "hosts")).toEqual([`${a.name} (manager)`, `${b.name} (manager)`, `${c.name} (worker)`]);
    expect(subjects(result, "dns-credentials")).toEqual(["example.org (cloudflare)"]);
    expect(subjects(result, "own-certificates")).toEqual([expect.stringContaining(`own.example.com: serial ${own.stored.serial}`)]);
    expect(subjects(result, "revoke")).toEqual([expect.stringContaining(`${SHOP}: serial ${serial}`)]);
    expect(subjects(result, "earlier-certificates")).toEqual(["own.example.com", SHOP]);
    expect(subjects(result, "passwords")).toEqual([`anna at ${SHOP}`, "ben of service web"]);
    expect(subjects(result, "logins")).toEqual([WIKI]);
    expect(subjects(result, "static-peers")).toEqual(["192.0.2.9"]);
    expect(JSON.stringify(result)).not.toMatch(/the-token|\$2b\$|PRIVATE KEY/);
  });

  it("says how to find a certificate that was renewed after the backup was made", async () => {
    const { serial } = certificates().forName(SHOP)!;
    await world.finish("renew", certificates().commit(certificates().putOrder(SHOP, { isWanted: true })));
    await world.finish("issue", issue(a));
    expect(certificates().forName(SHOP)!.serial).not.toBe(serial);
    const { tasks } = await replace();
    expect(tasks.filter(({ kind }) => kind.startsWith("earlier-"))).toMatchObject([
      { text: expect.stringMatching(/every earlier certificate .* Certificate Transparency logs/), subjects: [SHOP] },
      { text: expect.stringMatching(/DNS credentials and your own certificates that you have replaced or removed/) },
    ]);
  });

  it("creates no secret while a host still trusts the stolen CA, and continues when that host is back", async () => {
    const stolen = await backup();
    await lose(c);
    const first = await replace();
    expect(first.isFinished).toBe(false);
    expect(states(first)).toEqual({ "cluster-ca": "blocked", "acme-account": "waiting", "private-ca": "waiting", certificates: "waiting" });
    expect(first.steps[0]!.details).toEqual([expect.stringContaining(`weft node rm --force ${c.name}`)]);
    expect(keysIn((await backup()).rows, stolen.authorityKey)).toEqual(keysIn(stolen.rows, stolen.authorityKey));
    const rotated = fingerprint();
    await restart(c);
    const second = await replace();
    expect(second).toMatchObject({ isFinished: true, beganAt: first.beganAt });
    expect(second.tasks[0]!.kind).toBe("later-theft");
    expect(fingerprint()).toBe(rotated);
    await expectUseless(stolen);
  });

  it("keeps a certificate that the CA refuses to replace, and asks again only when the CA allows it", async () => {
    const { serial } = certificates().forName(SHOP)!;
    const allowedAt = new Date(world.time.nowMs + 3_600_000).toISOString();
    refusal = `HTTP 429 urn:ietf:params:acme:error:rateLimited - too many certificates, retry after ${allowedAt}`;
    const first = await replace();
    expect(first.isFinished).toBe(false);
    expect(first.steps.at(-1)).toMatchObject({
      state: "blocked",
      details: [expect.stringContaining("too many"), expect.stringContaining("rate limits")],
    });
    expect(subjects(first, "revoke")).toBeUndefined();
    expect(certificates().forName(SHOP)!.serial).toBe(serial);
    const root = certificates().publicPart("authority");
    refusal = null;
    expect((await replace(b)).isFinished).toBe(false);
    expect(orders).toBe(1);
    await world.time.pass(3_600_000);
    expect((await replace()).isFinished).toBe(true);
    expect(orders).toBe(2);
    expect(certificates().publicPart("authority")).toBe(root);
  });

  it("replaces the certificates although the CA's answer about the account is lost, and finishes later", async () => {
    const stolen = await backup();
    changeKey = async (oldKey, newKey) => {
      await changeAtCa(oldKey, newKey);
      throw new Error("socket hang up");
    };
    const first = await replace();
    expect(first.isFinished).toBe(false);
    expect(states(first)).toMatchObject({ "acme-account": "blocked", certificates: "replaced" });
    changeKey = changeAtCa;
    expect((await replace()).isFinished).toBe(true);
    await expectUseless(stolen);
  });

  it("doesn't keep the account's next key if that was stolen in turn", async () => {
    changeKey = () => Promise.reject(new Error("no route"));
    await replace();
    const stolen = await backup();
    changeKey = changeAtCa;
    await world.finish("rotate", a.cluster!.replaceAuthority());
    expect((await replace()).isFinished).toBe(true);
    await expectUseless(stolen);
  });

  it("doesn't call an account replaced whose key the thief has changed first", async () => {
    accountKey = "the thief's";
    const before = certificates().keyOf("account");
    const result = await replace();
    expect(states(result)).not.toHaveProperty("acme-account");
    expect(subjects(result, "acme-account")).toEqual([]);
    expect(certificates().keyOf("account")).not.toBe(before);
  });

  it("begins again if a manager that got the new secrets is removed", async () => {
    changeKey = () => Promise.reject(new Error("no route"));
    const first = await replace();
    const stolen = await backup();
    changeKey = changeAtCa;
    await world.finish("remove", a.cluster!.removeNode(b.nodeId, true));
    expect((await replace()).beganAt).not.toBe(first.beganAt);
    await expectUseless(stolen);
  });

  it.each([0, 1, 2, 3, 4, 5, 6, 7])("is finished by the next command if the leader dies after change %i of the rows", async (changes) => {
    const stolen = await backup();
    let seen = 0;
    const died = new Promise<void>((resolve) => {
      rowsOf(a).follow(() => {
        if (seen++ !== changes) return;
        a.crash();
        resolve();
      });
    });
    follow(a).catch(() => {});
    await world.finish("crash", died);
    await restart(a);
    // An order that has died with its issuer is repeated after this time.
    await world.time.pass(ORDER_MS);
    expect((await replace()).isFinished).toBe(true);
    await expectUseless(stolen);
  });
});

it("advises the replacement when a manager is demoted", async () => {
  const { warnings } = await world.finish("demote", a.cluster!.updateNode(b.nodeId, { role: "worker" }));
  expect(warnings).toEqual([expect.stringMatching(/had the cluster's CA key, .*`weft cluster ca --rotate --stolen`/)]);
});

describe("the replacement is refused, and changes nothing,", () => {
  async function expectRefused(host: SimHost, reason: string | RegExp): Promise<void> {
    const before = fingerprint();
    await expect(replace(host)).rejects.toThrow(reason);
    expect(fingerprint()).toBe(before);
    expect(rowsOf(a).list("certificate/theft").size).toBe(0);
  }

  it("on a worker, and on a manager that stands by", async () => {
    await expectRefused(c, "this host is a worker");
    await expectRefused(b, `run the command on ${a.name}`);
  });

  it("while a manager is missing, which may be the stolen one", async () => {
    await lose(b);
    await expectRefused(a, `no answer from ${b.name}`);
  });

  it("with a manager of an earlier version, but not with such a worker", async () => {
    for (const host of [b, c]) {
      host.features = FEATURES.filter(({ name }) => name !== THEFT);
      await restart(host);
    }
    await expectRefused(a, `upgrade ${b.name}.`);
    await world.finish("demote", a.cluster!.updateNode(b.nodeId, { role: "worker" }));
    expect((await replace()).isFinished).toBe(true);
  });

  it("during a routine rotation", async () => {
    await lose(c);
    await world.finish("rotate", a.cluster!.replaceAuthority());
    await expectRefused(a, "an earlier rotation of the CA hasn't finished");
  });

  it("while the state is in etcd", async () => {
    const files = { authorityFile: "ca.pem", certificateFile: "etcd.pem", keyFile: "etcd.key" };
    await world.finish("move", a.cluster!.moveStore({ endpoints: ["https://192.0.2.100:2379"], ...files }));
    await expectRefused(a, /weft cluster store move file.*replace etcd\.key on all managers/);
  });
});
