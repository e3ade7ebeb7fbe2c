// The options that warnings about services advise, pasted into a Compose file or into `docker network create`. Host a has Docker and the
// front door, and host b only makes it a cluster of two.
// @needs partner:door:newest

import { dirname, join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import type { Code } from "../../src/diagnostics/diagnostic.ts";
import { expectRemedy, fromStatus, pasted, type Shown } from "../support/diagnostics.ts";
import { ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { HOST_ADDRESS6 } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 60_000, interval: 500 };
const DOMAIN = { "weft.domain": "shop.internal" };

let world: DockerHosts;
let a: DockerHost;
let down = async (): Promise<unknown> => null;

beforeAll(async () => {
  world = await dockerHosts(2);
  const b = world.hosts[1]!;
  a = world.hosts[0]!;
  a.machine.environment = { ...a.machine.environment, PATH: `${dirname(CADDY)}:${a.machine.environment.PATH}` };
  await Promise.all([a.startWeft(), b.startWeft(), a.startDocker()]);
  await serverImage(a, "server", 80);
  await b.weft("cluster", "join", "--token", await a.weft("cluster", "init", "-q", "--advertise-address", a.address), a.address);
}, 240_000);
afterEach(() => down(), 90_000);
afterAll(() => world?.end());

const status = async (): Promise<Shown[]> => fromStatus(await a.weft("status", "--format", "json"));
const opens = (): Promise<void> => expect.poll(() => a.weft("domain", "ls", "--format", "{{.Open}}"), SOON).toBe("true");

type Texts = Readonly<Record<string, string>>;

/** Each starts a container on a new network. `steps`: what a warning has advised, which overrides `options`. */
const USERS = {
  async Compose(project: string, labels: Texts, options: Texts, steps: readonly string[] = []): Promise<void> {
    const advised = pasted(steps.join(", "));
    const network = { driver: "weft", ...advised, driver_opts: { ...options, ...(advised.driver_opts as object) } };
    const file = { services: { web: { image: "server", labels } }, networks: { default: network } };
    const compose = new ComposeProject(a, project, JSON.stringify(file));
    down = () => compose.run("down", "-t", "0");
    await compose.run("up", "-d");
  },
  async Docker(name: string, labels: Texts, options: Texts, steps: readonly string[] = []): Promise<void> {
    const flags = (flag: string, texts: Texts): string[] => Object.entries(texts).flatMap((pair) => [flag, pair.join("=")]);
    down = () => a.command("rm", "-f", name).then(() => a.command("network", "rm", name));
    await a.command("network", "create", "-d", "weft", ...flags("-o", options), ...steps.flatMap((step) => step.split(" ")), name);
    await a.command("run", "-d", "--name", name, "--network", name, ...flags("--label", labels), "server");
  },
};

describe.each(["Compose", "Docker"] as const)("a user of %s", { timeout: 240_000 }, (user) => {
  /** Returns the function that starts it again with the advised option. */
  async function start(topic: string, labels: Texts, options: Texts): Promise<(shown: Shown) => Promise<void>> {
    const name = `${topic}${user.toLowerCase()}`;
    const own = Object.fromEntries(Object.entries(labels).map(([key, text]) => [key, text.replace("shop", name)]));
    await USERS[user](name, own, options);
    return async ({ steps }) => {
      await down();
      const texts = steps.map(({ text }) => text);
      await USERS[user](name, own, options, texts);
    };
  }
  const WAIT = { timeoutMs: SOON.timeout };

  it("lets the front door into a network with an allowlist", async () => {
    await expectRemedy(
      "door-blocked-by-network",
      status,
      await start("list", DOMAIN, { "weft.driver": "bridge", "weft.ingress": "db" }),
      WAIT,
    );
    await opens();
  });

  it("encrypts the requests from the front door", async () => {
    await expectRemedy("domain-unencrypted", status, await start("plain", DOMAIN, { "weft.driver": "overlay", encrypted: "false" }), WAIT);
    await opens();
    expect((await status()).map(({ code }) => code)).not.toContain("domain-unencrypted" satisfies Code);
  });

  it("gets the IPv6 clients of a port that all hosts publish", async () => {
    const port = user === "Compose" ? 8080 : 8081;
    await expectRemedy(
      "member-unreachable",
      status,
      await start("six", { "weft.publish": `${port}:80` }, { "weft.driver": "overlay" }),
      WAIT,
    );
    const curl = ["curl", "-sf", "-m", "3", "--noproxy", "*", `http://[${HOST_ADDRESS6}]:${port}/hostname`];
    await expect.poll(async () => (await a.machine.outside(curl)).code, SOON).toBe(0);
  });
});
