// The TCP fallback beside 0.6.0, which has none.
// @needs release:a0cfabe8
import { expect, it, onTestFinished, vi } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { diagnosticsOf, pathBecomes, reaches } from "../support/encryption/fallback-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOf, type ClusterHosts, clusterHosts, hostOnLink, init } from "../support/topologies/cluster-hosts.ts";
import { dropOnLink, udpOf } from "../support/topologies/link-firewall.ts";

// The first run builds the earlier version.
vi.setConfig({ testTimeout: 1_800_000 });

/** Starts so many hosts of this version, and after them the host "old". */
async function withOld(count: number): Promise<{ cluster: ClusterHosts; old: Daemon }> {
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  const cluster = await clusterHosts(lab, count);
  const host = await hostOnLink(lab, cluster.link, count, "old");
  return { cluster, old: await Daemon.start(lab, host, { nodeName: "old", weft: earlierWeft("a0cfabe8") }) };
}

it("an older manager can't be joined without UDP, and the error names the upgrade", async () => {
  const { cluster, old } = await withOld(1);
  const token = await old.must("cluster", "init", "-q", "--advertise-address", addressOf(1));
  await dropOnLink(cluster, udpOf(0, 4500));
  const { code, stderr } = await cluster.daemons[0]!.cli(["cluster", "join", "--token", token, addressOf(1)]);
  expect(code).not.toBe(0);
  expect(stderr).toMatch(/can't join yet: UDP port 4500 .*or upgrade Weft on the manager/);
  expect(await old.json("node", "ls")).toHaveLength(1);
});

it("an older worker reaches a host without UDP through the manager, but needs UDP itself", async () => {
  const { cluster, old } = await withOld(2);
  const [a, b] = cluster.daemons as [Daemon, Daemon];
  const token = await init(a);
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "safe");
  for (const daemon of [b, old]) await daemon.must("cluster", "join", "--token", token, addressOf(0));
  for (const [name, daemon] of Object.entries({ a, b, old })) await daemon.must("sandbox", "create", "--network", "safe", `on-${name}`);
  const lift = await dropOnLink(cluster, udpOf(1));
  await reaches(b, "on-b", "on-old");
  await pathBecomes(b, "old", "by a (TCP)");
  await lift();

  await dropOnLink(cluster, udpOf(2, 4500));
  const warning = await eventually(
    "the manager says why it can't reach the older host",
    async () => {
      await a.cli(["exec", "on-a", "ping", "-c", "1", "-W", "1", "on-old"]);
      return (await diagnosticsOf(a)).find(({ code }) => code === "no-encrypted-path");
    },
    90_000,
  );
  expect(warning.text).toContain("its version of Weft has no TCP fallback");
});
