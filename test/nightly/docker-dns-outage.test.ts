// Names in containers of a real Docker, on a manager and a worker, while their daemons are hung, killed, restarted and replaced.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { Host } from "../support/hosts.ts";
import { OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { formCluster } from "../support/weft-host.ts";

const SOON = { timeout: 40_000, interval: 300 };
let world: DockerHosts;

const printedBy = ({ machine }: DockerHost): string => readFileSync(join(machine.lab.folder, `stub-${machine.short}.log`), "utf8");
const field = (host: DockerHost, container: string, format: string): Promise<string> =>
  host.command("inspect", "--format", format, container);
const addressOf = (host: DockerHost, container: string): Promise<string> =>
  field(host, container, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}");

beforeAll(async () => {
  world = await dockerHosts(2);
  const [a, b] = world.hosts as [DockerHost, DockerHost];
  for (const host of world.hosts) {
    await host.machine.do(["sh", "-c", "echo nameserver 127.0.0.53 > /etc/resolv.conf"]);
    const argv = ["python3", join(ROOT, "test/support/dns/dns-double.py"), "127.0.0.53", `*.example=${OUTSIDE_ADDRESS}`, "*=nxdomain"];
    host.machine.serve(argv, `stub-${host.machine.short}`);
  }
  await Promise.all([a, b].flatMap((host) => [host.startWeft(), host.startDocker()]));
  await formCluster(a.address, a, b);
  await a.weft("network", "create", "-d", "overlay", "--ipv6", "--docker", "shop");
  await a.weft("service", "create", "--network", "shop", "orders");
  for (const host of world.hosts) {
    const { short } = host.machine;
    await eventually("Docker has the network", async () => (await host.command("network", "ls")).includes("shop"));
    await host.docker("network", "create", "own");
    await host.docker("start", `app-${short}`, "--network", "shop");
    await host.docker("start", `db-${short}`, "--network", "shop", "--network-alias", `cache-${short}`);
    // The other host's container on the overlay has this name too.
    await host.docker("start", `cache-${short === "a" ? "b" : "a"}`, "--network", "own");
    await host.command("network", "connect", "own", `app-${short}`);
  }
}, 300_000);
afterAll(() => world?.end());

it.each([
  ["manager", 0, 1],
  ["worker", 1, 0],
])(
  "every lookup on the %s has the same answer throughout, and none of Weft's names leaves",
  async (_, here, there) => {
    const [host, other] = [world.hosts[here]!, world.hosts[there]!];
    const [own, far] = [host.machine.short, other.machine.short];
    const path = await field(host, `app-${own}`, "{{.NetworkSettings.SandboxKey}}");
    const app = new Host(`/proc/${host.machine.init}/root${path}`);
    const remote = await addressOf(other, `db-${far}`);
    const dig = async (name: string): Promise<string> => (await app.must(["dig", "+short", "@127.0.0.11", name])).trim();
    await expect.poll(() => dig(`db-${far}`), SOON).toBe(remote);
    const expected: Record<string, unknown> = {
      [`db-${own}:1`]: await addressOf(host, `db-${own}`),
      [`db-${far}:1`]: remote,
      [`db-${far}:28`]: expect.stringMatching(/^\d/),
      [`${remote.split(".").reverse().join(".")}.in-addr.arpa:12`]: expect.stringMatching(/^\d/),
      [`cache-${far}:1`]: await addressOf(host, `cache-${far}`),
      "orders:1": await dig("orders"),
      "tasks.orders:1": "rcode 0",
      "www.example:1": OUTSIDE_ADDRESS,
      "www.example:28": "rcode 0",
    };
    const signal = async (name: string): Promise<string> => {
      const pid = /process (\d+)/.exec(await host.weft("status"))![1]!;
      await host.machine.do(["kill", `-${name}`, pid]);
      return pid;
    };
    const ended = (pid: string) => host.machine.do(["tail", `--pid=${pid}`, "--sleep-interval=0.05", "--follow", "/dev/null"]);
    // AAAA has no answer that could be cached.
    const asked = (): number => printedBy(host).split("www.example 28").length;
    const someMore = async (): Promise<void> => {
      const before = asked();
      await eventually("more names are looked up", () => asked() > before + 15);
    };
    const events: Record<string, () => Promise<void>> = {
      hung: async () => {
        const pid = await signal("STOP");
        await someMore().finally(() => host.machine.do(["kill", "-CONT", pid]));
      },
      killed: async () => {
        await host.killWeft();
        await someMore();
        await host.startWeft();
      },
      restarted: async () => {
        await ended(await signal("TERM"));
        await host.startWeft();
      },
      replaced: async () => {
        const pid = await signal("0");
        await host.startWeft("--replace");
        await ended(pid);
        await host.weft("status", "--wait", "60s");
      },
    };
    const printed = printedBy(host).length;
    for (const [event, happen] of Object.entries(events)) {
      const client = app.background(["python3", join(ROOT, "test/support/dns/steady-lookups.py"), ...Object.keys(expected)]);
      await client.until(/asking/);
      await happen();
      await someMore();
      client.child.stdin!.end();
      await client.ended;
      const seen = Object.entries<{ outcomes: Record<string, number>; longestS: number }>(JSON.parse(client.stdout.split("\n")[1]!));
      console.log(`${event}: the slowest lookup took ${Math.max(...seen.map(([, { longestS }]) => longestS))} s`);
      for (const [what, { outcomes }] of seen) {
        // The daemon may have just accepted one connection, which the helper can't take over.
        const lost = Object.keys(outcomes).find((one) => what.endsWith("STREAM") && /Error|^rcode 2$/.test(one) && outcomes[one] === 1);
        const others = Object.keys(outcomes).filter((one) => one !== lost);
        expect.soft(others, `${event}: ${what}`).toEqual([expected[what.split(" ")[0]!]]);
      }
    }
    expect(printedBy(host).slice(printed)).not.toMatch(/db-|cache|orders|arpa/);
  },
  240_000,
);

// The daemon refreshes the helper's names from Docker once a second at most. Here, a query asks Docker before that refresh.
it("tells the helper about a neighbour that a query has found", async () => {
  const [a, b] = world.hosts as [DockerHost, DockerHost];
  const app = new Host(`/proc/${a.machine.init}/root${await field(a, "app-a", "{{.NetworkSettings.SandboxKey}}")}`);
  // The helper repeats the daemon's answers only for UDP.
  const dig = async (): Promise<string> => (await app.must(["dig", "+short", "+tcp", "@127.0.0.11", "cache-b"])).trim();
  const [local, remote] = [await addressOf(a, "cache-b"), await addressOf(b, "db-b")];
  await a.command("network", "disconnect", "own", "app-a");
  await expect.poll(dig, SOON).toBe(remote);
  await a.command("network", "connect", "own", "app-a");
  await expect.poll(dig, { ...SOON, interval: 20 }).toBe(local);
  // This call gives the daemon time to send its snapshot.
  await a.weft("status");
  a.signalWeft("SIGSTOP");
  onTestFinished(() => void a.signalWeft("SIGCONT"));
  expect(await dig()).toBe(local);
}, 120_000);
