// What surrounds a resolver: resolv.conf read and written, the sandbox's files and what their users changed in them, whom to
// ask from where.
// @needs addon
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { dnsSettings } from "../../../src/controller/checks/sandbox-settings.ts";
import { hostResolvConf, mergeLines, plainResolvConf, SandboxFiles, sandboxHosts, sandboxResolvConf } from "../../../src/dns/files.ts";
import { LengthReader, lengthFramed } from "../../../src/dns/message.ts";
import { formatResolvConf, HostConf, parseResolvConf, patienceMs } from "../../../src/dns/resolv-conf.ts";
import { upstreamServers } from "../../../src/dns/upstream.ts";
import { native } from "../../../src/ports/native.ts";
import { hasIpv6 } from "../../../src/records/ipv6.ts";
import { sandbox } from "../../support/fakes/dns-world.ts";
import { random } from "../../support/random.ts";

describe("resolv.conf", () => {
  it.each([
    ["", { servers: [], search: [], options: [] }],
    ["nameserver 10.0.0.1\nnameserver fd00::1\n", { servers: ["10.0.0.1", "fd00::1"], search: [], options: [] }],
    ["nameserver fe80::1%eth0", { servers: ["fe80::1%eth0"], search: [], options: [] }],
    ["  nameserver\t10.0.0.1 # mine\n; nameserver 10.0.0.2\n#x\n", { servers: ["10.0.0.1"], search: [], options: [] }],
    ["nameserver localhost\nnameserver\nnonsense\n", { servers: [], search: [], options: [] }],
    ["domain a.b\nsearch c.d e.f\n", { servers: [], search: ["c.d", "e.f"], options: [] }],
    ["search c.d\ndomain a.b\n", { servers: [], search: ["a.b"], options: [] }],
    ["search .\noptions ndots:2 rotate\noptions timeout:1\n", { servers: [], search: [], options: ["ndots:2", "rotate", "timeout:1"] }],
  ])("%j", (text, conf) => {
    expect(parseResolvConf(text)).toEqual(conf);
    expect(parseResolvConf(formatResolvConf(conf))).toEqual(conf);
  });

  const host = { servers: ["10.0.0.1"], search: ["host.example"], options: ["ndots:5", "timeout:1"] };
  it.each([
    [{}, "search host.example\noptions timeout:1 ndots:0\n"],
    [{ search: ["a", "b"] }, "search a b\noptions timeout:1 ndots:0\n"],
    [{ search: ["."] }, "options timeout:1 ndots:0\n"],
    [{ options: ["rotate"] }, "search host.example\noptions rotate ndots:0\n"],
    [{ options: ["ndots:3"] }, "search host.example\noptions ndots:3\n"],
    [{ servers: ["10.9.9.9"] }, "search host.example\noptions timeout:1 ndots:0\n"],
  ])("of a sandbox with %j", (dns, text) => {
    expect(sandboxResolvConf({ servers: [], search: [], options: [], ...dns }, host)).toBe(`nameserver 127.0.0.11\n${text}`);
  });
});

describe("resolv.conf where no names are answered", () => {
  const of = (dns: object, servers: string[], ipv6 = false): string =>
    plainResolvConf({ servers: [], search: [], options: [], ...dns }, { servers, search: ["host.example"], options: ["timeout:1"] }, ipv6);
  const rest = "search host.example\noptions timeout:1\n";
  it.each<[object, string[], boolean, string]>([
    [{}, ["127.0.0.53", "10.0.0.1", "::1", "fd00::1"], false, `nameserver 10.0.0.1\n${rest}`],
    [{}, ["127.0.0.53", "10.0.0.1", "::1", "fd00::1"], true, `nameserver 10.0.0.1\nnameserver fd00::1\n${rest}`],
    [{}, ["127.0.0.53"], false, `nameserver 8.8.8.8\nnameserver 8.8.4.4\n${rest}`],
    [
      {},
      ["fe80::1%eth0"],
      true,
      `nameserver 8.8.8.8\nnameserver 8.8.4.4\nnameserver 2001:4860:4860::8888\nnameserver 2001:4860:4860::8844\n${rest}`,
    ],
    [{ servers: ["127.0.0.2"], search: ["."], options: ["rotate"] }, ["10.0.0.1"], false, "nameserver 127.0.0.2\noptions rotate\n"],
  ])("with %j on a host with %j, IPv6 %s", (dns, servers, ipv6, text) => {
    expect(of(dns, servers, ipv6)).toBe(text);
  });
});

