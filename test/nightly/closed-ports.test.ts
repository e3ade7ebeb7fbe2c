// Firewalls outside the hosts, as of a cloud, that are made after they have joined.

import { resolve } from "node:path";
import { expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { diagnosticsOf, reaches } from "../support/encryption/fallback-hosts.ts";
import { diagnosed } from "../support/status.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { dropOnLink } from "../support/topologies/link-firewall.ts";

const cluster = clusterForFile(3, async ({ daemons: [a, b, c] }) => {
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain");
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted=true", "secret");
  for (const [n, daemon] of [b!, c!].entries())
    await daemon.must("sandbox", "create", "--network", "plain", "--network", "secret", `s${n}`);
});

const close = (port: number): Promise<string> =>
  cluster.link.must(["nft", "-f", "-"], {
    input: `table bridge wall {
      chain forward {
        type filter hook forward priority 0;
        iifname { port1, port2 } oifname { port1, port2 } udp dport ${port} drop
      }
    }\n`,
  });
const open = (): Promise<string> => cluster.link.must(["nft", "delete", "table", "bridge", "wall"]);

it("between two workers, the port for VXLAN is named by doctor and status, until it is open", async () => {
  const port = 4789;
  const [, b, c] = cluster.daemons;
  await close(port);
  try {
    for (const [daemon, other] of [
      [b!, "c"],
      [c!, "b"],
    ] as const) {
      const { stdout } = await daemon.cli(["doctor"]);
      expect(stdout).toMatch(new RegExp(`UDP port ${port} of this host is closed to host ${other} .*\\n *allow UDP to `));
      expect(stdout).toMatch(new RegExp(`UDP port ${port} of host ${other} \\(.*\\) is closed to this host`));
      expect(await daemon.must("status")).toContain(`UDP port ${port} of host ${other}`);
    }
    expect(await diagnosed(cluster.daemons[0]!, "cluster-port-closed")).toEqual([]);
  } finally {
    await open();
  }
  await eventually("nobody is warned any longer", async () => (await diagnosed(b!, "cluster-port-closed")).length === 0, 40_000);
});

/** As "level: finding". These hosts have no name server. */
async function doctorOn(daemon: Daemon): Promise<string[]> {
  const { stdout } = await daemon.host.execute([resolve("bin/weft"), "--socket", daemon.socket, "doctor", "--format", "json"]);
  const rows: Record<string, string>[] = JSON.parse(stdout);
  const found = rows.filter(({ Check, Level }) => Level !== "ok" && Check !== "DNS servers");
  return found.map(({ Level, Urgent, Finding }) => `${Urgent ? "urgent" : Level}: ${Finding}`);
}

it("with only TCP 7946 open, each host has notes and nothing else, and none calls the reopened port closed", async () => {
  const [a, b, c] = cluster.daemons as [Daemon, Daemon, Daemon];
  await b.must("network", "disconnect", "plain", "s0");
  await c.must("network", "disconnect", "plain", "s1");
  await a.must("sandbox", "create", "--network", "secret", "s2");
  const lift = await dropOnLink(cluster, ["meta l4proto { udp, icmp }", "tcp flags & (syn | ack) == syn tcp dport != 7946"]);
  await Promise.all([reaches(a, "s2", "s0"), reaches(b, "s0", "s1"), reaches(c, "s1", "s2")]);
  const remedies = async (daemon: Daemon): Promise<string[]> => (await diagnosticsOf(daemon)).map(({ remedy }) => remedy);
  for (const daemon of [a, b, c]) {
    await expect.poll(() => remedies(daemon), { timeout: 60_000 }).toEqual([expect.stringContaining("UDP port 4500 and UDP port 7946")]);
    expect(await doctorOn(daemon)).toEqual([expect.stringMatching(/^note: encrypted traffic with ., . uses TCP/)]);
    expect((await daemon.cli(["node", "ls"])).stderr).toBe("");
  }
  await lift();
  const way = (): Promise<string> => b.must("node", "inspect", "c", "--format", "{{.Way.Reason}}");
  await expect.poll(way, { timeout: 60_000 }).toMatch(/^(UDP has only just begun|$)/);
  await expect.poll(() => diagnosticsOf(b), { timeout: 60_000 }).toEqual([]);
}, 240_000);
