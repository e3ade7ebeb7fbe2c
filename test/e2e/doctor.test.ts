// `weft doctor` on two hosts with a router between them, which is also their DNS server: nothing is found on healthy hosts, and a port that a
// firewall shuts, a narrow link and a silent peer are.
//
//   a (10.9.0.1, fd09::1) ── ra, r, rb ── b (10.9.1.1, fd09:1::1)
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Host, Lab, type Outcome } from "../support/hosts.ts";
import { overlay } from "../support/topologies/two-hosts.ts";

const A = ["10.9.0.1", "fd09::1"] as const;
const B = ["10.9.1.1", "fd09:1::1"] as const;
const DNS = fileURLToPath(new URL("../support/dns/dns-double.py", import.meta.url));

const lab = new Lab();
let [hostA, router, hostB]: Host[] = [];
let a: Daemon;
let b: Daemon;
let config: string;

beforeAll(async () => {
  [hostA, router, hostB] = await Promise.all([lab.host("a"), lab.host("r"), lab.host("b")]);
  await lab.wire([hostA, "up0", `${A[0]}/24`, `${A[1]}/64`], [router, "ra", "10.9.0.254/24", "fd09::fe/64"], 1500);
  await lab.wire([hostB, "up0", `${B[0]}/24`, `${B[1]}/64`], [router, "rb", "10.9.1.254/24", "fd09:1::fe/64"], 1500);
  await router.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv6/conf/all/forwarding"]);
  await hostA.ip("route add default via 10.9.0.254\nroute add ::/0 via fd09::fe");
  await hostB.ip("route add default via 10.9.1.254\nroute add ::/0 via fd09:1::fe");
  await lab.background(router, ["python3", DNS, "10.9.0.254"]).until(/^ready$/m);
  const start = (host: Host, [ipv4, ipv6]: readonly [string, string], nodeName: string): Promise<Daemon> =>
    Daemon.start(lab, host, { underlayAddress: ipv4, nodeName, args: ["--underlay-address", ipv6] });
  [a, b] = await Promise.all([start(hostA, A, "a"), start(hostB, B, "b")]);
  for (const [daemon, peers] of [
    [a, B],
    [b, A],
  ] as const) {
    await daemon.must("network", "create", ...overlay("lab", 5050, 50));
    for (const peer of peers) await daemon.must("peer", "add", peer);
  }
  const resolvConf = join(a.stateDir, "resolv.conf");
  writeFileSync(resolvConf, "nameserver 10.9.0.254\n");
  config = join(a.stateDir, "weft.json");
  writeFileSync(config, JSON.stringify({ resolvConf }));
});
afterAll(() => lab.dispose());

const doctor = (...args: string[]): Promise<Outcome> => hostA!.execute([WEFT, "--socket", a.socket, "doctor", "--config", config, ...args]);

interface Row {
  readonly Check: string;
  readonly Level: string;
  readonly Finding: string;
  readonly Remedy: string;
}

async function findings(): Promise<{ code: number; found: Row[] }> {
  const { code, stdout, stderr } = await doctor("--format", "json");
  expect(stderr).toBe("");
  return { code, found: (JSON.parse(stdout) as Row[]).filter(({ Level }) => Level !== "ok") };
}

/** Loads rules into a host while `work` runs. */
async function withRules(host: Host, rules: string, work: () => Promise<void>): Promise<void> {
  await host.must(["nft", "-f", "-"], { input: `table inet shut {\n${rules}\n}\n` });
  try {
    await work();
  } finally {
    await host.must(["nft", "delete", "table", "inet", "shut"]);
  }
}