describe("the host's resolv.conf", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "weft-t"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  const confs = (own: string, resolved: string, networkManager: string): HostConf => {
    const files = Object.entries({ own, resolved, networkManager }).map(([name, text]) => {
      const path = join(folder, name);
      if (text !== "") writeFileSync(path, text);
      return [name, path] as const;
    });
    const paths = Object.fromEntries(files) as { own: string; resolved: string; networkManager: string };
    return new HostConf(paths.own, paths);
  };
  const [real, dnsmasqs] = ["nameserver 10.0.0.53\nsearch real.example\n", "nameserver 10.0.0.54\n"];

  it.each([
    ["nameserver 127.0.0.53\noptions edns0 trust-ad\n", real, dnsmasqs, ["10.0.0.53"]],
    ["nameserver 127.0.0.1\n", real, dnsmasqs, ["10.0.0.54"]],
    ["nameserver 127.0.0.53\nnameserver 10.0.0.1\n", real, dnsmasqs, ["127.0.0.53", "10.0.0.1"]],
    ["nameserver 127.0.0.53\n", "", dnsmasqs, ["127.0.0.53"]],
    ["nameserver 127.0.0.53\n", "nameserver 127.0.0.1\n", "", ["127.0.0.53"]],
    ["", real, dnsmasqs, []],
  ])("of %j names, for sandboxes that ask by themselves, %4$j", (own, resolved, networkManager, servers) => {
    const conf = confs(own, resolved, networkManager);
    expect(conf.behindStub.servers).toEqual(servers);
    expect(conf.current).toEqual(parseResolvConf(own));
  });

  it("is another text after each change, of what is behind a stub too", () => {
    const conf = confs("nameserver 127.0.0.53\n", real, "");
    const before = conf.text;
    expect(conf.text).toBe(before);
    writeFileSync(join(folder, "resolved"), "nameserver 10.0.0.99\n");
    expect(conf.text).not.toBe(before);
    expect(conf.behindStub.servers).toEqual(["10.0.0.99"]);
  });

  it("names the daemon's own address to sandboxes, if the host's servers are in another namespace", () => {
    writeFileSync(join(folder, "own"), "nameserver 192.0.2.1\nsearch corp.example\n");
    const { current, behindStub } = new HostConf(join(folder, "own"), { forwarder: "169.254.1.1" });
    expect([current.servers, behindStub.servers, behindStub.search]).toEqual([["192.0.2.1"], ["169.254.1.1"], ["corp.example"]]);
  });

  it.each([
    [[], 5000],
    [["timeout:1", "rotate"], 1000],
    [["timeout:1", "timeout:3"], 3000],
    [["timeout:0"], 1000],
    [["timeout:99999999999"], 30_000],
    [["timeout:x"], 5000],
  ])("with %j has programs wait %i ms", (options, ms) => expect(patienceMs(options)).toBe(ms));
});

