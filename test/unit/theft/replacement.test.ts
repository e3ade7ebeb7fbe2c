// The replacement after a theft, on hosts with virtual time and real keys: host a leads, host b stands by, and host c is a worker. The real
// issuer runs with a CA that answers as the test says. test/nightly/cluster-theft-domains.test.ts has real daemons and a real CA.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { beforeEach, describe, expect, it } from "vitest";
import { createLogger } from "../../../src/base/log.ts";
import type { NodeState } from "../../../src/cluster/admin.ts";
import { readBackup } from "../../../src/cluster/backup.ts";
import type { ClusterDoorRows, DoorRows } from "../../../src/cluster/door-rows.ts";
import { DoorSecrets } from "../../../src/cluster/door-secrets.ts";
import type { NodeRow, ServiceRow } from "../../../src/cluster/rows.ts";
import { ORDER_MS } from "../../../src/doors/certificates/acme.ts";
import { putZone } from "../../../src/doors/certificates/dns-zones.ts";
import { Issuer } from "../../../src/doors/certificates/issuer.ts";
import type { KeyChange } from "../../../src/doors/certificates/key-change.ts";
import { renew, storeOwn } from "../../../src/doors/certificates/requests.ts";
import { Certificates, describe as described, earlierIn } from "../../../src/doors/certificates/rows.ts";
import { stolenUse } from "../../../src/doors/certificates/stolen.ts";
import { parseDomains } from "../../../src/net/domain.ts";
import { FEATURES_OF_PREVIOUS_RELEASE } from "../../../src/previous-release/hosts.ts";
import type { Json } from "../../../src/store/store.ts";
import { type Progress, Replacement, type ReplacementOptions } from "../../../src/theft/replacement.ts";
import { createSiteAuthority, issueForSite } from "../../../src/trust/site-authority.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { random } from "../../support/random.ts";
import { SimHost, World } from "../../support/sim/cluster-world.ts";

const SHOP = "shop.example.com";
const WIKI = "wiki.internal";
const HASH = `$2b$04$${"a".repeat(53)}`;
const DOMAINS = parseDomains(`${SHOP},password=anna:${HASH} ${WIKI},auth=http://login:9091/check`);
const SERVICES = [{ service: { name: "web", domains: DOMAINS, passwords: { ben: HASH } } }] as unknown as ServiceRow[];
const DIRECTORY = "https://acme.example/dir";
const SETTLED_MS = 10_000;
const PATIENCE_MS = 600_000;
const NO_ROWS: DoorRows = { mayChange: true, list: () => new Map(), async change() {} };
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
/** The serial numbers that the CA has revoked. */
let revoked: string[];
let revoke: ReplacementOptions["revoke"];
/** The serial numbers that doors still show, by the names of their hosts. */
let stale: Record<string, string[]>;
/** The names of the hosts that have version 0.7.0. */
let outdated: Set<string>;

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

const revokeAtCa: ReplacementOptions["revoke"] = async (directory, { certificate, key }) => {
  const leaf = new X509Certificate(certificate);
  expect([directory, leaf.checkPrivateKey(createPrivateKey(key))]).toEqual([DIRECTORY, true]);
  revoked.push(leaf.serialNumber);
  return null;
};

