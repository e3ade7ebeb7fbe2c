// What works with each podman: containers of two hosts on an encrypted overlay of Weft.
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../daemon.ts";
import type { Edition } from "../packages/partners.ts";
import { formCluster } from "../weft-host.ts";
import { type PodmanHost, podmanHosts } from "./podman-hosts.ts";

/** Debian 12's plugins don't support 1.1.0 yet. */
export const list = (name: string, ...plugins: object[]): string => JSON.stringify({ cniVersion: "1.0.0", name, plugins });
export const WEFT = { type: "weft", capabilities: { portMappings: true, ips: true, mac: true, aliases: true } };

/** Declares the tests. The hosts must exist when they run. */
export function podmanSteps(edition: Edition): { readonly a: PodmanHost; readonly b: PodmanHost } {
  let world: Awaited<ReturnType<typeof podmanHosts>>;
  const at = (index: 0 | 1): PodmanHost => world.hosts[index];
  const hosts = {
    get a() {
      return at(0);
    },
    get b() {
      return at(1);
    },
  };

  beforeAll(async () => {
    world = await podmanHosts(edition);
    const { a, b } = hosts;
    await Promise.all(world.hosts.map((host) => host.startWeft()));
    await formCluster(a.address, a, b);
    await a.weft("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.81.0.0/24", "shop");
    for (const host of world.hosts) {
      if (edition === "debian12") await host.write("/etc/cni/net.d/shop.conflist", list("shop", WEFT));
      else await host.podman("network", "create", "-d", "weft", "shop");
    }
  }, 900_000);
  afterAll(() => world?.end());

  it("joins containers of both hosts, which reach each other by name", async () => {
    const { a, b } = hosts;
    await a.start("one", ["--network", "shop"]);
    await b.start("two", ["--network", "shop:alias=deux"]);
    const resolvConf = await a.podman("exec", "one", "cat", "/etc/resolv.conf");
    expect(resolvConf).toMatch(/^nameserver 127\.0\.0\.11$/m);
    // The host's search list would try its own domain first.
    expect(resolvConf).toMatch(/^search shop\b/m);
    for (const name of ["two", "deux"]) await a.podman("exec", "one", "ping", "-c", "1", "-w", "5", name);
    await b.podman("exec", "two", "ping", "-c", "1", "-w", "5", "one");
    await a.podman("exec", "one", "ping", "-c", "1", "-w", "5", "192.0.2.2");
    expect(await a.weft("ps")).toMatch(edition === "debian12" ? / one +shop .* In cni/ : / one +shop .* In podman/);
  });

  it("publishes ports, once, and gives chosen addresses", async () => {
    const { a } = hosts;
    const ports = ["-p", "8080:80", "-p", "9000-9002:9000-9002/udp"];
    await a.start("web", ["--network", "shop", ...ports, "--ip", "10.81.0.99"], ["httpd", "-f", "-p", "80", "-h", "/bin"]);
    expect(await a.podman("inspect", "--format", "{{.NetworkSettings.Networks.shop.IPAddress}}", "web")).toBe("10.81.0.99");
    const answers = async (): Promise<boolean> => {
      const get = (url: string): string[] => ["curl", "-sf", "-m", "5", "-o", "/dev/null", `http://${url}:8080/busybox`];
      return (await a.machine.outside(get("192.0.2.1"))).code === 0 && (await a.machine.do(get("127.0.0.1"))).code === 0;
    };
    await eventually("the port answers", answers);
    await expect(a.start("other", ["--network", "shop", "-p", "8080:80"])).rejects.toThrow(
      /port is already allocated by sandbox web|address already in use/,
    );
    // podman reserves the port with its own socket in the meantime.
    await a.podman("network", "reload", "web");
    await eventually("the port answers again", answers);
  });

  it("lets containers end while Weft is dead, and start again", async () => {
    const { a, b } = hosts;
    await b.killWeft();
    await b.podman("rm", "-f", "-t", "0", "two");
    const started = b.start("two", ["--network", "shop"]);
    await b.startWeft();
    await started;
    await eventually(
      "the new container is found",
      async () => (await a.try("exec", "one", "ping", "-c", "1", "-w", "2", "two")).code === 0,
    );
    expect(JSON.parse(await b.weft("ps", "--format", "json"))).toMatchObject([{ Names: "two" }]);
  });

  return hosts;
}
