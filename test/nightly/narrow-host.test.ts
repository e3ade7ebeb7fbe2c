// A host whose link carries shorter packets than those of the others, as with PPPoE, a VPN or a cloud's own network. Its switch drops what is too long
// and reports nothing, so senders hear of it from Weft, in each family, on plain and on encrypted overlays.
import { describe, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import type { Host } from "../support/hosts.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const LESS = 100;
const NETWORKS = ["plain", "secret"] as const;
const FAMILIES = [
  { family: 4, key: "IPAddress", headers: 28 },
  { family: 6, key: "GlobalIPv6Address", headers: 48 },
] as const;

const sandboxes = new Map<string, Host>();
const cluster = clusterForFile(2, async ({ lab, daemons }) => {
  for (const [at, name] of NETWORKS.entries()) {
    const options = ["--opt", `encrypted=${name === "secret"}`];
    await daemons[0]!.must("network", "create", "-d", "overlay", "--ipv6", "--subnet", `10.9${at}.0.0/24`, ...options, name);
    await eventually("both have the network", async () => (await daemons[1]!.cli(["network", "inspect", name])).code === 0);
    for (const [host, daemon] of daemons.entries()) {
      await daemon.must("sandbox", "create", "--network", name, `${name}${host}`);
      sandboxes.set(`${name}${host}`, await daemon.enter(`${name}${host}`));
    }
    await servers(lab, sandboxes.get(`${name}1`)!);
  }
});

/** Changes the MTU of the second host's link by this. */
async function widen(bytes: number): Promise<void> {
  const [{ mtu }] = JSON.parse(await cluster.hosts[1]!.must(["ip", "-json", "link", "show", "up0"]));
  await cluster.hosts[1]!.ip(`link set up0 mtu ${mtu + bytes}`);
}

describe.each(NETWORKS)("network %s", (name) => {
  it.each(FAMILIES)(
    "IPv$family: senders are told the size when the link gets narrower, and TCP goes on",
    async ({ family, key, headers }) => {
      const sender = sandboxes.get(`${name}0`)!;
      const [{ NetworkSettings }] = await cluster.daemons[1]!.json("sandbox", "inspect", `${name}1`);
      const address: string = NetworkSettings.Networks[name][key];
      /** Sends packets of this size, and returns what ping says. */
      const ping = async (bytes: number): Promise<string> => {
        const argv = ["ping", "-n", "-c", "2", "-i", "0.2", "-W", "1", "-M", "do", "-s", String(bytes - headers), address];
        const { stdout, stderr } = await sender.execute(argv);
        return stdout + stderr;
      };
      /** The sandbox's kernel remembers for ten minutes what it was told. */
      const forget = (): Promise<string> => sender.must(["ip", `-${family}`, "route", "flush", "cache"]);
      const { mtu: most } = await sender.link("eth0");
      await eventually("the longest packets pass", async () => (await ping(most)).includes("2 received"));
      await widen(-LESS);
      try {
        const [, text] = await eventually("the sender is told", async () => /mtu ?[=:] ?(\d+)/i.exec(await ping(most)));
        const fits = Number(text);
        expect(fits).toBeGreaterThanOrEqual(most - LESS - 3); // ESP's length grows in steps of four bytes
        await eventually("what fits passes", async () => (await ping(fits)).includes("2 received"));
        await forget();
        expect(await ping(fits + 1)).toMatch(new RegExp(`mtu ?[=:] ?${fits}`, "i"));
        await transfer(sender, address, 8);
      } finally {
        await widen(LESS);
      }
      await eventually("the longest packets pass again", async () => {
        await forget();
        return (await ping(most)).includes("2 received");
      });
      for (const daemon of cluster.daemons) await daemon.law();
    },
  );
});
