// A host that can't exchange the traffic of overlays with a manager is told so when it joins.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, clusterHosts } from "../support/topologies/cluster-hosts.ts";

let lab: Lab;
let hosts: readonly Host[];
let [manager, joiner]: Daemon[] = [];

beforeAll(async () => {
  lab = new Lab();
  const cluster = await clusterHosts(lab, 2);
  ({ hosts } = cluster);
  [manager, joiner] = cluster.daemons;
});
afterAll(() => lab.dispose());

/** Gives the host a firewall with these rules for what comes in, while `work` runs. */
async function behind<T>(host: Host, rules: readonly string[], work: () => Promise<T>): Promise<T> {
  const lines = [
    "add table inet wall",
    "add chain inet wall input { type filter hook input priority 0; }",
    ...rules.map((rule) => `add rule inet wall input ${rule}`),
  ];
  await host.must(["nft", "-f", "-"], { input: `${lines.join("\n")}\n` });
  return await work().finally(() => host.must(["nft", "delete", "table", "inet", "wall"]));
}

describe.each([
  ["IPv4", addressOf(0), addressOf(1)],
  ["IPv6", "fd79::1", "fd79::2"],
])("a host that joins over %s", (_, first, second) => {
  let token = "";
  beforeAll(async () => {
    token = await manager!.must("cluster", "init", "-q", "--advertise-address", first);
  });
  afterAll(async () => void (await manager!.must("cluster", "leave", "--force")));

  const at = (address: string): string => (address.includes(":") ? `[${address}]` : address);
  const join = () => joiner!.cli(["cluster", "join", "--token", token, at(first)]);

  it("needs no port for VXLAN until the cluster has an unencrypted network", async () => {
    await manager!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "secret");
    expect(await behind(hosts[1]!, ["udp dport 4789 drop"], join)).toMatchObject({ code: 0 });
    await joiner!.must("cluster", "leave");
    await manager!.must("network", "rm", "secret");
  });

  it.each([
    [1, `of this host is closed to manager ${first}`, second],
    [0, `of manager ${first} is closed to this host`, first],
  ])("is told what host %i doesn't let in", async (host, whose, address) => {
    await manager!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain");
    const { code, stderr } = await behind(hosts[host]!, ["udp dport { 4500, 4789 } drop"], join);
    expect(code).toBe(0);
    expect(stderr).toContain(`warning: UDP port 4789 ${whose}, but unencrypted networks need it: allow UDP to ${at(address)}:4789`);
    expect(stderr).toContain(`note: UDP port 4500 ${whose}: allow UDP to ${at(address)}:4500`);
    expect(stderr).toContain("Weft uses TCP, which is slower");
    await joiner!.must("cluster", "leave");
    await manager!.must("network", "rm", "plain");
  });

  it("joins although every third datagram is lost, and a firewall lets only answers into the port of ESP", async () => {
    const rules = ["udp dport 4500 ct state established accept", "udp dport 4500 drop", "meta l4proto udp numgen random mod 3 0 drop"];
    const note = /^weft: note: a firewall on this host closes the cluster's ports \(UDP 4500\), .*\n$/;
    expect(await behind(hosts[1]!, rules, join)).toMatchObject({ code: 0, stderr: expect.stringMatching(note) });
    await joiner!.must("cluster", "leave");
  });
});
