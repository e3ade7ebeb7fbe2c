// weft cluster and weft node: what is asked of the daemon, and what is printed.

import fs, { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { forbidden } from "../../../src/base/errors.ts";
import type { NodeDrain } from "../../../src/cluster/rows.ts";
import { diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import type { Certificates } from "../../../src/doors/certificates/rows.ts";
import { Reconciler } from "../../../src/doors/reconciler.ts";
import { replaceBuiltin } from "../../support/builtin.ts";
import { type CliSetting, cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { SECRET } from "../../support/fakes/fake-cluster.ts";

let api: ServedApi;
const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));

beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const weft = (line: string | readonly string[], setting: CliSetting = {}) =>
  cli(typeof line === "string" ? line.split(" ") : line, { socketPath: api.socketPath, ...setting });

const JOIN = `weft cluster join --token ${SECRET} 192.0.2.1:7946 '[2001:db8::1]:7946'`;

describe("weft cluster", () => {
  it("init prints the whole command by which others join", async () => {
    const { code, stdout, stderr } = await weft("cluster init --advertise-address 192.0.2.1");
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout.split("\n")).toContain(`    ${JOIN}`);
    expect(api.cluster.requests[0]).toEqual({ init: { advertiseEspPort: 0, advertiseAddress: "192.0.2.1" } });
  });

  it("init prints a command for servers, and one for laptops", async () => {
    expect((await weft("cluster init")).stdout).toMatch(
      /To add a server, .*\n\n {4}weft cluster join .*\n\nTo add a laptop, .*\n\n {4}weft/,
    );
    expect((await weft("cluster token ls --format {{.Deploy}}")).stdout).toBe("false\ntrue\n");
    expect((await weft("cluster token worker --deploy")).stdout).toContain("To add a worker that may deploy");
    expect(api.cluster.requests.at(-1)).toMatchObject({ createToken: { role: "worker", deploy: true } });
  });

  it("init takes Docker's flag, and prints JSON or the token alone", async () => {
    const { stdout } = await weft("cluster init --advertise-addr 192.0.2.1 --format json");
    expect(JSON.parse(stdout)).toMatchObject({ State: "following", Role: "manager", Nodes: 1, Token: SECRET, JoinCommand: JOIN });
    expect(api.cluster.requests[0]).toEqual({ init: { advertiseEspPort: 0, advertiseAddress: "192.0.2.1" } });
    expect((await weft("cluster init -q")).stdout).toBe(`${SECRET}\n`);
  });

  it("init names the files for etcd as the daemon finds them", async () => {
    const files = "--store-ca ca.pem --store-cert /etc/weft.pem --store-key weft.key";
    expect(await weft(`cluster init --store https://a:2379,https://b:2379 ${files}`)).toMatchObject({ code: 0, stderr: "" });
    const [authorityFile, keyFile] = ["ca.pem", "weft.key"].map((name) => resolve(name));
    const store = { endpoints: ["https://a:2379", "https://b:2379"], authorityFile, certificateFile: "/etc/weft.pem", keyFile };
    expect(api.cluster.requests[0]).toEqual({ init: { advertiseEspPort: 0, advertiseAddress: "", store } });
  });

  it("join takes what init prints", async () => {
    const words = JOIN.replaceAll("'", "").split(" ").slice(1);
    expect(await weft(words)).toMatchObject({ code: 0, stdout: "This host has joined the cluster as a worker.\n", stderr: "" });
    const managers = ["192.0.2.1:7946", "[2001:db8::1]:7946"];
    expect(api.cluster.requests).toEqual([
      { join: { advertiseEspPort: 0, token: SECRET, managers, advertiseAddress: "", isRoaming: false } },
    ]);
    await weft([...words, "--roaming"]);
    expect(api.cluster.requests[1]).toMatchObject({ join: { isRoaming: true } });
  });

  it("join reads the token from a file or stdin", async () => {
    const path = join(folder, "token");
    writeFileSync(path, `${SECRET}\n`, { mode: 0o600 });
    expect(await weft(["cluster", "join", "--token-file", path, "db-1"])).toMatchObject({ code: 0, stderr: "" });
    expect(await weft("cluster join --token-file - db-1", { typed: `${SECRET}\n` })).toMatchObject({ code: 0, stderr: "" });
    expect(api.cluster.requests).toMatchObject([{ join: { token: SECRET } }, { join: { token: SECRET } }]);
  });

  it.each([
    ["cluster init --store https://a:2379 --store-ca ca.pem", "use --store, --store-ca, --store-cert and --store-key together"],
    ["cluster store move file --store-ca ca.pem", "--store-ca, --store-cert and --store-key only work with etcd"],
    ["cluster store move https://a:2379", "etcd needs certificates: use the members of etcd, --store-ca, --store-cert and --store-key"],
    ["cluster store restore /none.json", "cannot read /none.json"],
    ["cluster join db-1", "the join token is missing: `weft cluster token worker`"],
    ["cluster join --token T --token-file F db-1", "not both"],
    ["cluster join --token-file - db-1", "standard input is empty"],
    ["cluster join --token T", "missing required argument"],
    ["cluster token worker --ttl 0", 'invalid --ttl "0": write 24h, 7d or never'],
    ["cluster token worker --ttl soon", 'invalid --ttl "soon"'],
    ["cluster token worker --uses 0", "--uses must be a whole number from 1"],
    ["node update node-a", "nothing to change"],
    ["node inspect --pretty --format json self", "not both"],
  ])("`weft %s` is refused before the daemon is asked", async (line, message) => {
    const { code, stderr } = await weft(line);
    expect({ code, stderr }).toEqual({ code: 2, stderr: expect.stringContaining(message) });
    expect(api.cluster.requests).toEqual([]);
  });

  it("recover prints what may be missing", async () => {
    await weft("cluster init");
    api.cluster.warned = ["networks may be missing"];
    expect(await weft("cluster recover")).toMatchObject({
      stdout: expect.stringMatching(/^This host now serves the cluster/),
      stderr: "weft: warning: networks may be missing\n",
    });
    expect(api.cluster.requests.at(-1)).toEqual({ recover: false });
  });

  it("recover says that a clone has replaced its original", async () => {
    await weft("cluster init");
    api.cluster.hasOriginal = true;
    expect((await weft("cluster recover --force")).stdout).toMatch(/^This host has replaced its original/);
  });

  it("ca shows the authority, and replaces it by --rotate", async () => {
    await weft("cluster init");
    expect((await weft("cluster ca")).stdout).toMatch(/^fingerprint +7f0c\nstate +all hosts have certificates from this CA\n$/);
    expect(api.cluster.requests).toHaveLength(3);
    const view = api.cluster.add("db-1", { state: "down" });
    Object.assign(api.cluster.signer, { waiting: [{ ...view, remedy: "start it" }] });
    api.cluster.warned = ["tokens are void"];
    const { stdout, stderr } = await weft("cluster ca --rotate");
    expect(stdout).toMatch(
      /^fingerprint +9b1e\nstate +replaces an earlier CA, from which 1 host still has a certificate\nhost +db-1 \(down\): start it\n$/,
    );
    expect(stderr).toMatch(/^weft: warning: tokens are void\nweft: .* after a theft, run `weft cluster ca --rotate --stolen`\n$/);
    expect(api.cluster.requests.at(-1)).toBe("replaceAuthority");
    expect(JSON.parse((await weft("swarm ca --format json")).stdout)).toEqual({
      ...{ Fingerprint: "9b1e", Certificate: "-----BEGIN CERTIFICATE-----\n", Former: ["7f0c"] },
      Waiting: [{ ID: view.node.id, Name: "db-1", State: "down", Remedy: "start it" }],
    });
    expect((await weft("cluster ca -q")).stdout).toBe("9b1e\n");
  });

  describe("ca --rotate --stolen", () => {
    const waiting = { kind: "certificates", state: "waiting", text: "the keys", details: ["a.example: ordered"] } as const;
    const tasks = [{ kind: "passwords", text: "Change these", subjects: ["anna"] }];
    const begun = { beganAt: "then", isFinished: false, steps: [waiting], tasks };
    const finished = { ...begun, isFinished: true, steps: [{ ...waiting, state: "replaced", details: [] } as const] };
    beforeEach(() => weft("cluster init"));

    it("shows the progress, and then what is left for the user", async () => {
      api.cluster.progress = [begun, begun, finished];
      expect(await weft("cluster ca --rotate --stolen")).toMatchObject({
        code: 0,
        stderr: "weft: replacing the keys\nweft:   a.example: ordered\nweft: replaced the keys\n",
        stdout: "Weft has replaced:\n- the keys\n\nOnly you can do the rest:\n- Change these\n    anna\n",
      });
      expect(JSON.parse((await weft("cluster ca --rotate --stolen --format json")).stdout)).toEqual({
        BeganAt: "then",
        Finished: true,
        Steps: [{ Kind: "certificates", State: "replaced", Text: "the keys", Details: [] }],
        Tasks: [{ Kind: "passwords", Text: "Change these", Subjects: ["anna"] }],
      });
    });

    it("fails if the daemon ends the call before everything is replaced", async () => {
      api.cluster.progress = [begun];
      expect(await weft("cluster ca --rotate --stolen")).toMatchObject({
        code: 1,
        stderr: expect.stringContaining("isn't finished"),
        stdout: expect.stringMatching(/^Not replaced yet:\n- the keys\n {4}a.example: ordered\n/),
      });
    });

    it("shows the revocation apart from what it has replaced", async () => {
      const open = { kind: "revocation", state: "waiting", text: "2 old certificates", details: [] } as const;
      api.cluster.progress = [
        { ...begun, steps: [open] },
        { ...finished, steps: [{ ...open, state: "replaced" }], tasks: [] },
      ];
      expect(await weft("cluster ca --rotate --stolen")).toMatchObject({
        stderr: "weft: revoking 2 old certificates\nweft: revoked 2 old certificates\n",
        stdout: "Weft has revoked:\n- 2 old certificates\n",
      });
    });

    it("replaces nothing without --rotate", async () => {
      expect(await weft("cluster ca --stolen")).toMatchObject({ code: 2, stderr: expect.stringContaining("add --rotate") });
      expect(api.cluster.requests).not.toContain("replaceSecrets");
    });
  });

  it("store status shows where the list is, and each member of an etcd", async () => {
    await weft("cluster init");
    expect((await weft("cluster store status")).stdout).toMatch(/^kept in +a file on node-a\n(.*\n)*served here +yes\n$/);
    const etcd = { endpoints: ["https://a:2379"], prefix: "/weft/7f/", authorityFile: "ca", certificateFile: "cert", keyFile: "key" };
    const member = { endpoint: "https://a:2379", version: "3.4.23", dbBytes: 1_230_000, isLeader: true, trouble: "" };
    const lost = { endpoint: "https://b:2379", version: "", dbBytes: 0, isLeader: false, trouble: "nobody answers" };
    Object.assign(api.cluster.store, { node: "", etcd, members: [member, lost], serves: false, trouble: "etcd is full" });
    const { stdout } = await weft("cluster store status");
    expect(stdout).toMatch(
      /^kept in +etcd\nmember +https:\/\/a:2379: etcd 3\.4\.23, 1\.2 MB, leader\nmember +https:\/\/b:2379: nobody answers\n/,
    );
    expect(stdout).toMatch(/^served here +no: etcd is full$/m);
    expect((await weft("cluster store status --format {{.Kind}}")).stdout).toBe("etcd\n");
  });

  it("store move names etcd's files as the daemon finds them, or this host's file", async () => {
    await weft("cluster init");
    const files = "--store-ca /ca.pem --store-cert /weft.pem --store-key /weft.key";
    expect((await weft(`cluster store move https://a:2379,https://b:2379 ${files}`)).stdout).toBe(
      "The cluster state is in etcd, and all managers serve it.\n",
    );
    const etcd = { authorityFile: "/ca.pem", certificateFile: "/weft.pem", keyFile: "/weft.key" };
    expect(api.cluster.requests.at(-1)).toEqual({ moveStore: { endpoints: ["https://a:2379", "https://b:2379"], ...etcd } });
    expect((await weft("cluster store move file")).stdout).toMatch(/^The cluster state is in a file on this host/);
    expect(api.cluster.requests.at(-1)).toEqual({ moveStore: null });
  });

  it("store backup writes a file that only its owner reads, and restore sends it back", async () => {
    await weft("cluster init");
    const path = join(folder, "backup.json");
    expect(await weft(["cluster", "store", "backup", path])).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("protect it like a private key"),
    });
    expect(statSync(path).mode & 0o777).toBe(0o600);
    const document = '{"kind":"weft-cluster-backup"}';
    expect((await weft("cluster store backup -")).stdout).toBe(document);
    expect((await weft(["cluster", "store", "restore", path])).stdout).toBe("Restored networks: shop, later\n");
    expect(api.cluster.requests.at(-1)).toEqual({ restore: { advertiseEspPort: 0, document, advertiseAddress: "", force: false } });
    const refused = await weft(["cluster", "store", "backup", join(folder, "none/backup.json")]);
    expect(refused).toMatchObject({ code: 2, stderr: expect.stringMatching(/cannot write .*none\/backup\.json/) });
  });

  it("store backup keeps the earlier file if the new one can't be synced", async () => {
    await weft("cluster init");
    const path = join(folder, "daily.json");
    writeFileSync(path, "yesterday");
    const restore = replaceBuiltin(fs, "fsyncSync", () => {
      throw new Error("EIO: i/o error, fsync");
    });
    const refused = await weft(["cluster", "store", "backup", path]).finally(restore);
    expect(refused).toMatchObject({ code: 2, stderr: expect.stringMatching(/cannot write .*daily\.json: EIO/) });
    expect(readFileSync(path, "utf8")).toBe("yesterday");
    expect(readdirSync(folder).filter((name) => name.startsWith("daily"))).toEqual(["daily.json"]);
  });

  it("leave prints what remains to be done", async () => {
    await weft("cluster init");
    api.cluster.warned = ["run `weft node rm node-a` on a manager"];
    expect(await weft("cluster leave --force")).toEqual({
      ...{ code: 0, stdout: "This host has left the cluster.\n", daemon: undefined },
      stderr: "weft: warning: run `weft node rm node-a` on a manager\n",
    });
    expect(api.cluster.requests.at(-1)).toEqual({ leave: true });
    expect(await weft("node ls")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("this host isn't in a cluster: create one with `weft cluster init`"),
    });
  });

  it("status says in each state what it means", async () => {
    const state = async () => /^state +(.*)$/m.exec((await weft("cluster status")).stdout)![1];
    expect(await state()).toBe("alone: `weft cluster init` creates a cluster, `weft cluster join` joins one");
    await weft("cluster init");
    expect(await state()).toBe("this manager serves the cluster");
    const { shown } = api.cluster;
    const currentAt = new Date(Date.now() - 200_000).toISOString();
    api.cluster.shown = { ...shown, follows: "db-1", currentAt };
    expect(await state()).toBe("following db-1, up to date as of 3 minutes ago");
    api.cluster.shown = { ...shown, state: "cut-off", currentAt };
    expect(await state()).toBe("cut off, last heard from a manager 3 minutes ago");
    api.cluster.shown = { ...shown, state: "cut-off", currentAt: "" };
    expect(await state()).toBe("cut off since the daemon started");
    api.cluster.shown = { ...shown, state: "removed", currentAt };
    expect(await state()).toMatch(/^removed from the cluster: run `weft cluster leave`/);
    api.cluster.shown = { ...shown, state: "joining" };
    expect(await state()).toMatch(/^joining/);
  });

  it("status has managers, hosts and warnings", async () => {
    await weft("cluster init");
    api.cluster.shown = { ...api.cluster.shown, warnings: [diagnostic("nftables-failed")`UDP port 7946 of db-1 is closed: open it`] };
    const { stdout } = await weft("cluster status");
    expect(stdout).toMatch(/\nhosts +1, of which 1 is a manager\nmanagers +192\.0\.2\.1:7946, \[2001:db8::1\]:7946\n/);
    expect(stdout).toMatch(/\nwarning +UDP port 7946 of db-1 is closed: open it\n$/);
    expect(JSON.parse((await weft("cluster status --format json")).stdout)).toMatchObject({ State: "following", Revision: 7 });
  });

  it("is in `weft status`, with its warnings", async () => {
    const line = async () => /^cluster +(.*)$/m.exec((await weft("status")).stdout)![1];
    expect(await line()).toBe("none");
    await weft("cluster init");
    expect(await line()).toBe("this manager serves the cluster; 1 host");
    api.cluster.shown = { ...api.cluster.shown, warnings: [diagnostic("nftables-failed")`UDP port 7946 of db-1 is closed: open it`] };
    expect((await weft("status")).stdout).toMatch(/\nwarning +UDP port 7946 of db-1 is closed: open it \[nftables-failed\]\n/);
    expect(JSON.parse((await weft("status --format json")).stdout).Cluster).toMatchObject({ State: "following", Nodes: 1 });
  });

  it("has a line in `weft status` for what the host passes on, and a note for what others do", async () => {
    await weft("cluster init");
    const relayLine = /^relay .*/m;
    expect((await weft("status")).stdout).not.toMatch(relayLine);
    api.cluster.relayMbit = 50;
    api.cluster.shown = {
      ...api.cluster.shown,
      notes: [diagnostic("fault-injected")`encrypted traffic with laptop-c is relayed by db-1 (its NAT changes ports)`],
    };
    const text = (await weft("status")).stdout;
    expect(relayLine.exec(text)?.[0]).toMatch(/^relay +up to 50 Mbit\/s for hosts that can't reach each other: none at the moment$/);
    expect(text).toMatch(/\nnote +encrypted traffic with laptop-c is relayed by db-1 \(its NAT changes ports\) \[/);
    expect((await weft("cluster status")).stdout).toMatch(/\nnote +encrypted traffic with laptop-c/);
    const [a, b, c] = ["240.0.0.2", "240.0.0.3", "240.0.0.4"] as const;
    api.keys.pairs = [
      { sender: a, receiver: b, packets: 3n, bytes: 1_200_000n },
      { sender: b, receiver: a, packets: 2n, bytes: 300_000n },
      { sender: c, receiver: a, packets: 0n, bytes: 0n },
    ];
    expect((await weft("status")).stdout).toMatch(/: 2 pairs, 1\.5 MB so far\n/);
    const figures = { Mbit: 50, Pairs: 2, Packets: 5, Bytes: 1_500_000 };
    expect(JSON.parse((await weft("status --format json")).stdout).Relaying).toEqual({ ...figures, BeyondLimit: 0 });
  });

  it("has Docker's name, too", async () => {
    expect(await weft("swarm init -q")).toMatchObject({ code: 0, stdout: `${SECRET}\n` });
    expect(await weft("swarm join-token -q worker")).toMatchObject({ code: 0, stdout: `${SECRET}\n` });
    expect((await weft("help swarm")).stdout).toContain("Usage: weft cluster");
  });

  it("keeps `cluster keys`", async () => {
    expect((await weft("cluster keys new")).stdout).toMatch(/^weft2:/);
  });
});

