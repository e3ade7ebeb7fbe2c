import { describe, expect, it } from "vitest";
import { unreachable } from "../../../../src/api/unreachable.ts";
import { unavailable, WeftError } from "../../../../src/base/errors.ts";
import { remedy, say } from "../../../../src/base/phrase.ts";
import { type Answers, type Check, carryOut, type Examined, type HostAccess, type Overlay } from "../../../../src/cli/doctor/check.ts";
import { answersOf } from "../../../../src/cli/doctor/doctor.ts";
import { HOST_CHECKS } from "../../../../src/cli/doctor/host-checks.ts";
import { PEER_CHECKS } from "../../../../src/cli/doctor/peer-checks.ts";
import { innerLength, outerLength } from "../../../../src/net/tunnel-length.ts";
import type { EchoOutcome } from "../../../../src/ports/native.ts";
import { serveApi } from "../../../support/fakes/api.ts";

const NOW = Date.parse("2026-05-01T12:00:00Z");
const ABSENT = unreachable("/run/weft/none.sock", "ENOENT");
const MIB = 1024 * 1024;

const FILES: Readonly<Record<string, string>> = {
  "/etc/resolv.conf": "nameserver 192.0.2.53\nnameserver 2001:db8::53\n",
  "/proc/sys/user/max_net_namespaces": "31000\n",
  "/proc/self/limits": "Max open files            1048576              1048576              files\n",
  "/proc/7/limits": "Max open files            1024                 1048576              files\n",
};
const FOLDERS: Readonly<Record<string, readonly string[]>> = { "/proc/self/ns": ["mnt", "net"], "/proc/7/fd": ["0", "1", "2"] };

interface HostChange extends Partial<HostAccess> {
  readonly files?: Readonly<Record<string, string>>;
  readonly folders?: Readonly<Record<string, readonly string[]>>;
}

function host({ files, folders, ...changed }: HostChange = {}): HostAccess {
  const [texts, lists] = [
    { ...FILES, ...files },
    { ...FOLDERS, ...folders },
  ];
  return {
    isRoot: true,
    nowMs: NOW,
    installedMs: NOW - 1000,
    read: (path) => texts[path] ?? null,
    link: (path) => (path === "/proc/7/ns/net" ? "net:[2]" : "net:[1]"),
    names: (path) => lists[path] ?? [],
    space: async () => ({ refusal: null, freeBytes: 5000 * MIB, freeFiles: 100_000 }),
    checkPrivileges: () => {},
    checkTun: () => {},
    underlayMtu: async () => 1500,
    whyNoNftables: async () => null,
    whyNoBridgeRules: async () => null,
    whyDockerIsHidden: () => null,
    whyRulesRejected: async () => null,
    shutPort: async () => null,
    clockIsSynchronised: () => true,
    askDns: async () => {},
    systemDnsServers: async () => null,
    sendProbe: async () => null,
    refusedLengths: async () => [],
    connect: async () => null,
    isDockerRunning: () => Boolean(texts["/run/docker.pid"]),
    askSocket: async () => ({}),
    echo: async (_, lengths) => echoed(lengths),
    ...changed,
  };
}

const echoed = (answered: number[], rest: Partial<EchoOutcome> = {}): EchoOutcome => ({
  ...{ answered, pathMtuBytes: null, error: null, reporter: null },
  ...rest,
});

const SETTINGS = {
  socket: "/run/weft/weft.sock",
  stateDir: "/var/lib/weft",
  underlayAddresses: ["192.0.2.1"],
  vxlanPort: 4789,
  resolvConf: "/etc/resolv.conf",
  docker: { plugin: null, api: "/run/docker.sock", groupAccess: true, firewall: true },
};

const examined = (changed: HostChange = {}, rest: Partial<Examined> = {}): Examined => ({
  ...{ settings: SETTINGS, settingsError: null, unreadFile: null, daemon: ABSENT, host: host(changed) },
  ...rest,
});

interface Served {
  readonly networkNamespace?: string;
  readonly diagnostics?: readonly { code?: string; severity: string; text: string; remedy: string }[];
  readonly startedAt?: string;
  readonly peers?: readonly object[];
  readonly keyed?: readonly object[];
  readonly hosts?: Answers["hosts"];
  readonly overlays?: readonly Partial<Overlay>[];
  readonly relaying?: object | null;
}

const PEER = "192.0.2.2";
const HOUR_AGO = "2026-05-01T11:00:00Z";