describe("resolv.conf on the host's stack", () => {
  const host = { servers: ["127.0.0.53", "fe80::1%eth0"], search: ["host.example"], options: ["timeout:1"] };
  const servers = "nameserver 127.0.0.53\nnameserver fe80::1%eth0\n";
  it.each([
    [{ servers: ["10.0.0.1"] }, "nameserver 10.0.0.1\nsearch host.example\noptions timeout:1\n"],
    [{ search: ["a"] }, `${servers}search a\noptions timeout:1\n`],
    [{ search: ["."], options: ["rotate"] }, `${servers}options rotate\n`],
  ])("is the host's but for %j", (dns, text) => {
    expect(hostResolvConf({ servers: [], search: [], options: [], ...dns }, host)).toBe(text);
  });
});

describe("a sandbox's settings", () => {
  it("are kept in one spelling", () => {
    expect(dnsSettings({ dns: { servers: ["FD00:0::1"], search: ["a.example.", "."], options: ["ndots:2"] } })).toEqual({
      servers: ["fd00::1"],
      search: ["a.example.", "."],
      options: ["ndots:2"],
    });
    expect(dnsSettings({})).toEqual({ servers: [], search: [], options: [] });
  });

  it.each([
    [{ servers: ["dns.example"] }, "dns.example is not an ip address: use the address of a DNS server (10.0.0.53, fd00::53)"],
    [{ servers: ["10.0.0.1:53"] }, "10.0.0.1:53 is not an ip address"],
    [{ search: ["a b"] }, "a b is not a valid domain"],
    [{ search: [`${"a".repeat(64)}.b`] }, "is not a valid domain"],
    [{ options: ["ndots:1\nnameserver 10.0.0.1"] }, "invalid DNS option"],
    [{ options: [""] }, "invalid DNS option"],
  ])("refuse %j", (dns, message) => {
    expect(() => dnsSettings({ dns })).toThrow(message);
  });
});

describe("whom to ask", () => {
  const plain = sandbox("plain");
  const own = sandbox("own", { dns: { servers: ["10.0.0.5", "127.0.0.11", "10.0.0.6", "10.0.0.7", "10.0.0.8"], search: [], options: [] } });
  const host = ["127.0.0.53", "10.0.0.1", "fe80::1%eth0", "::1", "10.0.0.2"];
  it("the host's servers from the host", () => {
    expect(upstreamServers(plain, { isClosed: false }, host)).toEqual(host.map((address) => ({ address, namespacePath: null })));
  });
  it("of a sandbox that is cut off: from inside, and not those on the host's loopback and links", () => {
    expect(upstreamServers(plain, { isClosed: true }, host)).toEqual(
      ["10.0.0.1", "10.0.0.2"].map((address) => ({ address, namespacePath: "/run/netns/plain" })),
    );
  });
  it.each([true, false])("its own from inside, never ourselves (closed: %s)", (closed) => {
    const expected = ["10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8"].map((address) => ({ address, namespacePath: "/run/netns/own" }));
    expect(upstreamServers(own, { isClosed: closed }, host)).toEqual(expected);
  });
  it("those of its lease instead of the host's, unless it has its own or a list, or is that server", () => {
    const lan = { isClosed: false, leased: ["10.0.0.53", "10.0.0.9"], hostAddresses: ["10.0.0.9"] };
    expect(upstreamServers(plain, lan, host)).toEqual([
      { address: "10.0.0.53", namespacePath: "/run/netns/plain" },
      { address: "10.0.0.9", namespacePath: null },
    ]);
    expect(upstreamServers(own, lan, host)).toEqual(upstreamServers(own, { isClosed: false }, host));
    for (const asker of [{ isLimited: true }, { leased: ["10.0.0.53"], addresses: ["10.0.0.53"] }])
      expect(upstreamServers(plain, { ...lan, ...asker }, host).map(({ address }) => address)).toEqual(host);
  });
  it("those of a container with a list from the host, where its programs can't answer in their name", () => {
    const whom = (servers: string[], asker: object): string[] => {
      const guest = sandbox("guest", { stack: { kind: "given" }, dns: { servers, search: [], options: [] } });
      const asked = upstreamServers(guest, { isClosed: false, isLimited: true, addresses: ["10.0.0.2"], ...asker }, ["192.0.2.1"]);
      return asked.map((one) => `${one.address} from ${one.namespacePath ?? "the host"}${one.isForgeable ? ", forgeable" : ""}`);
    };
    const inside = "from /run/netns/guest, forgeable";
    expect(whom(["10.0.0.5"], {})).toEqual(["10.0.0.5 from the host"]);
    expect(whom([], {})).toEqual(["192.0.2.1 from the host"]);
    expect(whom(["10.0.0.5"], { isLimited: false })).toEqual([`10.0.0.5 ${inside}`]);
    expect(whom([], { isClosed: true })).toEqual([`192.0.2.1 ${inside}`]);
    // These are the container's own programs.
    for (const own of ["127.0.0.1", "::1", "10.0.0.2"]) expect(whom([own], {})).toEqual([`${own} ${inside}`]);
  });
});