describe("weft cluster token", () => {
  beforeEach(() => weft("cluster init"));

  it("prints the command, the expiry and the id", async () => {
    const { stdout } = await weft("cluster token manager --ttl never --uses 1");
    expect(api.cluster.requests.at(-1)).toEqual({ createToken: { role: "manager", ttlS: null, uses: 1 } });
    const [id] = [...api.cluster.tokenRows.keys()].slice(-1);
    expect(stdout).toBe(
      `To add a manager, run this command on it:\n\n    ${JOIN}\n\nThe token is for one host and expires never. To revoke it earlier: weft cluster token rm ${id}\n`,
    );
  });

  it.each([
    ["token worker", 86_400],
    ["token worker --ttl 30d", 2_592_000],
    ["join-token worker --ttl 720h", 2_592_000],
    ["token worker --ttl 1h30m", 5400],
  ])("`weft cluster %s` is valid for %d seconds", async (line, ttlS) => {
    expect(await weft(`cluster ${line} -q`)).toMatchObject({ code: 0, stdout: `${SECRET}\n` });
    expect(api.cluster.requests.at(-1)).toEqual({ createToken: { role: "worker", ttlS, uses: null } });
  });

  it.each([
    [86_400_000 - 5000, "in 24 hours"],
    [61_000, "in 2 minutes"],
    [1000, "in about a minute"],
    [-61_000, "about a minute ago"],
  ])("of %d ms more expires %s", async (ms, text) => {
    const [row] = [...api.cluster.tokenRows.values()];
    api.cluster.tokenRows.set(row!.id, { ...row!, expiresAt: new Date(Date.now() + ms).toISOString() });
    expect((await weft("cluster token ls")).stdout).toContain(`  ${text}  `);
  });

  it("ls and rm", async () => {
    await weft("cluster token worker --ttl never --uses 5");
    const [first, other, second] = [...api.cluster.tokenRows.keys()];
    const { stdout } = await weft("cluster token ls", { columns: 80 });
    expect(stdout).toMatch(/^TOKEN ID {6}ROLE {4}CREATED .*EXPIRES +USES LEFT {2}DEPLOY\n/);
    expect(stdout).toMatch(new RegExp(`\n${second}  worker .* never +5  no\n$`));
    expect(Math.max(...stdout.split("\n").map(({ length }) => length))).toBeLessThanOrEqual(80);
    expect(stdout).not.toContain(SECRET);
    expect((await weft("cluster token ls -q")).stdout).toBe(`${first}\n${other}\n${second}\n`);
    expect(await weft(`cluster token rm nosuch ${second}`)).toMatchObject({
      ...{ code: 1, stdout: `${second}\n`, stderr: "weft: token nosuch not found; `weft cluster token ls` lists all\n" },
    });
    expect([...api.cluster.tokenRows.keys()]).toEqual([first, other]);
  });
});