function served({
  networkNamespace = "net:[1]",
  diagnostics = [],
  startedAt = HOUR_AGO,
  peers,
  keyed = [],
  hosts = [],
  overlays = [{}],
  relaying = null,
}: Served = {}): Answers {
  const status = { pid: 7, startedAt, diagnostics, relaying };
  return {
    info: { status, underlay: [{ address: "192.0.2.1", port: 4789 }], vxlanPort: 4789, networkNamespace },
    peers: peers ?? [{ address: PEER, port: 4789, createdAt: HOUR_AGO }],
    hosts,
    containers: ["web"],
    keyed: keyed.map((one) => ({ node: "", ...one })),
    overlays: overlays.map((one) => ({
      ...{ name: "lab", encrypted: false, enableIpv6: false, mtuBytes: null, peers: [{ address: PEER, port: 4789 }] },
      ...one,
    })),
  } as unknown as Answers;
}

const check = (name: string): Check => [...HOST_CHECKS, ...PEER_CHECKS].find((one) => one.name === name)!;

/** Each finding as "level: text: remedy"; null: there is nothing to check. */
async function found(name: string, on: Examined): Promise<string[] | null> {
  const findings = await check(name).run(on);
  return findings === null ? null : findings.map(({ level, text, remedy }) => `${level}: ${text}: ${remedy}`);
}

it.each([
  ["1\t0\n", ["note: unprivileged ping isn't allowed on this host (net.ipv4.ping_group_range is 1 0)"]],
  ["0\t2147483647\n", []],
  [undefined, undefined],
])("tells a user without root whether sandboxes can ping: %j", async (pingGroups, expected) => {
  const notes = await found("ping", examined({ pingGroups }));
  expect(notes?.map((text) => text.replace(/, so .*/, ""))).toEqual(expected);
});

it.each([
  ["deny\n", "0\t0\n", [expect.stringMatching(/^note: .*--user fails.*: install the package uidmap/)]],
  ["allow\n", "0\t0\n", []],
  ["deny\n", undefined, null],
])("tells a user without root whether programs can have other users: %j, %j", async (setgroups, pingGroups, expected) => {
  expect(await found("other users", examined({ pingGroups, files: { "/proc/self/setgroups": setgroups } }))).toEqual(expected);
});

it.each([
  ["flush ruleset\n", ["invocation:nftables.service"], "5.10.0", [expect.stringContaining("routes for everyone")]],
  ["flush ruleset\n", ["invocation:nftables.service"], "5.12.0", null],
  ["table inet filter; delete table inet filter\n", ["invocation:nftables.service"], "5.10.0", []],
  ["flush ruleset\n", [], "5.10.0", null],
])("says whether a reload of nftables removes Weft's rules: %j with the units %j on Linux %s", async (text, units, linux, expected) => {
  const files = { "/etc/nftables.conf": text, "/proc/sys/kernel/osrelease": linux };
  const on = examined({ files, folders: { "/run/systemd/units": units } });
  expect(await found("firewall reloads", on)).toEqual(expected);
});

describe("a healthy host", () => {
  const daemons: [string, Examined, string[]][] = [
    ["with a daemon and peers", examined({}, { daemon: served() }), []],
    ["before the daemon's first start", examined(), ["note daemon"]],
    ["without any time service, as in many virtual machines", examined({ clockIsSynchronised: () => false }), ["note daemon"]],
  ];

  it.each(daemons)("%s has no problem", async (_, on, expected) => {
    const outcomes = await carryOut([...HOST_CHECKS, ...PEER_CHECKS], on, 1000);
    expect(outcomes.flatMap(({ name, findings }) => findings.map(({ level }) => `${level} ${name}`))).toEqual(expected);
    expect(outcomes.length).toBeGreaterThan(8);
  });
});

