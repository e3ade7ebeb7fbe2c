// A firewall between two workers, as of a cloud, that lets each of them talk to the manager alone. It is made after they have joined.

import { expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { diagnosed } from "../support/status.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";

const cluster = clusterForFile(3, async ({ daemons: [a, b, c] }) => {
  await a!.must("network", "create", "-d", "overlay", "plain");
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "secret");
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

it.each([4789, 4500])("between two workers, UDP port %i is named by doctor and status, until it is open", async (port) => {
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