describe("weft node", () => {
  beforeEach(async () => {
    await weft("cluster init");
    api.cluster.add("production-db-1", { role: "manager", state: "unreachable", roundTripMs: 123.4 });
    api.cluster.add("web-1", { roundTripMs: 0.256, warnings: [diagnostic("nftables-failed")`UDP port 7946 is closed`] });
  });

  it("ls fits 80 columns, and shows warnings", async () => {
    const { stdout, stderr } = await weft("node ls", { columns: 80 });
    const lines = stdout.trimEnd().split("\n");
    expect(lines[0]).toMatch(/^ID {14}HOSTNAME {9}STATUS {7}AVAILABILITY {2}ROLE {5}ROUND TRIP$/);
    expect(lines[1]).toMatch(/^[0-9a-f]{12} \* {2}node-a {11}Ready {8}Active {8}leader$/);
    expect(lines[2]).toMatch(/^[0-9a-f]{12} {4}production-db-1 {2}Unreachable {2}Active {8}manager {6}120 ms$/);
    expect(lines[3]).toMatch(/ worker {6}0\.26 ms$/);
    expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(80);
    expect(stderr).toBe("weft: warning: web-1: UDP port 7946 is closed\n");
  });

  it("sets and shows who may deploy", async () => {
    expect(await weft("node update --deploy yes web-1")).toMatchObject({ stderr: expect.stringContaining("use on or off") });
    expect(await weft("node update --deploy on web-1")).toMatchObject({ code: 0, stdout: "web-1\n" });
    expect((await weft("node ls")).stdout).toMatch(/ DEPLOY\n.* yes\n.* yes\n.* yes\n$/);
    await weft("node update --deploy off web-1");
    expect((await weft("node inspect -f {{.Deploy}} web-1 self")).stdout).toBe("false\ntrue\n");
    await weft("node update --label-add weft.admitted=login,web web-1");
    expect((await weft("node inspect --pretty web-1")).stdout).toMatch(/\ndeploy +off, except for .*: login, web\n/);
  });

  it("refuses a value of weft.door.ports that would have no effect", async () => {
    expect(await weft("node update --label-add weft.door.ports=off web-1")).toMatchObject({ code: 0 });
    expect((await weft("node update --label-add weft.door.ports=false web-1")).stderr).toContain('weft.door.ports "false": use on or off');
    expect((await weft("node inspect --pretty web-1")).stdout).toContain("weft.door.ports=off");
  });

  it("shows by which host another one is reached, and why", async () => {
    const path = { kind: "relayed", by: "db-1", roundTripMs: 44, reason: "its NAT changes ports" } as const;
    api.cluster.add("laptop-b", { roundTripMs: 44, path });
    api.cluster.add("laptop-c", { roundTripMs: null, path: { kind: "none", reason: "no host relays" } });
    const { stdout } = await weft("node ls --filter name=laptop");
    expect(stdout).toMatch(/ laptop-b .* 44 ms {2}by db-1\n/);
    expect(stdout).toMatch(/ laptop-c .* none\n/);
    expect((await weft(["node", "ls", "--filter", "name=laptop", "--format", "{{.Way}}"])).stdout).toBe("by db-1\nnone\n");
    const [document] = JSON.parse((await weft("node inspect laptop-b")).stdout);
    expect(document.Way).toEqual({ Kind: "relayed", Scope: "", OverTcp: false, By: "db-1", Reason: path.reason, RoundTripUs: 44_000 });
    expect((await weft("node inspect --pretty laptop-b")).stdout).toMatch(/\nway +by db-1, 44 ms: its NAT changes ports\n/);
  });

  it("shows a path over TCP, also beside its scope", async () => {
    const path = { kind: "direct", roundTripMs: 12, overTcp: true, tcpCause: "recovering" } as const;
    api.cluster.add("walled-a", { roundTripMs: 12, path });
    api.cluster.add("walled-b", { roundTripMs: 12, path, scope: "public" });
    expect((await weft("node ls --filter name=walled")).stdout).toMatch(/ walled-a .* direct \(TCP\)\n.* walled-b .* public \(TCP\)\n/);
    expect(JSON.parse((await weft("node inspect walled-a")).stdout)[0].Way).toMatchObject({ Kind: "direct", OverTcp: true });
    expect((await weft("node inspect --pretty walled-a")).stdout).toMatch(
      /\nway +direct \(TCP\), 12 ms: UDP has only just begun to answer/,
    );
  });

  it("ls has Docker's fields and filters, and -q whole ids", async () => {
    const format = "{{.Hostname}} {{.Self}} {{.Status}} {{.Availability}} {{.ManagerStatus}}";
    expect((await weft(["node", "ls", "--filter", "role=manager", "--format", format])).stdout).toBe(
      "node-a true Ready Active Leader\nproduction-db-1 false Unreachable Active Unreachable\n",
    );
    expect((await weft("node ls -q --filter name=web")).stdout).toMatch(/^[0-9a-f]{32}\n$/);
  });

  it("inspect has Docker's document", async () => {
    await weft("node update --label-add rack=7 production-db-1");
    const [document] = JSON.parse((await weft("node inspect production-db-1")).stdout);
    expect(document).toMatchObject({
      Spec: { Role: "manager", Availability: "active", Labels: { rack: "7" } },
      Description: { Hostname: "production-db-1", Engine: { EngineVersion: "0.1.0" } },
      Status: { State: "unreachable", Addr: "192.0.2.2" },
      ManagerStatus: { Reachability: "unreachable", Addr: "192.0.2.2:7946" },
      Addresses: ["192.0.2.2", "2001:db8::2"],
    });
    const [worker] = JSON.parse((await weft("node inspect web-1")).stdout);
    expect(worker).not.toHaveProperty("ManagerStatus");
    expect((await weft(["node", "inspect", "-f", "{{if .ManagerStatus}}yes{{else}}no{{end}}", "web-1"])).stdout).toBe("no\n");
  });

  it("inspect --pretty prints lines, and reports hosts that aren't there", async () => {
    const { code, stdout, stderr } = await weft("node inspect --pretty self nosuch web-1");
    expect(stdout).toMatch(/^id +[0-9a-f]{32}\nhostname +node-a\nstate +ready, since .*\n[\s\S]*\n\nid +[0-9a-f]{32}\nhostname +web-1\n/);
    expect(stdout).toMatch(/\naddresses +192\.0\.2\.3, 2001:db8::3, port 7946\nround trip +0\.26 ms\n/);
    expect({ code, stderr }).toEqual({ code: 1, stderr: "weft: node nosuch not found; list all hosts with `weft node ls`\n" });
  });

  it("update sends only what is given", async () => {
    const { id } = [...api.cluster.views.values()].find(({ node }) => node.name === "web-1")!.node;
    expect(await weft("node update --availability active --label-add a=1 --label-add b --label-rm c web-1")).toMatchObject({
      ...{ code: 0, stdout: "web-1\n" },
    });
    const changes = { availability: "active", labelsAdd: { a: "1", b: "" }, labelsRemove: ["c"] };
    expect(api.cluster.requests.at(-1)).toEqual({ updateNode: id, ...changes });
  });

  it("update shows how a host drains, until it is done or needed", async () => {
    const { id, name } = api.cluster.add("old-1").node;
    const drains = (drain: NodeDrain): void => {
      const view = api.cluster.views.get(id)!;
      api.cluster.views.set(id, { ...view, node: { ...view.node, availability: "drain", drain } });
    };
    const update = `node update --availability drain ${name}`;
    // The fake cluster's changes cause no events on this host.
    vi.spyOn(api.controller.events, "follow").mockImplementation(async function* () {
      yield { events: [], sequence: 0 };
    });
    drains({ state: "drained", members: 0, open: 3, services: [] });
    expect(await weft(update)).toMatchObject({
      ...{ code: 0, stdout: "old-1\n" },
      stderr: "weft: warning: 3 connections to members on old-1 are still open, but the drain has timed out\nweft: old-1 has drained\n",
    });
    drains({ state: "needed", members: 0, open: 0, services: ["web"] });
    expect((await weft(update)).stderr).toMatch(
      /^weft: warning: service web has no members on other hosts, so those on old-1 keep serving\. .* no other host can take over\n/,
    );
    expect((await weft("node inspect --pretty old-1")).stdout).toMatch(/\navailability +drain: needed, because no other host serves web\n/);
    drains({ state: "draining", members: 1, open: 2, services: [] });
    expect((await weft(update)).stderr).toMatch(
      /^weft: old-1: 1 service member is finishing 2 connections\nweft: warning: .* continues to drain/,
    );
    expect((await weft("node ls")).stdout).toMatch(/ old-1 .* Draining /);
    expect((await weft(`${update} --detach`)).stderr).toBe("");
    const interrupted = await weft(update, { interrupted: AbortSignal.abort() });
    expect(interrupted).toMatchObject({ code: 0, stderr: "weft: the drain continues: `weft node ls` shows the progress\n" });
    const [{ Drain }] = JSON.parse((await weft("node inspect old-1")).stdout);
    expect(Drain).toEqual({ State: "draining", Members: 1, Open: 2, Services: [] });
  });

  it("promote and demote say what has changed", async () => {
    api.cluster.warned = ["with two managers, both must run"];
    expect(await weft("node promote web-1 node-a")).toMatchObject({
      stdout: "Node web-1 promoted to a manager in the cluster.\nNode node-a is already a manager.\n",
      stderr: "weft: warning: with two managers, both must run\n",
    });
    // How many managers there are is true for the last one only.
    const update = api.cluster.updateNode.bind(api.cluster);
    let managers = 1;
    api.cluster.updateNode = async (id, change) => {
      const { node } = await update(id, change);
      return { node, warnings: [`host ${node.node.name} needs files`], ofCluster: [`the cluster has ${++managers} managers`] };
    };
    for (const name of ["db-1", "db-2"]) api.cluster.add(name);
    expect((await weft("node promote db-1 db-2 nosuch")).stderr).toBe(
      [
        "weft: warning: host db-1 needs files",
        "weft: warning: host db-2 needs files",
        "weft: node nosuch not found; list all hosts with `weft node ls`",
        "weft: warning: the cluster has 3 managers\n",
      ].join("\n"),
    );
    api.cluster.updateNode = update;
    expect((await weft("node demote web-1 web-1")).stdout).toBe("Manager web-1 demoted in the cluster.\nNode web-1 is already a worker.\n");
    api.cluster.failNext = forbidden("node-a is the last manager: promote another one first");
    expect(await weft("node demote node-a")).toMatchObject({
      code: 1,
      stderr: "weft: node-a is the last manager: promote another one first\n",
    });
  });

  describe("names the keys that a host had, with one remedy,", () => {
    const CA_KEY = /^weft: warning: host db-1 had the cluster's CA key, [^\n]*`weft cluster ca --rotate --stolen`[^\n]*\n$/;
    const DOMAIN_KEYS = /^weft: warning: host web-1 had the private keys [^\n]*`weft cluster ca --rotate --stolen`[^\n]*\n$/;

    function holdCertificate(): void {
      vi.spyOn(Reconciler.prototype, "certificates").mockReturnValue({ held: [{}] } as unknown as Certificates);
    }
    afterEach(() => vi.restoreAllMocks());

    it.each([false, true])("when a manager is removed (the cluster has certificates: %s)", async (hasCertificates) => {
      if (hasCertificates) holdCertificate();
      api.cluster.add("db-1", { role: "manager" });
      expect((await weft("node rm --force db-1")).stderr).toMatch(CA_KEY);
    });

    it.each(["node rm --force web-1", "node update --door off web-1"])("after `%s` for a front door", async (line) => {
      await weft("node update --door on web-1");
      holdCertificate();
      expect((await weft(line)).stderr).toMatch(DOMAIN_KEYS);
    });

    it("so a demotion adds nothing to the cluster's own warning", async () => {
      holdCertificate();
      api.cluster.add("db-1", { role: "manager" });
      expect((await weft("node demote db-1")).stderr).toBe("");
    });

    it("and none for another worker", async () => {
      holdCertificate();
      expect((await weft("node rm --force web-1")).stderr).toBe("");
    });
  });

  it("rm needs --force for hosts that are alive", async () => {
    expect(await weft("node rm web-1")).toMatchObject({ code: 1, stderr: expect.stringContaining("web-1 is running") });
    expect(await weft("node rm --force web-1")).toMatchObject({ code: 0, stdout: "web-1\n" });
    expect((await weft("node ls -q")).stdout.split("\n")).toHaveLength(3);
  });
});

it.each([
  ...["init", "join", "leave", "recover", "status", "token worker", "token manager", "token ls", "token rm"].map((one) => `cluster ${one}`),
  ...["ls", "inspect", "update", "promote", "demote", "rm"].map((one) => `node ${one}`),
])("weft %s --help has examples that begin with it", async (line) => {
  const { code, stdout } = await weft(`${line} --help`);
  expect(code).toBe(0);
  expect(stdout).toContain(`Examples:\n  weft ${line}`);
});
