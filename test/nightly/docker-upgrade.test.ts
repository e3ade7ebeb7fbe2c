// Docker's containers that run while their host is upgraded from 0.3.0, downgraded, and upgraded again. Under 0.3.0 they use
// docker_gwbridge, and they keep it until their next start, because cutting it would end their connections.
// @needs release:16d71a77
import { existsSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../../scripts/oracle/machine.mjs";
import { ROOT } from "../../src/base/paths.ts";
import { killServed } from "../support/containers/engine-hosts.ts";
import { eventually } from "../support/daemon.ts";
import { BUSYBOX } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { DockerTraffic, type Routes } from "../support/docker/docker-traffic.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { BRIEF_S, TALKER_PORT } from "../support/traffic/talker.ts";
import { succeeded } from "../support/weft-host.ts";

const RELEASED = earlierWeft("16d71a77");
const CURRENT = join(ROOT, "bin/weft");
const SOON = { timeout: 20_000, interval: 200 };

interface Container {
  readonly network: string;
  readonly port: number;
  /** Weft's label publishes the port, and not Docker. */
  readonly isLabelled?: true;
  /** It is also on this bridge of Docker. */
  readonly beside?: string;
}

const CONTAINERS: Readonly<Record<string, Container>> = {
  ports: { network: "plain", port: 8001 },
  stays: { network: "plain", port: 8002 },
  ipv6: { network: "dual", port: 8003 },
  publish: { network: "dual", port: 8004, isLabelled: true },
  gateway: { network: "gateway", port: 8005 },
  egress: { network: "egress", port: 8006, beside: "proxy" },
  fresh: { network: "dual", port: 8007 },
};
const EARLIER = Object.keys(CONTAINERS).filter((name) => name !== "fresh");

describe.each([
  { role: "a single host", driver: "bridge" },
  { role: "a manager", driver: "overlay" },
])("on $role, whose networks have the driver $driver", ({ driver }) => {
  const lab = new Lab();
  let world: DockerHosts;
  let host: DockerHost;
  let traffic: DockerTraffic;
  let [program, daemon] = [RELEASED, 0];
  const namespaces = new Map<string, Host>();
  /** What `shapeOf` returned when each container was started. */
  const shapes = new Map<string, string>();
  /** Open connections that aren't expected to last. The daemon relays these, so they end with it (docs/ports.md). */
  const ending = new Set(["gateway: inbound IPv6", "egress: inbound IPv6"]);

  const weft = async (...argv: string[]): Promise<string> => succeeded("weft", argv, await host.machine.do([program, ...argv]));

  async function switchTo(next: string): Promise<void> {
    if (daemon !== 0) {
      const pid = killServed(daemon, "SIGTERM");
      await eventually("the daemon has ended", () => !existsSync(`/proc/${pid}`));
    }
    program = next;
    const settings = ["--state-dir", join(host.disk, "weft"), "--set", "docker.plugin=/run/docker/plugins/weft.sock"];
    daemon = host.machine.serve([program, "daemon", "--socket", "/run/weft/weft.sock", ...settings], "weft");
    await weft("status", "--wait", "60s");
  }

  /** The container's interfaces, addresses and routes, and the ports that Docker shows. */
  async function shapeOf(name: string): Promise<string> {
    const lists = ["-brief link", "-brief address show scope global", "-4 route", "-6 route"].map((one) =>
      namespaces.get(name)!.must(["ip", ...one.split(" ")]),
    );
    return (await Promise.all([...lists, host.command("port", name)])).join("\n");
  }

  function routesOf(name: string): Routes {
    const { network, port } = CONTAINERS[name]!;
    return { ...traffic.inbound(name, port), ...traffic.outbound(name, namespaces.get(name)!, network === "dual") };
  }

  const allRoutes = (): Routes => Object.assign({}, ...[...namespaces.keys()].map(routesOf));
  const lastingRoutes = (): Routes => Object.fromEntries(Object.entries(allRoutes()).filter(([name]) => !ending.has(name)));

  /** Call this after each start of a container. */
  async function connect(name: string): Promise<void> {
    namespaces.set(name, await traffic.serveIn(name));
    await expect.poll(() => traffic.call(routesOf(name)), SOON).toEqual({});
    expect(await traffic.talk(routesOf(name))).toEqual({});
    shapes.set(name, await shapeOf(name));
  }

  async function run(name: string): Promise<void> {
    const { network, port, isLabelled, beside } = CONTAINERS[name]!;
    const published = isLabelled ? `--label=weft.publish=${port}:${TALKER_PORT}` : `--publish=${port}:${TALKER_PORT}`;
    const options = ["--name", name, "--network", network, published, "--stop-signal", "SIGKILL"];
    await host.command("create", ...options, BUSYBOX, "/bin/busybox", "sleep", "100000");
    if (beside !== undefined) await host.command("network", "connect", beside, name);
    await host.command("start", name);
    await connect(name);
  }

  /** `lost`: the routes that no longer work. */
  async function expectUnchanged(...lost: string[]): Promise<void> {
    await expect.poll(async () => Object.keys(await traffic.call(allRoutes(), BRIEF_S)), SOON).toEqual(lost);
    await expect.poll(() => traffic.goOn(lastingRoutes()), SOON).toEqual({});
    for (const [name, shape] of shapes) expect(await shapeOf(name), name).toBe(shape);
  }

  /** The commands that `weft status` suggests for containers on docker_gwbridge. */
  async function advice(): Promise<string[]> {
    const { Warnings } = JSON.parse(await weft("status", "--format", "json")) as { Warnings: string[] };
    return Warnings.flatMap((text) => /docker_gwbridge.* run `docker (restart \S+)`$/.exec(text)?.[1] ?? []).sort();
  }

  /** Returns the interface by which a container reaches the outside. Weft's is eth0. */
  const exitOf = async (name: string): Promise<string | undefined> =>
    /dev (\S+)/.exec(await namespaces.get(name)!.ip(`route get ${OUTSIDE_ADDRESS}`))?.[1];

  beforeAll(async () => {
    world = await dockerHosts(1);
    host = world.hosts[0]!;
    await Promise.all([switchTo(RELEASED), host.startDocker()]);
    traffic = await DockerTraffic.start(lab, host);
    if (driver === "overlay") await weft("cluster", "init", "--advertise-address", HOST_ADDRESS);
    // The default of 0.3.0 is an overlay, which a single host can't have.
    const chosen = driver === "bridge" ? ["-o", "weft.driver=bridge"] : [];
    const create = (...options: string[]): Promise<string> => host.command("network", "create", "-d", "weft", ...chosen, ...options);
    await create("plain");
    await create("--ipv6", "--subnet", "fd86:3::/64", "dual");
    await create("-o", "weft.gateway=true", "gateway");
    await create("-o", `weft.egress=${OUTSIDE_ADDRESS}:${TALKER_PORT}`, "egress");
    await host.command("network", "create", "proxy");
  }, 120_000);
  afterAll(async () => {
    await lab.dispose();
    await world?.end();
  });

  it("0.3.0 sends containers through docker_gwbridge", async () => {
    for (const name of EARLIER) await run(name);
    expect(await weft("network", "ls", "--format", "{{.Name}} {{.Driver}}")).toMatch(new RegExp(`^docker-\\w+ ${driver}$`, "m"));
    expect(await Promise.all(["ports", "gateway"].map(exitOf))).toEqual(["eth1", "eth0"]);
  }, 120_000);

  it("they keep their interfaces, routes, ports and connections through the upgrade, and `status` names them", async () => {
    await switchTo(CURRENT);
    await expect.poll(advice, SOON).toEqual(["restart ipv6", "restart ports", "restart publish", "restart stays"]);
    await expectUnchanged();
  });

  it("a restart gives a container the new path on its old network, beside those that keep the old one", async () => {
    for (const command of (await advice()).filter((one) => one !== "restart stays")) {
      const [verb = "", name = ""] = command.split(" ");
      await host.command(verb, name);
      await connect(name);
      expect(await exitOf(name), name).toBe("eth0");
    }
    await run("fresh");
    expect(await Promise.all(["fresh", "stays"].map(exitOf))).toEqual(["eth0", "eth1"]);
    expect(await host.command("port", "ports")).toContain("0.0.0.0:8001");
    await expect.poll(advice, SOON).toEqual(["restart stays"]);
    for (const [from, to] of [
      ["ports", "stays"],
      ["stays", "ports"],
    ] as const)
      await host.docker("exec", from, "ping", "-c1", "-W5", to);
    await expectUnchanged();
  }, 120_000);

  it("both kinds survive a downgrade, where a restart brings the old path back", async () => {
    await switchTo(RELEASED);
    expect((await weft("ps", "--format", "{{.Name}}")).split("\n").sort()).toEqual(Object.keys(CONTAINERS).sort());
    // docker-proxy relays IPv6 clients to the stub's address, which 0.3.0 doesn't translate. It serves new ones if the container has IPv6.
    for (const name of ["ports", "ipv6", "fresh"]) ending.add(`${name}: inbound IPv6`);
    await expectUnchanged("ports: inbound IPv6");
    await host.command("restart", "ports");
    await connect("ports");
    expect(await exitOf("ports")).toBe("eth1");
    expect(await host.command("port", "ports")).toContain("0.0.0.0:8001");
  }, 120_000);

  it("and the next upgrade", async () => {
    await switchTo(CURRENT);
    await expect.poll(advice, SOON).toEqual(["restart ports", "restart stays"]);
    await expectUnchanged();
    await host.command("rm", "-f", ...Object.keys(CONTAINERS));
    await expect.poll(() => weft("ps", "-aq"), SOON).toBe("");
  });
});