function issue(host: SimHost, names = [SHOP, WIKI]): Promise<number> {
  const issuer = new Issuer({
    certificates: () => certificates(host),
    directory: DIRECTORY,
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
  const withDoor = (node: NodeRow): NodeRow => {
    const stolen = stolenUse(NO_ROWS, cluster.doorRows, () => stale[node.name] ?? []);
    if (outdated.has(node.name)) return { ...node, caddy: "2.11.4", features: [...FEATURES_OF_PREVIOUS_RELEASE] };
    const isReporting = stateOf(node.name) === "ready";
    return { ...node, caddy: "2.11.4", ...(isReporting && { doorReport: JSON.stringify({ lists: [], stolen }) }) };
  };
  return {
    doorRows: cluster.doorRows,
    projectRows: cluster.projectRows,
    authority: () => cluster.authority(),
    replaceAuthority: () => cluster.replaceAuthority(),
    storeStatus: () => cluster.storeStatus(),
    whyNoManager: () => cluster.whyNoManager(),
    nodes: () => cluster.nodes().map((view) => ({ ...view, state: stateOf(view.node.name), node: withDoor(view.node) })),
    services: () => SERVICES,
  };
}

function replacementOn(host: SimHost): Replacement {
  return new Replacement({
    cluster: clusterOf(host),
    host: () => ({ keyedPeers: ["192.0.2.9"], hasNotifyUrl: true, hasOwnDomains: false }),
    changeKey: (oldKey, newKey) => changeKey(oldKey, newKey),
    revoke: (...args) => revoke(...args),
    clock: { nowIso: () => new Date(world.time.nowMs).toISOString(), monotonicMs: () => world.time.nowMs },
    timers: world.time.timersOf(host.process),
  });
}

/** Runs the command, and the issuer after each change. Returns the last progress, or the first that `isEnough`. */
async function follow(host: SimHost, isEnough?: (progress: Progress) => boolean): Promise<Progress> {
  let last: Progress | undefined;
  for await (const progress of replacementOn(host).run(new AbortController().signal)) {
    last = progress;
    if (isEnough?.(progress)) break;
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
  outdated = new Set();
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
  [revoked, revoke, stale] = [[], revokeAtCa, {}];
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
      revocation: "replaced",
    });
    expect(orders).toBe(1);
    await expectUseless(stolen);
  });

  it("lists what only the user can do in this cluster", async () => {
    const zone = { zone: "example.org", provider: "cloudflare", hook: "", waitMs: 1, variables: { CF_DNS_API_TOKEN: "the-token" } };
    const own = storeOwn(certificates(), issueForSite(PUBLIC_CA, "own.example.com", world.time.nowMs), "");
    await world.finish("store", rowsOf(a).change([...putZone(rowsOf(a), zone.zone, zone), ...own.changes]));
    const result = await replace();
    expect(result.tasks.map(({ kind }) => kind).join(" ")).toBe(
      "hosts dns-credentials own-certificates private-root earlier-secrets passwords logins static-peers notify-url stolen-host backup",
    );
    expect(subjects(result, "hosts")).toEqual([`${a.name} (manager)`, `${b.name} (manager)`, `${c.name} (worker)`]);
    expect(subjects(result, "dns-credentials")).toEqual(["example.org (cloudflare)"]);
    expect(subjects(result, "own-certificates")).toEqual([expect.stringContaining(`own.example.com: serial ${own.stored.serial}`)]);
    expect(subjects(result, "passwords")).toEqual([`anna at ${SHOP}`, "ben of service web"]);
    expect(subjects(result, "logins")).toEqual([WIKI]);
    expect(subjects(result, "static-peers")).toEqual(["192.0.2.9"]);
    expect(JSON.stringify(result)).not.toMatch(/the-token|\$2b\$|PRIVATE KEY/);
  });

  it("creates no secret while a host still trusts the stolen CA, and continues when that host is back", async () => {
    const stolen = await backup();
    await lose(c);
    const first = await replace();
    expect(first.isFinished).toBe(false);
    expect(states(first)).toEqual({
      "cluster-ca": "blocked",
      "acme-account": "waiting",
      "private-ca": "waiting",
      certificates: "waiting",
      revocation: "waiting",
    });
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
    expect(first.steps.at(-2)).toMatchObject({
      state: "blocked",
      details: [expect.stringContaining("too many"), expect.stringContaining("rate limits")],
    });
    expect([revoked, subjects(first, "revoke")]).toEqual([[], undefined]);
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

  it.each([0, 1, 2, 3, 4, 5, 6, 7, 8])(
    "is finished by the next command if the leader dies after change %i of the rows",
    async (changes) => {
      const { serial } = certificates().forName(SHOP)!;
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
      expect(revoked).toContain(serial);
    },
  );
});

