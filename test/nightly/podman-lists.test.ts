// Allowlists in the labels of containers, with a real podman: Debian 12's by CNI, or the newest by netavark (partners.ts).
import { afterAll, beforeAll, expect, it } from "vitest";
import { type PodmanHost, type PodmanHosts, podmanHosts } from "../support/containers/podman-hosts.ts";
import { list, WEFT } from "../support/containers/podman-steps.ts";
import { eventually } from "../support/daemon.ts";
import { EDITION } from "../support/packages/partners.ts";
import { diagnosed } from "../support/status.ts";

const edition = EDITION ?? "debian12";
const SOON = { timeout: 30_000, interval: 200 };

let world: PodmanHosts;
let host: PodmanHost;

beforeAll(async () => {
  world = await podmanHosts(edition);
  [host] = world.hosts;
  await host.startWeft();
  if (edition === "debian12") await host.write("/etc/cni/net.d/shop.conflist", list("shop", WEFT));
  else await host.podman("network", "create", "-d", "weft", "shop");
  await host.shell("mkdir -p /run/podman");
  host.machine.serve(["podman", "system", "service", "--time", "0"], "podman-api");
  await eventually("podman's API listens", async () => (await host.shell("ls /run/podman")).includes("podman.sock"));
}, 900_000);
afterAll(() => world?.end());

it("applies weft.egress and weft.ingress", async () => {
  const start = (name: string, ...options: string[]): Promise<unknown> =>
    host.start(name, ["--network", "shop", "--stop-signal", "KILL", ...options], ["httpd", "-f", "-h", "/etc"]);
  const reaches = (from: string, to: string): Promise<boolean> =>
    host.try("exec", from, "/bin/busybox", "nc", "-w", "3", to, "80", "-e", "/bin/busybox", "true").then(({ code }) => code === 0);
  await start("other");
  await start("db", "--label", "weft.ingress=web:80");
  await start("web", "--label", "weft.egress=db:80");
  const all = (): Promise<boolean[]> =>
    Promise.all([reaches("web", "db"), reaches("other", "web"), reaches("web", "other"), reaches("other", "db")]);
  await expect.poll(all, SOON).toEqual([true, true, false, false]);
  expect(await diagnosed(host, "label-idle", "container-closed")).toEqual([]);
});
