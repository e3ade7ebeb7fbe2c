// The remedies of the diagnostics about containers, as users apply them: pasted into a Compose file, or into `docker run` and `docker
// network create`.
// @needs partner:docker:newest

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { stringify } from "yaml";
import { label, option, type Step, spell } from "../../src/base/phrase.ts";
import { expectRemedy, fromStatus, pasted, type Shown } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { diagnosed } from "../support/status.ts";
import { succeeded } from "../support/weft-host.ts";

/** Debian 12's has no default-network-opts, and its Compose no driver_opts for a service's network. */
const DOCKER = await unpackPartner("docker", "newest");
const SOON = { timeout: 20_000, interval: 300 };
const NETWORK = "home_default";
const BRIDGE = option("weft.driver", "bridge");
const LAN = [option("weft.driver", "macvlan"), option("parent", "uplink.100"), option("subnet", "10.100.0.0/24")];
const SECOND_ADDRESS = "192.0.2.11";

let world: DockerHosts;
let host: DockerHost;

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "plain", 3000);
  await serverImage(host, "labelled", 3000, "LABEL weft.health=tcp:3000");
  await host.machine.do(["ip", "address", "add", `${SECOND_ADDRESS}/24`, "dev", "uplink"]);
}, 180_000);
afterEach(async () => {
  await down();
  await host.command("network", "prune", "-f");
}, 60_000);
afterAll(() => world?.end());

const status = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));
const settings = ({ steps }: Shown): string[] => steps.flatMap(({ kind, text }) => (kind === "command" ? [] : text));
const shell = async (line: string): Promise<string> => succeeded("sh", [line], await host.machine.do(["sh", "-c", line]));
const sleepMs = (): Promise<string> => host.weft("service", "inspect", "-f", "{{.Sleep.AfterMs}}", "site").catch(String);

async function runCommands({ steps }: Shown): Promise<void> {
  for (const { kind, text } of steps) if (kind === "command") await shell(text);
}

async function down(): Promise<void> {
  await shell(`docker ps -aq | xargs -r docker rm -f && docker network rm -f ${NETWORK}`);
}

/** The container `app` and its network. A text is in the user's syntax already. */
interface Setup {
  readonly container?: readonly (Step | string)[];
  readonly network?: readonly (Step | string)[];
  readonly image?: string;
}

/** Puts a step beside the keys that the file has. */
function merged(into: Record<string, unknown>, more: Record<string, unknown>): Record<string, unknown> {
  const isMap = (value: unknown): value is Record<string, unknown> => value?.constructor === Object;
  const both = Object.entries(more).map(([key, value]) => [key, isMap(value) && isMap(into[key]) ? merged(into[key], value) : value]);
  return { ...into, ...Object.fromEntries(both) };
}

async function up(syntax: "docker" | "compose", { container = [], network = [BRIDGE], image = "plain" }: Setup): Promise<void> {
  const typed = (steps: readonly (Step | string)[]): string[] => steps.map((one) => (typeof one === "string" ? one : spell(one, syntax)));
  await down();
  if (syntax === "docker") {
    const flags = typed(container).join(" ");
    await shell(`docker network create -d weft ${typed(network).join(" ")} ${NETWORK}`);
    await shell(`docker run -d --name app ${flags.includes("--network") ? "" : `--network ${NETWORK}`} ${flags} ${image}`);
    return;
  }
  const app = typed(container).map(pasted).reduce(merged, { image, container_name: "app" });
  const file = { services: { app }, networks: { default: typed(network).map(pasted).reduce(merged, { driver: "weft" }) } };
  mkdirSync(join(host.disk, "home"), { recursive: true });
  writeFileSync(join(host.disk, "home/compose.yaml"), stringify(file));
  await shell(`cd ${host.disk}/home && docker-compose up -d`);
}

/** Docker describes a container after its start, and only then can a warning come back. */
const described = (): Promise<void> => expect.poll(() => host.weft("inspect", "app").catch(String), SOON).toContain('"app"');