describe("weft doctor", () => {
  it("finds nothing on healthy hosts, and changes no rule and no file", async () => {
    const look = async (): Promise<string> =>
      (await hostA!.must(["sh", "-c", "nft list ruleset; ip address; ip route show table all; ip -6 route show cache"])) +
      (await a.state());
    const before = await look();
    const { code, stdout, stderr } = await doctor();
    expect(stderr).toBe("");
    expect(stdout).toMatch(/\nno problems, no notes\n$/);
    for (const name of ["daemon", "DNS servers", "ports of peers", "paths to peers"]) expect(stdout).toContain(`ok       ${name}\n`);
    expect(code).toBe(0);
    expect(await look()).toBe(before);
  });

  it("doesn't say that there are no problems while a warning is urgent, until it is accepted as printed", async () => {
    await a.must("network", "create", "-d", "macvlan", "-o", "parent=", "lan");
    try {
      const { code, stdout } = await doctor();
      expect(stdout).toMatch(/\nwarning {2}daemon\n.* lan .*\n.*\n\n1 warning, no notes\n$/);
      expect(code).toBe(0);
      expect((await findings()).found).toMatchObject([{ Level: "note", Urgent: true }]);
      await a.must(.../To accept this warning: weft (.*)/.exec(stdout)![1]!.split(" "));
      expect((await doctor()).stdout).toMatch(/1 warning is accepted.*\n.*\n\nno problems, 1 note\n$/);
    } finally {
      await a.must("network", "rm", "lan");
    }
  });

  it("checks the DNS servers that the daemon has got by --set", async () => {
    const { stdout } = await hostA!.execute([WEFT, "--socket", a.socket, "doctor", "--format", "json"]);
    expect((JSON.parse(stdout) as Row[]).find(({ Check }) => Check === "DNS servers")!.Finding).toContain("test/support/dns/resolv.conf");
  });

  it("says where to run it, and leaves the network out, in another namespace than the daemon's", async () => {
    const { code, stdout } = await hostB!.execute([WEFT, "--socket", a.socket, "doctor", "--config", config, "--format", "json"]);
    const rows = JSON.parse(stdout) as Row[];
    expect([code, rows.filter(({ Level }) => Level !== "ok")]).toEqual([1, [expect.objectContaining({ Check: "the daemon's network" })]]);
    expect(rows.map(({ Check }) => Check)).not.toContain("paths to peers");
    const { pid } = (await a.api.call("node", "Status", {}))!;
    expect(rows.find(({ Level }) => Level !== "ok")!.Remedy).toBe(`run \`nsenter --net=/proc/${pid}/ns/net weft doctor\``);
  });

  it("finds a port that the peer's firewall shuts", async () => {
    await withRules(hostB!, "chain input { type filter hook input priority 0; udp dport 4789 reject; }", async () => {
      const { code, found } = await findings();
      expect(code).toBe(1);
      expect(found).toMatchObject(
        B.map((peer) => ({
          Check: "ports of peers",
          Level: "problem",
          Finding: expect.stringContaining(`UDP port 4789 of peer ${peer} is closed`),
        })),
      );
    });
  });

  it("finds a firewall of this host that drops what peers send, without a word", async () => {
    const rules =
      "type filter hook input priority 0; policy drop; ct state established,related accept; meta l4proto { icmp, ipv6-icmp } accept";
    await withRules(hostA!, `chain input { ${rules}; }`, async () => {
      const { code, found } = await findings();
      expect(code).toBe(1);
      expect(found).toMatchObject(
        ["10.9.1.1", "fd09:1::1"].map((peer) => ({
          Check: "port of this host",
          Level: "problem",
          Remedy: expect.stringContaining(`saddr ${peer} `),
        })),
      );
      for (const { Remedy } of found) await hostA!.must(/`(.*)`/.exec(Remedy)![1]!.split(" "));
      expect(await findings()).toEqual({ code: 0, found: [] });
    });
  });

  it("finds a narrow link, and whether its router reports it", async () => {
    await router!.ip("link set rb mtu 1400");
    try {
      const reported = await findings();
      expect(reported.code).toBe(0);
      expect(reported.found).toMatchObject(
        ["10.9.0.254", "fd09::fe"].map((by) => ({
          Check: "paths to peers",
          Level: "note",
          Finding: expect.stringContaining(`router ${by} reports`),
        })),
      );
      const silence = "icmp type destination-unreachable drop; icmpv6 type packet-too-big drop;";
      await withRules(router!, `chain output { type filter hook output priority 0; ${silence} }`, async () => {
        const { code, found } = await findings();
        expect(code).toBe(1);
        expect(found).toMatchObject(B.map(() => ({ Level: "problem", Finding: expect.stringContaining("large transfers hang") })));
        const mtus = found.map(({ Remedy }) => Number(/driver\.mtu=(\d+)/.exec(Remedy)![1]));
        for (const [i, most] of [1350, 1330].entries()) {
          expect(mtus[i]).toBeLessThanOrEqual(most);
          expect(mtus[i]).toBeGreaterThan(most - 12);
        }
      });
    } finally {
      await router!.ip("link set rb mtu 1500");
    }
  });

  it("finds a router that only drops large UDP packets", async () => {
    // The kernel remembers the narrow link, and would fragment.
    await hostA!.ip("route flush cache");
    await hostA!.must(["ip", "-6", "route", "flush", "cache"]);
    await withRules(
      router!,
      "chain forward { type filter hook forward priority 0; meta l4proto udp meta length > 1400 drop; }",
      async () => {
        const { code, found } = await findings();
        expect(code).toBe(1);
        expect(found).toMatchObject(
          B.map((peer) => ({ Finding: expect.stringContaining(`UDP packets of 1400 bytes reach peer ${peer},`) })),
        );
        expect(found.map(({ Remedy }) => /driver\.mtu=(\d+)/.exec(Remedy)![1])).toEqual(["1350", "1330"]);
      },
    );
  });

  it("says why it can't read the settings", async () => {
    const { code, stdout } = await doctor("--format", "json", "--config", "/nowhere/weft.json");
    const Finding = "cannot read the configuration /nowhere/weft.json: no such file";
    expect([code, JSON.parse(stdout)[0]]).toEqual([
      1,
      { Check: "settings", Level: "problem", Urgent: true, Finding, Remedy: "check the path" },
    ]);
  });

  it("goes on with the defaults if the settings are wrong", async () => {
    const wrong = join(a.stateDir, "wrong.json");
    writeFileSync(wrong, '{"vxlanPort":"x"}');
    const { code, stdout } = await doctor("--format", "json", "--config", wrong);
    expect(code).toBe(1);
    const [settings, daemon] = JSON.parse(stdout) as Row[];
    expect(settings).toMatchObject({ Check: "settings", Level: "problem", Finding: expect.stringContaining("vxlanPort") });
    expect(daemon).toMatchObject({ Check: "daemon", Level: "ok" });
  });

  it("finds a peer whose daemon has ended, and a daemon that doesn't run here", async () => {
    await b.sigterm();
    expect((await findings()).found).toMatchObject(
      B.map(() => ({ Check: "ports of peers", Finding: expect.stringContaining("is closed") })),
    );
    await b.start();
    await eventually("both ports are open", async () => (await findings()).code === 0, 20_000);
    await a.must("sandbox", "create", "--network", "lab", "one");
    await a.sigterm();
    writeFileSync(config, JSON.stringify({ stateDir: a.stateDir, resolvConf: join(a.stateDir, "resolv.conf") }));
    const { code, found } = await findings();
    expect(code).toBe(1);
    expect(found).toMatchObject([{ Check: "daemon", Level: "problem", Finding: expect.stringContaining("so 1 sandbox has no traffic") }]);
    await a.start();
  });
});