describe("the revocation", () => {
  const serialOf = (name = SHOP): string => certificates().forName(name)!.serial;
  const warnings = (host = a): string[] => sentences(replacementOn(host).warnings());
  const inBackground = (replacement: Replacement): Promise<void> =>
    world.finish("revoke", replacement.revoker.work(new AbortController().signal));

  async function renewAll(): Promise<void> {
    await world.finish("renew", certificates().commit(renew(certificates(), null, new Set([SHOP, WIKI])).changes));
    await world.finish("issue", issue(a));
  }

  it("covers earlier certificates and removed domains, but no private, own or new certificate", async () => {
    await world.finish("issue", issue(a, [SHOP, WIKI, "forgotten.example.com"]));
    const old = [serialOf(), serialOf("forgotten.example.com")];
    await renewAll();
    await inBackground(replacementOn(a));
    expect(revoked).toEqual([]);
    await world.finish("issue", issue(a, [SHOP, WIKI, "gone.example.com"]));
    old.push(serialOf(), serialOf("gone.example.com"));
    await world.finish(
      "store",
      rowsOf(a).change(storeOwn(certificates(), issueForSite(PUBLIC_CA, "own.example.com", world.time.nowMs), "").changes),
    );
    const result = await replace();
    expect(revoked.toSorted()).toEqual(old.sort());
    expect(result).toMatchObject({ isFinished: true });
    expect(result.steps.at(-1)).toMatchObject({ kind: "revocation", text: "4 old certificates" });
    expect([earlierIn(rowsOf(a)), rowsOf(a).list("secret/earlier/").size, warnings()]).toEqual([[], 0, []]);
  });

  it("leaves out an earlier certificate that has expired, and deletes its key", async () => {
    const pair = issueForSite(PUBLIC_CA, SHOP, 0);
    const expired = { ...described(SHOP, DIRECTORY, pair.certificate, ""), notAfter: new Date(world.time.nowMs - 1).toISOString() };
    await world.finish("store", certificates().commit(certificates().put(expired, pair)));
    await renewAll();
    expect((await replace()).isFinished).toBe(true);
    expect(revoked).toHaveLength(2);
    expect(revoked).not.toContain(expired.serial);
    expect(rowsOf(a).list("secret/earlier/").size).toBe(0);
  });

  it("says how to find the certificates before one that version 0.7.0 has stored", async () => {
    const pair = issueForSite(PUBLIC_CA, SHOP, world.time.nowMs);
    await world.finish("store", certificates().commit(certificates().put(described(SHOP, DIRECTORY, pair.certificate, ""), pair)));
    await renewAll();
    expect(subjects(await replace(), "earlier-certificates")).toEqual([SHOP]);
  });

  it("waits for a front door that still shows the certificate, also while that is down", async () => {
    const serial = serialOf();
    stale[c.name] = [serial];
    const isOnlyRevoking = ({ steps }: Progress): boolean => steps.slice(0, -1).every(({ state }) => state === "replaced");
    const { steps } = await world.finish("replace", follow(a, isOnlyRevoking), PATIENCE_MS);
    expect(steps.at(-1)).toMatchObject({ details: [expect.stringContaining(`host ${c.name} may still show`)] });
    await inBackground(replacementOn(a));
    expect(revoked).toEqual([]);
    await lose(c);
    stale = {};
    expect((await replace()).steps.at(-1)).toMatchObject({ state: "blocked", details: [expect.stringContaining(`--force ${c.name}`)] });
    expect(revoked).toEqual([]);
    await world.finish("remove", a.cluster!.removeNode(c.nodeId, true));
    expect((await replace()).isFinished).toBe(true);
    expect(revoked).toEqual([serial]);
  });

  it("waits for a front door of version 0.7.0, but not for another such worker", async () => {
    outdated = new Set([b.name, c.name]);
    const details = [`host ${b.name} can't tell which certificates it shows: upgrade Weft there`];
    expect((await replace()).steps.at(-1)).toMatchObject({ state: "blocked", details });
    expect(revoked).toEqual([]);
    outdated.delete(b.name);
    expect((await replace()).isFinished).toBe(true);
  });

  it("is retried after a crash without a command, with growing pauses, and managers warn until the command has finished", async () => {
    const serial = serialOf();
    let attempts = 0;
    revoke = () => Promise.reject(new Error(`no route ${++attempts}`));
    expect((await replace()).steps.at(-1)).toMatchObject({ state: "blocked", details: [expect.stringContaining("no route")] });
    a.crash();
    await restart(a);
    const replacement = replacementOn(a);
    attempts = 0;
    for (let second = 0; second < 30; second++) {
      await inBackground(replacement);
      await world.time.pass(1000);
    }
    expect(attempts).toBe(3);
    expect(sentences(replacement.warnings())).toEqual([expect.stringMatching(/yet to revoke 1 old certificate .*no route 3/)]);
    expect([warnings(b).length, warnings(c).length]).toEqual([1, 0]);
    revoke = revokeAtCa;
    await world.time.pass(SETTLED_MS);
    await inBackground(replacement);
    expect(revoked).toEqual([serial]);
    await expectRemedy(
      "theft-unfinished",
      () => replacement.warnings(),
      () => replace(),
    );
    expect(orders).toBe(1);
  });

  it("isn't held up by one certificate that keeps failing", async () => {
    await renewAll();
    let first: string | undefined;
    revoke = (directory, pair, signal) => {
      first ??= pair.key;
      return pair.key === first ? Promise.reject(new Error("status 500")) : revokeAtCa(directory, pair, signal);
    };
    expect((await replace()).isFinished).toBe(false);
    expect(revoked).toHaveLength(1);
  });

  it("gives the user what the CA refuses, and the next replacement tries that again", async () => {
    const serial = serialOf();
    revoke = async () => "No such certificate";
    const first = await replace();
    expect([first.isFinished, states(first).revocation]).toEqual([true, undefined]);
    expect(subjects(first, "revoke")).toEqual([expect.stringMatching(`${SHOP}: serial ${serial}, .*No such certificate`)]);
    revoke = revokeAtCa;
    expect(subjects(await replace(), "revoke")).toBeUndefined();
    expect(revoked).toContain(serial);
  });

  it("isn't the step that the warning names while the CA's rotation waits for a host", async () => {
    await lose(c);
    await replace();
    expect(warnings()).toEqual([expect.stringMatching(`yet to replace the cluster's CA.*host ${c.name} \\(`)]);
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