describe.each(["compose", "docker"] as const)("with %s", { timeout: 120_000 }, (syntax) => {
  const SITE = label("weft.service", "site");
  const start = (setup: Setup): Promise<void> => up(syntax, setup).then(described);

  it("corrects a misspelt label, adds a missing one, and creates a missing service", async () => {
    await start({ container: [SITE, label("weft.slep", "2h")] });
    await expectRemedy("label-unknown", status, (found) => start({ container: [SITE, ...settings(found)] }));
    await expect.poll(sleepMs, SOON).toBe("7200000");
    const container = [SITE, label("weft.wake-by", "all")];
    await start({ container });
    await expectRemedy("label-idle", status, (found) => start({ container: [...container, ...settings(found)] }));
    await expect.poll(sleepMs, SOON).toBe("600000");
    const other = label("weft.service", `other-${syntax}`);
    await start({ container: [other] });
    await expectRemedy("label-idle", status, (found) => start({ container: [other, ...settings(found)] }));
    await expect.poll(() => host.weft("service", "ls"), SOON).toContain(`other-${syntax}`);
  });

  it("corrects the misspelt label of an allowlist", async () => {
    const reaches = async (): Promise<boolean> => (await host.try("exec", "app", "ping", "-c", "1", "-W", "1", OUTSIDE_ADDRESS)).code === 0;
    const refusal = await up(syntax, { container: [label("weft.egres", "none")] }).then(String, String);
    const [, flag, yaml] = /replace it with (--label \S+) \(in a Compose file: `(.*)`\)/.exec(refusal) ?? [];
    expect(refusal).toContain(syntax === "compose" ? "service home/app: " : "container app: ");
    await start({ container: [syntax === "compose" ? yaml! : flag!] });
    expect(await reaches()).toBe(false);
  });

  it("advertises a container", async () => {
    const advertise = label("weft.advertise", "true");
    await start({ container: [advertise] });
    await expectRemedy("setting-idle", status, async (found) => {
      const network = [BRIDGE, ...settings(found)];
      await start({ container: [advertise], network });
      await expectRemedy("setting-idle", status, (next) => {
        const port = `${settings(next)[0]} ${syntax === "compose" ? '["8080:3000"]' : "8080:3000"}`;
        return start({ container: [advertise, port], network });
      });
    });
  });

  it("opens the ports of a container on a LAN", async () => {
    const container = [option("publish", "8080:3000")];
    await start({ container, network: LAN });
    await expectRemedy("container-ports-idle", status, (found) => start({ container, network: [...LAN, ...settings(found)] }));
    expect((await host.machine.outside(["curl", "-sf", "-m", "5", `${HOST_ADDRESS}:8080/hostname`])).code).toBe(0);
  });

  it("gives services on a LAN a range", async () => {
    const container = [label("weft.service", `lan-${syntax}`), label("weft.health", "tcp:3000")];
    await start({ container, network: LAN });
    const range =
      syntax === "docker" ? "--ip-range 10.100.0.64/28" : "ipam: { config: [{ subnet: 10.100.0.0/24, ip_range: 10.100.0.64/28 }] }";
    const found = await expectRemedy("lan-ip-range", status, async () => {
      await start({ container, network: [...LAN, range] });
      await expect.poll(() => host.weft("service", "ls"), SOON).toContain("10.100.0.79");
    });
    expect(settings(found)).toEqual([syntax === "docker" ? "--ip-range" : "ipam.config.ip_range"]);
  });

  it("gives the first connections their egress address", async () => {
    await start({ container: [label("weft.egress-address", SECOND_ADDRESS)] });
    await expectRemedy("egress-address-idle", status, ({ remedy }) => {
      const [yaml, flag] = [/`(driver_opts.*)`/.exec(remedy)![1], /driver-opt=\S+/.exec(remedy)![0]];
      return start({ container: [syntax === "compose" ? `networks: { default: { ${yaml} } }` : `--network name=${NETWORK},${flag}`] });
    });
    expect(await host.weft("inspect", "app")).toContain(SECOND_ADDRESS);
  });

  it("moves a container with labels to a Weft network", async () => {
    const health = label("weft.health", "tcp:3000");
    await up(syntax, { container: [health, syntax === "compose" ? "network_mode: bridge" : "--network bridge"] });
    await expectRemedy("labels-without-network", status, async ({ remedy, steps }) => {
      if (syntax === "compose") return await start({ container: [health], network: [/`(driver: .*?)`/.exec(remedy)![1]!] });
      await down();
      await shell(
        `${steps[0]!.text.replace("NAME", NETWORK)} && docker run -d --name app --network ${NETWORK} ${spell(health, syntax)} plain`,
      );
      await described();
    });
  });

  it("keeps IPv6 from passing an allowlist", async () => {
    const network = [BRIDGE, option("weft.ingress", "none")];
    await host.command("network", "create", "--ipv6", "--subnet", "2001:db8:84::/64", "dual");
    const connected = (more: readonly string[]): Promise<string> =>
      start({ network: [...network, ...more] }).then(() => host.command("network", "connect", "dual", "app"));
    const ofIpv6 = async (): Promise<Shown[]> => (await status()).filter(({ text }) => text.includes("IPv6"));
    await connected([]);
    await expectRemedy("rules-bypassed", ofIpv6, async (found) => {
      await connected(settings(found));
      await expect.poll(() => host.weft("status"), SOON).toContain("its neighbours on Docker's network dual");
    });
    // Compose's users are told to change their file, which here lacks that network already.
    const leave = (found: Shown): Promise<unknown> => {
      if (syntax === "docker") return runCommands(found);
      expect(found.remedy).toContain("remove that network from its service in the Compose file");
      return shell(`cd ${host.disk}/home && docker-compose up -d --force-recreate`).then(described);
    };
    await expectRemedy("rules-bypassed", status, leave);
  });
});

