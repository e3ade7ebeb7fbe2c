// Weft as the gateway of Docker's containers, with a Docker that asks the plugin after it has added the stub, and one that doesn't.
// @needs partner:docker:newest

import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { createServer, request, type Server } from "node:http";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { BUSYBOX } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { warningsOn } from "../support/status.ts";

const NEWEST = await unpackPartner("docker", "newest");
const SOON = { timeout: 30_000, interval: 200 };
const SERVE = "exec /bin/busybox httpd -f -v -p $(/bin/busybox hostname -i):80 -h /etc";
const ping = (seconds: number): string =>
  `/bin/busybox ping -c 1 -W ${seconds} ${OUTSIDE_ADDRESS} >/dev/null 2>&1 && echo open || echo closed`;
const PING = ping(1);
/** For a single attempt that has to succeed, even on a busy machine. */
const PATIENT_S = 10;

describe.each([
  ["Debian 12's Docker", null],
  ["the newest Docker", NEWEST],
])("%s", (_, programs) => {
  let world: DockerHosts;
  let host: DockerHost;
  let relay: Server;
  /** Whether the daemon dies as soon as it has answered the next Join. */
  let diesAfterJoin = false;

  const startWeft = (): Promise<void> => host.startWeft("--set", "docker.plugin=/run/weft-plugin.sock");

  /** Passes Docker's requests to the daemon. Without a daemon, it refuses them, so that Docker doesn't wait. */
  async function relayRequests(): Promise<Server> {
    const root = `/proc/${host.machine.init}/root/run`;
    const server = createServer(async (asked, answer) => {
      const passed = request(
        { socketPath: `${root}/weft-plugin.sock`, path: asked.url, method: "POST", agent: false },
        async (response) => {
          const body = await text(response);
          if (diesAfterJoin && asked.url === "/NetworkDriver.Join") {
            diesAfterJoin = false;
            await host.killWeft();
          }
          answer.writeHead(response.statusCode!).end(body);
        },
      );
      passed.on("error", () => answer.end('{"Err":"no daemon"}')).end(await text(asked));
    });
    mkdirSync(`${root}/docker/plugins`, { recursive: true });
    await once(server.listen(`${root}/docker/plugins/weft.sock`), "listening");
    return server;
  }

  beforeAll(async () => {
    world = await dockerHosts(1, [], programs);
    host = world.hosts[0]!;
    relay = await relayRequests();
    await Promise.all([startWeft(), host.startDocker()]);
    await host.command("network", "create", "-d", "weft", "--subnet", "10.86.0.0/24", "shop");
  });
  afterAll(async () => {
    relay?.close();
    await world?.end();
  });

  const start = (name: string, port: number, script: string, ...flags: string[]): Promise<string> =>
    host.command(
      ...["run", "-d", "--name", name, "-h", name, "--network", "shop", "-p", `${port}:80`],
      ...flags,
      BUSYBOX,
      "/bin/busybox",
      "sh",
      "-c",
      script,
    );
  const inside = (name: string, script: string): Promise<string> => host.command("exec", name, "/bin/busybox", "sh", "-c", script);
  const defaults = (name: string): Promise<string> => inside(name, "/bin/busybox ip route | /bin/busybox grep default");
  const visit = async (from: "do" | "outside", place: string, seconds = 2): Promise<string> =>
    (await host.machine[from](["curl", "-s", "-m", String(seconds), "--noproxy", "*", `${place}/hostname`])).stdout.trim();
  const onBridge = async (): Promise<string> => (await host.machine.do(["ip", "-br", "link", "show", "master", "docker_gwbridge"])).stdout;

  it("carries the first packet and the ports, which Docker lists, and leaves nothing on docker_gwbridge", async () => {
    await start("web", 8080, `${PING}; /bin/busybox ip -o -4 address; ${SERVE}`);
    await expect.poll(() => visit("outside", `${HOST_ADDRESS}:8080`), SOON).toBe("web");
    const log = await host.command("logs", "web");
    expect(log.match(/^open$|inet [\d.]+/gm)).toEqual(["open", "inet 127.0.0.1", "inet 10.86.0.2"]);
    // The last one goes through docker-proxy.
    expect(await Promise.all(["127.0.0.1:8080", "10.86.0.2", "[::1]:8080"].map((place) => visit("do", place, PATIENT_S)))).toEqual([
      "web",
      "web",
      "web",
    ]);
    expect(await host.command("ps", "--format", "{{.Ports}}")).toContain("0.0.0.0:8080->80/tcp");
    expect(await onBridge()).toBe("");
    // Compose files often ask for subnets of Docker's pools.
    expect(await host.command("network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "docker_gwbridge")).toMatch(/^10\./);
    expect(await warningsOn(host)).toEqual([]);
  });

  it("keeps the route and the ports beside a Docker bridge, and gives the route back", async () => {
    await host.command("network", "create", "--subnet", "10.87.0.0/24", "proxy");
    for (const change of ["connect", "disconnect", "connect"]) {
      await host.command("network", change, "proxy", "web");
      await expect.poll(() => defaults("web"), SOON).toMatch(/^default via 10\.86\.0\.1 [^\n]*$/);
      await expect.poll(onBridge, SOON).toBe("");
      // The server only listens at its address on Weft's network.
      expect(await visit("outside", `${HOST_ADDRESS}:8080`, PATIENT_S)).toBe("web");
    }
    await host.command("network", "disconnect", "shop", "web");
    expect(await defaults("web")).toMatch(/^default via 10\.87\.0\.1 [^\n]*$/);
  });

  it("gives a container with NET_ADMIN a default route that a VPN can replace, also after Docker has changed its networks", async () => {
    await start("tunnel", 8083, SERVE, "--cap-add", "NET_ADMIN");
    for (const change of ["connect", "disconnect"]) {
      await host.command("network", change, "proxy", "tunnel");
      await expect.poll(() => defaults("tunnel"), SOON).toMatch(/^default via 10\.86\.0\.1 dev eth0\s*$/);
      await expect.poll(() => visit("outside", `${HOST_ADDRESS}:8083`), SOON).toBe("tunnel");
    }
    // However busy the daemon is, Docker waits for it. Newer versions call the plugin first, and would wait there.
    if (programs === null) {
      const leases = async (): Promise<string> => (await host.machine.do(["grep", "LEASE", "/proc/locks"])).stdout;
      await expect.poll(leases, SOON).toContain("ACTIVE");
      host.signalWeft("SIGSTOP");
      const connected = host.command("network", "connect", "proxy", "tunnel");
      await expect.poll(leases, SOON).toContain("BREAKING");
      host.signalWeft("SIGCONT");
      await connected;
      await expect.poll(() => defaults("tunnel"), SOON).toMatch(/^default via 10\.86\.0\.1 dev eth0\s*$/);
    }
    await inside("tunnel", "/bin/busybox ip route replace default dev lo");
    expect(await defaults("tunnel")).toMatch(/^default dev lo[^\n]*$/);
    await host.command("rm", "-f", "tunnel");
  });

  it("leaves a container closed if the daemon dies after Join, and the next daemon opens it", async () => {
    await start("vpn", 8081, `/bin/busybox ip route del default; ${SERVE}`, "--cap-add", "NET_ADMIN");
    diesAfterJoin = true;
    const outcome = await start("late", 8082, SERVE).then(
      () => inside("late", PING),
      (error: Error) => error.message,
    );
    expect(outcome).toMatch(programs === null ? /failed to get link by name/ : /^closed$/);
    expect(await visit("outside", `${HOST_ADDRESS}:8082`)).toBe("");
    await startWeft();
    if (programs === null) {
      await expect.poll(() => host.weft("status"), SOON).toContain("`docker start late`");
      await host.command("start", "late");
    }
    await expect.poll(() => visit("outside", `${HOST_ADDRESS}:8082`), SOON).toBe("late");
    expect([await inside("late", ping(PATIENT_S)), await onBridge()]).toEqual(["open", ""]);
    // A VPN client has deleted its route on purpose.
    expect(await inside("vpn", PING)).toBe("closed");
    expect((await host.machine.do(["ip", "-br", "link"])).stdout).not.toMatch(/^wf[0-9a-f]{12}/m);
  });

  it("lets Docker find the stub after a restart with live-restore, and a renamed interface", async () => {
    await host.command("rm", "-f", "web", "vpn", "late");
    await host.stopDocker();
    await host.startDocker("--live-restore");
    const network = "name=second,driver-opt=com.docker.network.endpoint.ifname=uplink";
    const traffic = (name: string): Promise<string> => host.command("stats", "--no-stream", "--format", "{{.NetIO}}", name);
    await host.command("network", "create", "-d", "weft", "second");
    await start("kept", 8080, `${PING}; ${SERVE}`);
    await host.command("run", "-d", "--name", "named", "--network", network, BUSYBOX, "/bin/busybox", "sh", "-c", `${PING}; ${SERVE}`);
    expect(await defaults("named")).toContain("dev uplink");
    expect(await traffic("named")).not.toMatch(/ 0B$/);
    await host.stopDocker();
    await host.startDocker("--live-restore");
    await host.command("network", "connect", "second", "kept");
    await expect.poll(() => defaults("kept"), SOON).toMatch(/^default via [^\n]* dev eth2[^\n]*$/);
    expect([await inside("kept", ping(PATIENT_S)), await onBridge()]).toEqual(["open", ""]);
  });
});
