// Hosts with two cards: by the first one they reach each other, and the second one has the default route, which leads to nobody. Their addresses go for
// longer than a daemon waits, and come back.

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, clusterHosts, join, onLink } from "../support/topologies/cluster-hosts.ts";
import { wording } from "../support/wording.ts";

const SECOND = { 4: ["198.18.0.2/24", "198.18.0.1"], 6: ["2001:db8:9::2/64", "2001:db8:9::1"] } as const;
const lab = new Lab();
let cluster: ClusterHosts;
let [a, b]: Daemon[] = [];

beforeAll(async () => {
  cluster = await clusterHosts(lab, 2);
  for (const host of cluster.hosts) {
    await host.ip("link add card type veth peer name behind\nlink set behind up\nlink set card up");
    for (const [address, gateway] of Object.values(SECOND)) {
      await host.ip(`address add ${address} dev card nodad\nroute replace default via ${gateway} dev card`);
    }
  }
  [a, b] = cluster.daemons;
  await join(cluster);
  await a!.must("network", "create", "-d", "overlay", "shop");
  for (const [n, daemon] of cluster.daemons.entries()) await daemon.must("sandbox", "create", "--network", "shop", `s${n}`);
  await reaches(b!, "s1", "s0");
});
afterAll(() => lab.dispose());

const lose = (index: number): Promise<string> => cluster.hosts[index]!.ip("address flush dev up0");
const getBack = (index: number): Promise<string> =>
  cluster.hosts[index]!.ip(
    [...new Set([onLink(index), `fd79::${index + 1}/64`])].map((one) => `address add ${one} dev up0 nodad`).join("\n"),
  );

const reaches = (daemon: Daemon, from: string, name: string): Promise<string> =>
  daemon.must("sandbox", "exec", from, "--", "ping", "-n", "-c", "1", "-w", "20", "-i", "0.2", name);

const known = async (): Promise<string> => await a!.must("node", "ls", "--format", "{{.Hostname}} {{.Addresses}}");

describe("a host that loses its address and gets it back", () => {
  it("has it in the cluster again, although it has used that of another card meanwhile", async () => {
    const before = await known();
    await b!.killWeft();
    await lose(1);
    await b!.start();
    await eventually("host b uses another address", async () => b!.log.includes("overlays use this host's current address"), 40_000);
    await getBack(1);
    // Host b writes its copy of the cluster's rows once a second, so it may have been killed before it stored s0.
    await eventually("host b knows s0", async () => (await b!.cli(["sandbox", "exec", "s1", "--", "getent", "hosts", "s0"])).code === 0);
    await reaches(b!, "s1", "s0");
    await eventually("the cluster knows it at its former address", async () => (await known()) === before, 20_000);
  });

  it("keeps one that somebody has chosen, and says what helps if it doesn't come back", async () => {
    const before = await known();
    await lose(0);
    const status = () => a!.must("status");
    await eventually("host a warns", async () => (await status()).includes(`this host no longer has ${addressOf(0)}`), 20_000);
    expect(await status()).toContain("set underlayAddresses to another address and restart the daemon");
    await getBack(0);
    await reaches(a!, "s0", "s1");
    expect(await known()).toBe(before);
    expect(a!.log).not.toContain(wording("src/daemon/underlay.ts", "overlays use this host's current address"));
  });
});