describe("the check of Docker", () => {
  const RUNNING = { "/run/docker.pid": "9\n", "/proc/sys/kernel/osrelease": "6.1.0" };
  const on = (name: string) => ({ Names: [`/other/${name}`, `/${name}`], NetworkSettings: { Networks: { shop: { NetworkID: "n1" } } } });
  const ANSWERS = {
    ...{ "/version": { Version: "28.5.2" }, "/networks": [{ Id: "n1", Driver: "weft" }] },
    ...{ "/containers/json": [on("web")], "/Plugin.Activate": {} },
  };

  it.each([
    [{}, {}, /^note with `driver: weft`, a container of Docker 28.5.2 gets an overlay on this host, Docker's and Weft's names/],
    [{}, { "/proc/sys/kernel/osrelease": "5.10.0" }, /^note .*only with --dns 127.0.0.12/],
    [{ "/Plugin.Activate": null }, {}, /^problem Docker can't find Weft/],
    [{ "/Plugin.Activate": null, "/networks": [] }, {}, /^note Docker can't find Weft/],
    [{ "/version": null }, {}, /^problem Docker's API doesn't answer at \/run\/docker.sock/],
    [{ "/version": { Version: "29.0.1" } }, {}, /^problem Docker 29.0.1 crashes/],
    [{ "/containers/json": [on("web"), on("db")] }, {}, /^note Weft can't resolve the names of these containers.*: db$/],
    [{}, { "/run/docker.pid": "" }, /^undefined/],
  ])("with the answers %j and the files %j finds %s", async (changed, files, expected) => {
    const answers: Record<string, unknown> = { ...ANSWERS, ...changed };
    const askSocket: HostAccess["askSocket"] = async (_, __, path) => answers[path] ?? Promise.reject(new Error("ENOENT"));
    const [first] = (await check("Docker").run(examined({ askSocket, files: { ...RUNNING, ...files } }, { daemon: served() }))) ?? [];
    expect(`${first?.level} ${first?.text}`).toMatch(expected);
  });

  it("says how a worker's containers get an overlay", async () => {
    const askSocket: HostAccess["askSocket"] = async (_, __, path) => (ANSWERS as Record<string, unknown>)[path];
    const daemon = served();
    Object.assign(daemon.info.status!, { cluster: { state: "connected", role: "worker" } });
    const [first] = (await check("Docker").run(examined({ askSocket, files: RUNNING }, { daemon }))) ?? [];
    expect(first?.text).toContain("gets an encrypted overlay of the cluster if its network also has `ipam: { driver: weft }`");
  });
});

describe("checks of the host", () => {
  const refuse = (error: Error) => () => {
    throw error;
  };
  const denied = new WeftError("PERMISSION_DENIED", "weft daemon needs CAP_NET_ADMIN (for TAPs): this root lacks it: add the capability");
  const space = (changed: object) => ({ space: async () => ({ refusal: null, freeBytes: 5000 * MIB, freeFiles: 9, ...changed }) });
  const udp = (local: string) => `  sl  local_address rem_address\n  214: ${local}:12B5 00000000:0000 07\n`;

  const CASES: { check: string; what: string; on: Examined; expected: RegExp | null }[] = [
    {
      check: "settings",
      what: "a wrong setting",
      on: examined({}, { settingsError: say`/etc/weft.json: setting "vxlanPort" is 0: ${remedy`must be at least 1`}` }),
      expected: /^problem: .*"vxlanPort" is 0: must be at least 1$/,
    },
    {
      check: "settings",
      what: "a file that the daemon doesn't use",
      on: examined({}, { unreadFile: "/etc/weft/weft.json" }),
      expected: /^note: the running daemon doesn't use \/etc\/weft\/weft.json: start it with --config \/etc\/weft\/weft.json$/,
    },
    {
      check: "daemon",
      what: "sandboxes without a daemon",
      on: examined({ folders: { "/var/lib/weft/sandboxes": ["a", "b"] } }),
      expected: /^problem: .*so 2 sandboxes have no traffic: .*`weft daemon( --portable --socket \S+)?`$/,
    },
    {
      check: "daemon",
      what: "what the daemon warns of",
      on: examined({}, { daemon: served({ diagnostics: [{ severity: "error", text: "the disk is full", remedy: "free some space" }] }) }),
      expected: /^problem: the disk is full: free some space$/,
    },
    {
      check: "daemon",
      what: "what `inspect` warns of",
      on: examined(
        {},
        { daemon: served({ diagnostics: [{ severity: "warning", text: "web is odd", remedy: "run `weft inspect web`" }] }) },
      ),
      expected: /^note: web is odd: run `weft inspect web`$/,
    },
    {
      check: "daemon",
      what: "what the daemon says, but needs no action",
      on: examined(
        {},
        { daemon: served({ diagnostics: [{ severity: "note", text: "b is reached by VXLAN", remedy: "`weft route ls` says why" }] }) },
      ),
      expected: /^note: b is reached by VXLAN: `weft route ls` says why$/,
    },
    {
      check: "daemon",
      what: "a daemon that another user may not ask",
      on: examined({ isRoot: false }, { daemon: new WeftError("PERMISSION_DENIED", "no permission: run as root") }),
      expected: null,
    },
    {
      check: "privileges",
      what: "a container without them",
      on: examined({ checkPrivileges: refuse(denied) }),
      expected: /^problem: .*CAP_NET/,
    },
    {
      check: "privileges",
      what: "a user who isn't root",
      on: examined({ isRoot: false, checkPrivileges: refuse(denied) }),
      expected: /^note: .*`sudo weft doctor`\. Without that, `weft daemon --portable` connects/,
    },
    {
      check: "TUN device",
      what: "a missing one",
      on: examined({ checkTun: refuse(unavailable(say`/dev/net/tun is missing: ${remedy`\`modprobe tun\` creates it`}`)) }),
      expected: /^problem: \/dev\/net\/tun is missing: `modprobe tun` creates it$/,
    },
    {
      check: "kernel",
      what: "one that damages datagrams",
      on: examined({ files: { "/proc/sys/kernel/osrelease": "7.0.2-6-pve\n" } }),
      expected: /^note: Linux 7\.0\.2-6-pve corrupts UDP datagrams .*: use Linux 7\.1\.5 or newer, which fixes this$/,
    },
    {
      check: "network namespaces",
      what: "a limit of none",
      on: examined({ files: { "/proc/sys/user/max_net_namespaces": "0\n" } }),
      expected: /^problem: .*sysctl -w user.max_net/,
    },
    {
      check: "network namespaces",
      what: "a kernel without",
      on: examined({ folders: { "/proc/self/ns": ["mnt"] } }),
      expected: /CONFIG_NET_NS/,
    },
    {
      check: "the daemon's network",
      what: "a daemon in another namespace",
      on: examined({}, { daemon: served({ networkNamespace: "net:[2]" }) }),
      expected: /^problem: this command runs in a different network namespace .*`nsenter --net=\/proc\/7\/ns\/net weft doctor`$/,
    },
    {
      check: "the daemon's network",
      what: "a daemon in a container",
      on: examined({}, { daemon: served({ networkNamespace: "net:[3]" }) }),
      expected: /: run `weft doctor` where the daemon runs$/,
    },
    {
      check: "nftables",
      what: "a host without the library",
      on: examined({ whyNoNftables: async () => "libnftables is missing: install nftables (`apt-get install nftables`)" }),
      expected: /^problem: .*no egress.*libnftables is missing: install nftables/,
    },
    {
      check: "nftables",
      what: "a library that rejects the rules, and that the daemon hasn't loaded yet",
      on: examined({ whyRulesRejected: async () => "libnftables rejects Weft's rules" }, { daemon: served() }),
      expected: /^problem: .*no published ports after the daemon's next start: libnftables rejects/,
    },
    {
      check: "nftables",
      what: "nothing that the daemon says itself",
      on: examined(
        { whyRulesRejected: async () => "libnftables rejects Weft's rules" },
        { daemon: served({ diagnostics: [{ code: "nftables-failed", severity: "error", text: "", remedy: "" }] }) },
      ),
      expected: null,
    },
    {
      check: "open files",
      what: "a daemon near its limit",
      on: examined({ folders: { "/proc/7/fd": Array.from({ length: 1000 }, String) } }, { daemon: served() }),
      expected: /^problem: the daemon has 1000 files open, and its limit is 1024/,
    },
    {
      check: "open files",
      what: "a low limit",
      on: examined({ files: { "/proc/self/limits": "Max open files  256  256  files" } }),
      expected: /only 256/,
    },
    { check: "state directory", what: "a read-only disk", on: examined(space({ refusal: "EROFS" })), expected: /^problem: .*read-only/ },
    {
      check: "state directory",
      what: "a full disk",
      on: examined(space({ freeBytes: 3 * MIB })),
      expected: /^problem: .*has only 3 MiB left/,
    },
    {
      check: "state directory",
      what: "a disk with a few bytes",
      on: examined(space({ freeBytes: 4096 })),
      expected: /^problem: the file system of \/var\/lib\/weft is full, so the daemon can't store changes: free/,
    },
    {
      check: "state directory",
      what: "a disk without inodes",
      on: examined(space({ freeFiles: 0 })),
      expected: /^problem: .*is out of inodes/,
    },
    {
      check: "underlay",
      what: "an address that the host hasn't",
      on: examined({
        underlayMtu: async () =>
          refuse(unavailable(say`underlay address 192.0.2.1 isn't an address of this host: ${remedy`it has 192.0.2.7`}`))(),
      }),
      expected: /^problem: underlay address 192.0.2.1 isn't .*: it has 192.0.2.7$/,
    },
    {
      check: "underlay",
      what: "VXLAN's port in use",
      on: examined({ files: { "/proc/net/udp": udp("010200C0") } }),
      expected: /UDP port 4789 of 192\.0\.2\.1 is/,
    },
    {
      check: "underlay",
      what: "VXLAN's port in use by IPv6",
      on: examined({ files: { "/proc/net/udp6": udp("0".repeat(32)) } }),
      expected: /of \[::\] is already in use/,
    },
    {
      check: "DNS servers",
      what: "one that is silent",
      on: examined({ askDns: async (server) => (server.includes(":") ? refuse(new Error("silent"))() : undefined) }),
      expected: /^note: DNS server 2001:db8::53 doesn't answer/,
    },
    {
      check: "DNS servers",
      what: "all silent",
      on: examined({ askDns: async () => refuse(new Error("silent"))() }),
      expected: /^problem: no DNS server/,
    },
    { check: "DNS servers", what: "none", on: examined({ files: { "/etc/resolv.conf": "" } }), expected: /^note: .*lists no DNS server/ },
    { check: "clock", what: "one from before the installation", on: examined({ nowMs: 0 }), expected: /^problem: .*1970-01-01/ },
    {
      check: "clock",
      what: "a time service without success",
      on: examined({ clockIsSynchronised: () => false, folders: { "/run/systemd": ["timesync"] } }),
      expected: /^note: the clock isn't synchronised/,
    },
    {
      check: "relay",
      what: "that hosts send more by this one than it passes on",
      on: examined({}, { daemon: served({ relaying: { mbit: 50, pairs: 2, packets: "9000", bytes: "8000000", beyondLimit: "31" } }) }),
      expected: /^note: .* exceeds this host's limit of 50 Mbit\/s: since the daemon started, it has dropped 31 .*: raise relay\.mbit/,
    },
    { check: "relay", what: "nothing where nobody needs a relay", on: examined({}, { daemon: served() }), expected: null },
  ];

  it.each(CASES)("$check: finds $what", async ({ check: name, on, expected }) => {
    const findings = await found(name, on);
    if (expected === null) expect(findings).toBeNull();
    else expect(findings).toEqual([expect.stringMatching(expected)]);
  });

  it("accepts a system that has DNS servers, but no file with them", async () => {
    const on = examined({ files: { "/etc/resolv.conf": "" }, systemDnsServers: async () => ["192.0.2.53"] });
    expect(await found("DNS servers", on)).toEqual([]);
  });

  it("takes no other port, and no other address, for VXLAN's", async () => {
    expect(await found("underlay", examined({ files: { "/proc/net/udp": udp("0100007F") } }))).toEqual([]);
    expect(await found("underlay", examined({ files: { "/proc/net/udp": udp("00000000").replace("12B5", "0035") } }))).toEqual([]);
  });
});

describe("checks of peers", () => {
  const on = (changed: HostChange, daemon: Served = {}) => examined(changed, { daemon: served(daemon) });

  it.each([
    [
      "ECONNREFUSED",
      /^problem: UDP port 4789 of peer 192.0.2.2 is closed.*`iptables -I INPUT -s 192.0.2.1 -p udp --dport 4789 -j ACCEPT`$/,
    ],
    ["EHOSTUNREACH", /^problem: a firewall rejects packets to UDP port 4789/],
    ["EPERM", /^problem: this host's own firewall drops/],
  ])("ports: %s is found", async (reason, expected) => {
    expect(await found("ports of peers", on({ sendProbe: async () => reason }))).toEqual([expect.stringMatching(expected)]);
  });

  it.each([true, false])("second ports: a silent one only matters while a plain network exists: %s", async (hasPlainNetwork) => {
    const answers = served({ hosts: [{ name: "db", address: PEER, clusterPort: 7946 }] });
    const daemon = { ...answers, hasPlainNetwork, info: { ...answers.info, secondPortUnanswered: [PEER] } };
    const notes = hasPlainNetwork ? [expect.stringContaining("UDP port 14789")] : null;
    expect(await found("second ports", examined({}, { daemon }))).toEqual(notes);
  });

  it("ports: those that the overlays need are tried, each once", async () => {
    const probed: string[] = [];
    const sendProbe = async (address: string, port: number) => {
      probed.push(`${address} ${port}`);
      return null;
    };
    const keyed = [
      { address: PEER, espRemote: `${PEER}:4500` },
      { address: "192.0.2.3", espRemote: "198.51.100.1:61000" }, // behind a NAT
      { address: "2001:db8::4", espRemote: "[2001:db8::4]:4500" },
      { address: "192.0.2.5", espRemote: "" }, // raw ESP
      { address: "192.0.2.6", espRemote: "192.0.2.6:4500", heard: true },
    ].map((one) => ({ encryption: "key", heard: false, heardAt: "", since: HOUR_AGO, ...one }));
    const overlays = [
      {},
      { name: "other" },
      { name: "safe", encrypted: true, peers: keyed.map(({ address }) => ({ address, port: 4789 })) },
    ];
    expect(await found("ports of peers", on({ sendProbe }, { keyed, overlays }))).toEqual([]);
    expect(probed).toEqual([`${PEER} 4789`, `${PEER} 4500`, "2001:db8::4 4500"]);
    probed.length = 0;
    await found("ports of peers", on({ sendProbe }, { overlays: [] }));
    expect(probed).toEqual([`${PEER} 4789`]);
  });

  it("ports: VXLAN's isn't needed for a peer with a key", async () => {
    const keyed = [{ address: PEER, espRemote: `${PEER}:4500`, heard: true, heardAt: "" }];
    expect(await found("ports of peers", on({ sendProbe: async () => "EHOSTUNREACH" }, { keyed, overlays: [] }))).toEqual([]);
  });

  it.each(["ports of peers", "port of this host"])("%s: the daemon judges those of the cluster's hosts", async (name) => {
    const hosts = [{ name: "db", address: PEER, clusterPort: 7946 }];
    expect(await found(name, on({ sendProbe: async () => "EHOSTUNREACH" }, { hosts }))).toBeNull();
  });

  it("cluster's port: a host that accepts no connections works without that of a ready host", async () => {
    const hosts = [{ name: "db", address: PEER, clusterPort: 7946, isOptional: true }];
    expect(await found("cluster's port", on({ connect: async () => "ETIMEDOUT" }, { hosts }))).toEqual([expect.stringMatching(/^note: /)]);
  });

  it.each([
    ["a ready host is fine", true, []],
    ["a silent host names it", false, [expect.stringContaining("nor through the proxy http://proxy.test:3128")]],
  ])("cluster's port: behind a proxy, %s", async (_, isOptional, findings) => {
    const hosts = [{ name: "db", address: PEER, clusterPort: 7946, isOptional, proxy: "http://proxy.test:3128" }];
    expect(await found("cluster's port", on({ connect: async () => "ETIMEDOUT" }, { hosts }))).toEqual(findings);
  });

  it("port of this host: a firewall is named once, and for the peers of overlays without encryption only", async () => {
    const asked: string[] = [];
    const shutPort = async ({ from, to, port, only }: { from: string; to: string; port: number; only?: string }) => {
      expect(only).toBe(from);
      asked.push(`${from} ${to} ${port}`);
      return { by: "chain in of the nftables table inet fw", command: "ufw allow 4789/udp" };
    };
    const peers = [PEER, "192.0.2.3", "2001:db8::2"].map((address) => ({ address, port: 8472 }));
    expect(await found("port of this host", on({ shutPort }, { overlays: [{ peers }, { peers }] }))).toEqual([
      expect.stringMatching(/^problem: .*packets from peer 192.0.2.2 to UDP port 4789: chain in .*`ufw allow 4789\/udp`$/),
    ]);
    expect(asked).toEqual([`${PEER} 192.0.2.1 4789`, "192.0.2.3 192.0.2.1 4789"]);
    expect(await found("port of this host", on({ shutPort }, { overlays: [{ encrypted: true }] }))).toEqual([]);
  });

  it("cluster's port: finds hosts that can't be reached there", async () => {
    const hosts = [PEER, "2001:db8::3"].map((address, at) => ({ name: `db-${at}`, address, clusterPort: 7946 }));
    const connect = async (address: string) => (address === PEER ? null : "ETIMEDOUT");
    expect(await found("cluster's port", on({ connect }, { hosts }))).toEqual([
      expect.stringMatching(/^problem: TCP port 7946 of host db-1 \(2001:db8::3\) .*ETIMEDOUT.*`ip6tables -I INPUT -p tcp --dport 7946 /),
    ]);
    expect(await found("cluster's port", on({ connect }))).toBeNull();
  });

  /** A path that carries packets of this length. */
  const carrying = (most: number, rest: Partial<EchoOutcome> = {}) => ({
    echo: async (_: string, lengths: number[]) =>
      echoed(
        lengths.filter((length) => length <= most),
        lengths.some((length) => length > most) ? rest : {},
      ),
  });

  it("paths: sends what the largest packets of the overlays need", async () => {
    const sent: number[] = [];
    const echo = async (_: string, lengths: number[]) => {
      sent.push(...lengths);
      return echoed(lengths);
    };
    const sizes = async (daemon: Served): Promise<number[]> => {
      sent.length = 0;
      expect(await found("paths to peers", on({ echo }, daemon))).toEqual([]);
      return [...sent];
    };
    expect(await sizes({})).toEqual([576, 1500]);
    expect(await sizes({ overlays: [{ mtuBytes: 1300 }, { mtuBytes: 1400 }] })).toEqual([576, 1450]);
    const ignoring = [{ address: PEER, espRemote: `${PEER}:4500`, ignoresProbes: true }];
    expect(await sizes({ overlays: [{ mtuBytes: 1408, encrypted: true }], keyed: ignoring })).toEqual([576, 1500]);
    const raw = [{ address: PEER, espTransport: "raw", espRemote: "", ignoresProbes: true }];
    expect(await sizes({ overlays: [{ mtuBytes: 1408, encrypted: true }], keyed: raw })).toEqual([576, 1492]);
    const six = "2001:db8::2";
    const peers = [{ address: six, port: 4789, createdAt: HOUR_AGO }];
    expect(await sizes({ peers, overlays: [{ mtuBytes: 1400, peers: [{ address: six, port: 4789 }] }] })).toEqual([1280, 1470]);
  });

  it("paths: finds narrow ones, and says which MTU fits", async () => {
    const hole = await found("paths to peers", on(carrying(1400)));
    const [, mtu] = /^problem: .*no router reports it.*driver\.mtu=(\d+)`$/.exec(hole![0]!)!;
    expect(Number(mtu)).toBeLessThanOrEqual(1350);
    expect(Number(mtu)).toBeGreaterThan(1340);
    expect(await found("paths to peers", on(carrying(1400, { pathMtuBytes: 1400, reporter: "192.0.2.9" })))).toEqual([
      expect.stringMatching(
        /^note: .*path MTU .* is 1400 bytes, but network lab sends packets of up to 1500: router 192.0.2.9 .*mtu=1350`$/,
      ),
    ]);
    const hosts = [{ name: "db", address: PEER, clusterPort: 7946 }];
    expect(hole![0]).toMatch(/recreate network lab on all its hosts with `/);
    for (const path of [carrying(1400), carrying(1400, { pathMtuBytes: 1400 })])
      expect(await found("paths to peers", on(path, { hosts }))).toEqual([expect.stringMatching(/^note: .*Weft sends smaller ones/)]);
    expect(await found("paths to peers", on(carrying(1400, { pathMtuBytes: 1400 })))).toEqual([
      expect.stringMatching(/^problem: .*this host's interface/),
    ]);
    const reported = carrying(1300, { pathMtuBytes: 1300, reporter: "192.0.2.9" });
    expect(await found("paths to peers", on(reported, { overlays: [{ enableIpv6: true }] }))).toEqual([
      expect.stringMatching(/^problem: .*because IPv6 needs/),
    ]);
  });

  it.each([
    ["a host of the cluster", { node: "db" }, [{ name: "db", address: PEER, clusterPort: 7946 }]],
    ["a static peer that answers probes", {}, []],
  ])("paths: leaves encrypted traffic with %s to the daemon", async (_, peer, hosts) => {
    const keyed = [{ address: PEER, espRemote: `${PEER}:4500`, ...peer }];
    const overlays = [{ name: "doors", encrypted: true, enableIpv6: true }];
    expect(await found("paths to peers", on(carrying(1000), { keyed, overlays, hosts }))).toEqual([]);
  });

  it("paths: never advises recreating a network of Weft's own", async () => {
    const hosts = [{ name: "db", address: PEER, clusterPort: 7946 }];
    const overlays = [{ name: "doors", enableIpv6: true, isOwn: true }];
    for (const path of [carrying(1000), carrying(1000, { pathMtuBytes: 1000, reporter: "192.0.2.9" })])
      expect(await found("paths to peers", on(path, { overlays, hosts }))).toEqual([
        expect.stringMatching(/^note: .*raise the MTU on the path$/),
      ]);
  });

  it("paths: doesn't take a peer that answers late for a narrow path", async () => {
    const echo = async (_: string, lengths: number[], timeoutMs: number) => echoed(timeoutMs > 2000 ? lengths : []);
    expect(await found("paths to peers", on({ echo }))).toEqual([]);
  });

  it("paths: tells a peer that can't be reached from one that answers no pings", async () => {
    const answering = (rest: Partial<EchoOutcome>) => on({ echo: async () => echoed([], rest) });
    expect(await found("paths to peers", answering({ error: "EHOSTUNREACH", reporter: "192.0.2.9" }))).toEqual([
      expect.stringMatching(/^problem: peer 192.0.2.2 can't be reached \(EHOSTUNREACH, reported by 192.0.2.9\)/),
    ]);
    expect(await found("paths to peers", answering({}))).toEqual([]);
    expect(await found("paths to peers", answering({ error: "EACCES", reporter: "192.0.2.9" }))).toEqual([]);
    expect(await found("paths to peers", answering({ error: "ECONNREFUSED", reporter: PEER }))).toEqual([]);
    const behindNat = on(
      { echo: async () => echoed([], { error: "EHOSTUNREACH" }) },
      { keyed: [{ address: PEER, espRemote: "198.51.100.1:4500" }] },
    );
    expect(await found("paths to peers", behindNat)).toEqual([]);
  });

  it("keys: finds peers that aren't heard, and gives new ones a minute", async () => {
    const silent = { address: PEER, encryption: "key", heard: false, heardAt: "", espTransport: "udp", sentSince: "9" };
    expect(await found("keys of peers", on({}, { keyed: [silent] }))).toEqual([
      expect.stringMatching(/^problem: peer 192.0.2.2 hasn't completed a handshake yet/),
    ]);
    expect(await found("keys of peers", on({}, { keyed: [silent], startedAt: "2026-05-01T11:59:50Z" }))).toEqual([
      expect.stringMatching(/^note: /),
    ]);
    const lost = { ...silent, heard: true, heardAt: HOUR_AGO };
    expect(await found("keys of peers", on({}, { keyed: [lost] }))).toEqual([
      expect.stringMatching(/^problem: .*9 packets .* got no answer/),
    ]);
    expect(await found("keys of peers", on({}, { keyed: [{ ...lost, heardAt: "2026-05-01T11:59:50Z" }] }))).toEqual([]);
    expect(await found("keys of peers", on({}))).toBeNull();
  });
});

describe("carryOut", () => {
  it("reports a check that doesn't end, and one that fails, beside the others", async () => {
    const checks: Check[] = [
      { name: "hangs", run: () => new Promise(() => {}) },
      { name: "fails", run: async () => Promise.reject(new Error("no such thing")) },
      { name: "good", run: async () => [] },
      { name: "nothing to check", run: async () => null },
    ];
    expect(await carryOut(checks, examined(), 50)).toMatchObject([
      { name: "hangs", findings: [{ level: "problem", text: "this check didn't finish within 0.05 s" }] },
      { name: "fails", findings: [{ level: "problem", text: expect.stringContaining("no such thing") }] },
      { name: "good", findings: [] },
    ]);
    expect(await carryOut([checks[1]!], examined({ isRoot: false }), 50)).toMatchObject([{ findings: [{ level: "note" }] }]);
  });
});

describe("the length of packets in tunnels", () => {
  it("is the same both ways", () => {
    for (const ipv6 of [false, true])
      for (const encrypted of [false, true])
        for (let outer = 1280; outer < 1300; outer++) {
          const tunnel = { ipv6, encrypted };
          expect(outerLength(innerLength(outer, tunnel), tunnel)).toBeLessThanOrEqual(outer);
          expect(outerLength(innerLength(outer, tunnel) + 1, tunnel)).toBeGreaterThan(outer);
        }
  });
});

describe("what the daemon is asked", () => {
  it("counts the other hosts of the cluster among the peers, at the address that overlays use", async () => {
    const api = await serveApi();
    try {
      await api.controller.networks.create({ name: "shop", driver: "overlay" });
      await api.controller.peers.add("192.0.2.9", undefined, undefined);
      expect(await answersOf(api.client)).toMatchObject({ hosts: [], peers: [{ address: "192.0.2.9" }] });
      await api.cluster.init({ advertiseAddress: "" });
      api.cluster.add("db-1");
      // Its own address may be another machine's here, so nothing is sent there.
      const cloud = api.cluster.add("cloud", { isElsewhere: true });
      Object.assign(cloud.node, { isRoaming: true, public: { address: "198.51.100.7", clusterPort: 17946, espPort: 4500 } });
      const { hosts, peers, overlays } = await answersOf(api.client);
      expect(hosts).toMatchObject([
        { name: "db-1", address: "192.0.2.2", clusterPort: 7946 },
        { name: "cloud", address: "198.51.100.7", clusterPort: 17946 },
      ]);
      expect(peers.map(({ address, port }) => `${address} ${port}`)).toEqual(["192.0.2.9 4789", "192.0.2.2 4789"]);
      expect(overlays[0]!.peers.map(({ address }) => address)).toEqual(["192.0.2.9", "192.0.2.2"]);
    } finally {
      await api.close();
    }
  });
});
