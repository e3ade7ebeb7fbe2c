// The published ports of podman's containers with restricted domains. Weft only gets their labels after they have started.
// @needs partner:door:newest

import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type PodmanHost, type PodmanHosts, podmanHosts } from "../support/containers/podman-hosts.ts";
import { list, WEFT } from "../support/containers/podman-steps.ts";
import { eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { HOST_ADDRESS } from "../support/oracle/machine.ts";
import { EDITION, unpackPartner } from "../support/packages/partners.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin");
const edition = EDITION ?? "debian12";
const SOON = { timeout: 30_000, interval: 200 };
const LABEL = `weft.domain=wiki.example.com,password=ann:$2b$04$${"a".repeat(53)}`;
const [SERVED, REFUSED] = [0, 7];

let world: PodmanHosts;
let host: PodmanHost;

beforeAll(async () => {
  world = await podmanHosts(edition);
  [host] = world.hosts;
  host.machine.environment = { ...host.machine.environment, PATH: `${CADDY}:${host.machine.environment.PATH}` };
  await host.startWeft();
  if (edition === "debian12") await host.write("/etc/cni/net.d/shop.conflist", list("shop", WEFT));
  else await host.podman("network", "create", "-d", "weft", "shop");
  await host.shell("mkdir -p /run/podman");
  host.machine.serve(["podman", "system", "service", "--time", "0"], "podman-api");
  await eventually("podman's API listens", async () => (await host.shell("ls /run/podman")).includes("podman.sock"));
}, 900_000);
afterAll(() => world?.end());

const start = (name: string, ...options: string[]): Promise<unknown> =>
  host.start(name, ["--network", "shop", "--stop-signal", "KILL", ...options], ["httpd", "-f", "-h", "/etc"]);

/** Returns curl's exit code. `from`: "do" runs it on the host, and "outside" on a machine behind its uplink. */
const knock = async (from: "do" | "outside", port: number): Promise<number | null> =>
  (await host.machine[from](["curl", "-s", "-m", "5", "--noproxy", "*", `http://${HOST_ADDRESS}:${port}/`])).code;

it("opens the port of a container without labels", async () => {
  await start("plain", "-p", "8081:80");
  await expect.poll(() => knock("outside", 8081), SOON).toBe(SERVED);
});

it("never opens the port of a site with a password, until it has the address in the note", async () => {
  const codes = new Set<number | null>();
  let isDone = false;
  const knocking = (async (): Promise<void> => {
    while (!isDone) codes.add(await knock("outside", 8080));
  })();
  try {
    await start("wiki", "-p", "8080:80", "--label", LABEL);
    await expect.poll(() => knock("do", 8080), SOON).toBe(SERVED);
    await expect.poll(() => knock("outside", 8080), SOON).toBe(REFUSED);
  } finally {
    isDone = true;
    await knocking;
  }
  expect([...codes]).not.toContain(SERVED);
  await expectRemedy(
    "port-restricted",
    async () => fromStatus(await host.weft("status", "--format", "json")),
    async ({ steps }) => {
      await host.podman("rm", "-f", "wiki");
      await start("wiki", ...steps[0]!.text.split(" "), "--label", LABEL);
    },
  );
  await expect.poll(() => knock("outside", 8080), SOON).toBe(SERVED);
}, 180_000);