describe("with commands", { timeout: 120_000 }, () => {
  it("takes a container off the network that bypasses a fault", async () => {
    await up("docker", {}).then(described);
    await shell(`docker network create proxy && docker run -d --name db --network ${NETWORK} plain`);
    await shell("docker network connect proxy app && docker network connect proxy db");
    await expect.poll(() => host.weft("ps"), SOON).toContain("db");
    await host.weft("fault", "add", "--from", "app", "--to", "db", "--cut", "--for", "1m");
    await expectRemedy("fault-bypassed", status, runCommands);
    await host.weft("fault", "rm", "1");
  });

  it("replaces a label of the image with the user's", async () => {
    await up("docker", { image: "labelled" });
    const container = [label("weft.health", "http:3000/hostname")];
    await expectRemedy("label-from-image", status, () => up("docker", { image: "labelled", container }).then(described));
  });

  it("follows the labels in a user's service", async () => {
    await up("docker", {});
    await host.weft("service", "create", "--network", NETWORK, "mine");
    await shell(`docker run -d --network ${NETWORK} --label weft.service=mine --label weft.sleep=1h plain`);
    await expectRemedy("labels-differ", status, ({ steps }) => host.weft(...steps[0]!.text.split(" ").slice(1)));
    await down();
    await host.weft("service", "rm", "mine").catch(() => host.weft("project", "rm", NETWORK));
  });

  it("frees a name for a network with --docker", async () => {
    await host.command("network", "create", "office");
    await host.weft("network", "create", "--docker", "office");
    await expectRemedy("docker-network-conflict", status, runCommands);
    expect(await host.command("network", "inspect", "-f", "{{.Driver}}", "office")).toBe("weft");
    await host.weft("network", "rm", "office");
  });

  it("creates a sleeping container again after a prune", async () => {
    const setup = { container: [label("weft.sleep", "2s"), label("weft.wake-by", "all")] };
    await up("docker", setup);
    await shell(`docker run -d --network ${NETWORK} plain`);
    await expect.poll(() => host.command("inspect", "-f", "{{.State.Status}}", "app"), SOON).toBe("exited");
    await host.command("container", "prune", "-f");
    await expectRemedy("container-not-wakeable", status, () => up("docker", setup));
  });

  it("takes sleep from a container that a proxy calls on Docker's bridge", async () => {
    await up("docker", { container: [label("weft.sleep", "1h")] });
    await shell("docker network create proxy && docker network connect proxy app");
    expect(await diagnosed(host, "sleep-other-network")).toEqual([]);
    await shell("docker run -d --name traefik --network proxy plain");
    await expectRemedy("sleep-other-network", status, async () => {
      await up("docker", {});
      await shell("docker network connect proxy app");
    });
  });

  it("starts a container that failed while Weft was down", async () => {
    await up("docker", {}).then(described);
    await host.command("stop", "app");
    await host.killWeft();
    await expect(host.command("start", "app")).rejects.toThrow();
    await host.startWeft();
    await expectRemedy("container-not-started", status, runCommands);
    expect(await host.command("inspect", "-f", "{{.State.Status}}", "app")).toBe("running");
  });
});

it("enables the IPv6 that Docker's defaults ask for", async () => {
  await host.stopDocker();
  await host.startDocker("--default-network-opt", "bridge=com.docker.network.enable_ipv6=true");
  for (const syntax of ["compose", "docker"] as const) {
    await up(syntax, {});
    await expectRemedy("docker-option-ignored", status, (found) => up(syntax, { network: [BRIDGE, ...settings(found)] }).then(described));
    expect(await host.docker("exec", "app", "ip", "-6", "address", "show", "dev", "eth0")).toContain("scope global");
  }
}, 180_000);
