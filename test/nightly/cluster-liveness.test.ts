// Hosts find out which others are alive, and say so. A host that is down keeps its networks, addresses and names.
import { describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";

let [a, b, c]: Daemon[] = [];
const cluster = clusterForFile(3, ({ daemons }) => {
  [a, b, c] = daemons;
});

/** The states of all hosts as this one sees them: "Ready Ready Down". */
const seenBy = async (daemon: Daemon): Promise<string> =>
  (await daemon.json("node", "ls")).map(({ Status }: { Status: string }) => Status).join(" ");

describe("the state of hosts", () => {
  it("is known on each host, with its round trip", async () => {
    for (const daemon of cluster.daemons)
      await eventually("all hosts are ready", async () => (await seenBy(daemon)) === "Ready Ready Ready", 10_000);
    await eventually("host b has heard answers of the others", async () => {
      const far = (await b!.json("node", "ls")).filter(({ Self }: { Self: boolean }) => !Self);
      return far.every(({ RoundTrip }: { RoundTrip: string }) => Number.parseFloat(RoundTrip) > 0);
    });
  });

  it("follows a host that is killed and comes back, while its names stay", async () => {
    await a!.must("network", "create", "-d", "overlay", "shop");
    await Promise.all([
      b!.must("sandbox", "create", "--network", "shop", "--network-alias", "web", "near"),
      c!.must("sandbox", "create", "--network", "shop", "--network-alias", "web", "far"),
    ]);
    await c!.killWeft();
    await eventually(
      "both others know that host c is down",
      async () => (await seenBy(a!)) + (await seenBy(b!)) === "Ready Ready DownReady Ready Down",
      30_000,
    );
    const ask = (name: string) => b!.must("sandbox", "exec", "near", "--", "getent", "ahosts", name);
    expect(await ask("far")).toMatch(/^10\./);
    const [{ NetworkSettings }] = await b!.json("sandbox", "inspect", "near");
    for (const line of (await ask("web")).split("\n")) expect(line).toContain(NetworkSettings.Networks.shop.IPAddress);
    await c!.start();
    await eventually("host c is ready again", async () => (await seenBy(a!)) === "Ready Ready Ready", 10_000);
  });

  it("goes on at the start when another program has the cluster's port, and says so", async () => {
    await b!.must("sandbox", "create", "--network", "shop", "other");
    await b!.killWeft();
    const serve = "import socket,time; s=socket.create_server(('10.79.0.2', 7946)); print('serves', flush=True); time.sleep(99)";
    const program = cluster.lab.background(cluster.hosts[1]!, ["python3", "-c", serve]);
    await program.until(/serves/);
    await b!.start();
    const taken = /10\.79\.0\.2:7946 is in use by another program/;
    await eventually("the status names the port", async () => taken.test(await b!.must("status")));
    await b!.must("sandbox", "exec", "near", "--", "ping", "-c", "1", "-w", "5", "far");
    await program.end("SIGKILL");
    await eventually("the port is open", async () => !taken.test(await b!.must("status")), 15_000);
  });
});