describe("files", () => {
  let stateDir: string;
  let files: SandboxFiles;
  const path = (name: string): string => join(stateDir, "sandboxes", "id", name);
  const contents = { resolvConf: "nameserver 127.0.0.11\n", hosts: "127.0.0.1\tlocalhost\n10.0.0.2\tme\n", hostname: "me\n" };
  beforeEach(() => {
    stateDir = mkdtempSync(join(tmpdir(), "weft-t"));
    files = new SandboxFiles(stateDir, native());
  });
  afterEach(() => rmSync(stateDir, { recursive: true }));

  it("follow what they should say while nobody touched them", async () => {
    await files.write("id", contents);
    expect(readFileSync(path("hosts"), "utf8")).toBe(contents.hosts);
    await files.write("id", { ...contents, resolvConf: "options rotate\n", hosts: "127.0.0.1\tlocalhost\n10.0.0.3\tme\n" });
    expect(readFileSync(path("resolv.conf"), "utf8")).toBe("options rotate\n");
    expect(readFileSync(path("hosts"), "utf8")).toBe("127.0.0.1\tlocalhost\n10.0.0.3\tme\n");
  });

  it("keep what their user wrote: whole files, and lines of hosts", async () => {
    await files.write("id", contents);
    for (const name of ["resolv.conf", "hostname"]) writeFileSync(path(name), "mine\n");
    writeFileSync(path("hosts"), `${contents.hosts}192.0.2.1 mine`);
    await new SandboxFiles(stateDir, native()).write("id", {
      resolvConf: "a\n",
      hostname: "b\n",
      hosts: "127.0.0.1\tlocalhost\n10.0.0.3\tme\n",
    });
    expect(readFileSync(path("resolv.conf"), "utf8")).toBe("mine\n");
    expect(readFileSync(path("hostname"), "utf8")).toBe("mine\n");
    expect(readFileSync(path("hosts"), "utf8")).toBe("127.0.0.1\tlocalhost\n192.0.2.1 mine\n10.0.0.3\tme\n");
  });

  it("are left alone that have grown past any use, which is said once", async () => {
    const said: string[] = [];
    files = new SandboxFiles(stateDir, native(), (message) => said.push(message));
    await files.write("id", contents);
    truncateSync(path("hosts"), 2 ** 33); // nobody could hold it as a text
    for (const hosts of ["10.0.0.3\tme\n", "10.0.0.4\tme\n"]) await files.write("id", { ...contents, hosts });
    expect(statSync(path("hosts")).size).toBe(2 ** 33);
    expect(said).toEqual([expect.stringContaining(`${path("hosts")} has more than 1048576 bytes`)]);
    truncateSync(path("hosts"), contents.hosts.length);
    await files.write("id", { ...contents, hosts: "10.0.0.5\tme\n" });
    expect(readFileSync(path("hosts"), "utf8")).toBe("10.0.0.5\tme\n");
    expect(said).toHaveLength(1);
  });

  it("recover from a crash between two writes", async () => {
    await files.write("id", contents);
    writeFileSync(path("hosts"), "");
    rmSync(path("hostname.written"));
    await files.write("id", contents);
    expect(readFileSync(path("hosts"), "utf8")).toBe(contents.hosts);
    await files.write("id", { ...contents, hostname: "other\n" });
    expect(readFileSync(path("hostname"), "utf8")).toBe("other\n");
  });

  it("go with their sandbox, and those of none at the start", async () => {
    await files.prune(new Set());
    for (const id of ["id", "gone"]) await files.write(id, contents);
    await files.prune(new Set(["id"]));
    expect([existsSync(path("hosts")), existsSync(join(stateDir, "sandboxes", "gone"))]).toEqual([true, false]);
    await files.remove("id");
    await files.remove("id");
    expect(existsSync(path("hosts"))).toBe(false);
  });

  it("hosts has every address, and the first label of a long name", () => {
    const text = sandboxHosts("a.b.c", [
      { ipv4: "10.0.0.2/24", ipv6: "fd00::2/64" },
      { ipv4: null, ipv6: null },
    ]);
    expect(text).toMatch(/^127\.0\.0\.1\tlocalhost\n/);
    expect(text.endsWith("\n10.0.0.2\ta.b.c a\nfd00::2\ta.b.c a\n")).toBe(true);
    expect(sandboxHosts("a", [{ ipv4: "10.0.0.2/24", ipv6: null }]).endsWith("\n10.0.0.2\ta\n")).toBe(true);
  });

  it("hosts has nothing of IPv6 where the sandbox has none", () => {
    const links = [{ names: ["db"], ipv4: "10.0.0.3/24", ipv6: "fd00::3/64" }];
    const extra = [
      { name: "six", address: "2001:db8::7" },
      { name: "four", address: "192.0.2.7" },
    ];
    expect(sandboxHosts("a", [{ ipv4: "10.0.0.2/24", ipv6: "fd00::2/64" }], links, { extra, ipv6: false })).toBe(
      "127.0.0.1\tlocalhost\n192.0.2.7\tfour\n10.0.0.3\tdb\n10.0.0.2\ta\n",
    );
  });

  it.each([
    [{}, true],
    [{ "net.ipv6.conf.all.disable_ipv6": "1" }, false],
    [{ "net/ipv6/conf/all/disable_ipv6": "1" }, false],
    [{ "net.ipv6.conf.eth0.disable_ipv6": "1" }, false],
    [{ "net.ipv6.conf.eth1.disable_ipv6": "1" }, true],
    [{ "net.ipv6.conf.all.disable_ipv6": "1", "net.ipv6.conf.eth0.disable_ipv6": "0" }, true],
    [{ "net.ipv6.conf.all.forwarding": "1" }, true],
  ])("with %j a sandbox has IPv6 on eth0: %s", (sysctls, expected) => expect(hasIpv6({ sysctls }, "eth0")).toBe(expected));

  it("lines are merged", () => {
    expect(mergeLines("a\nmine\nb\n", "a\nb\n", "a\nc\n")).toBe("a\nmine\nc\n");
    expect(mergeLines("mine", "a\n", "b\n")).toBe("mine\nb\n");
  });
});

it("finds messages in a stream however it is cut", () => {
  const { below, bytes } = random(3);
  for (let round = 0; round < 200; round++) {
    const messages = Array.from({ length: 1 + below(5) }, () => bytes(below(300)));
    const stream = Buffer.concat(messages.map(lengthFramed));
    const reader = new LengthReader();
    const found: Uint8Array[] = [];
    for (let at = 0; at < stream.length;) {
      const end = Math.min(stream.length, at + 1 + below(200));
      found.push(...reader.push(stream.subarray(at, end)));
      at = end;
    }
    expect(found.map((one) => Buffer.from(one).toString("hex"))).toEqual(messages.map((one) => Buffer.from(one).toString("hex")));
  }
});
