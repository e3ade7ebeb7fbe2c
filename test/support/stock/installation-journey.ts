// What each kind of installation must do: README.md's three steps, an upgrade, a restart of Docker, a reboot and the removal. Each test
// continues where the last one ended.
// @reads README.md

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFailed, vi } from "vitest";
import { Lab } from "../hosts.ts";
import { codeOf, isComposeFile } from "../manual/pages.ts";
import { wording } from "../wording.ts";
import type { Installation } from "./installations.ts";
import { INTERNET, ROUTER, StockLan } from "./stock-lan.ts";
import { StockMachine } from "./stock-machine.ts";
import { CLUSTER, compose, DOMAIN, HOST_ONLY, joinCluster } from "./stock-shop.ts";

export const WAITING = { timeout: 180_000, interval: 1000 };
const [LISTED, OTHER] = ["api.github.com", "other.example.com"];
const SHOP = codeOf("README.md").find(isComposeFile)!.text;

/** `more` adds tests that run while the project is up on one host. */
export function installationJourney(
  kind: Installation,
  more?: (machine: () => StockMachine, expectShop: () => Promise<void>) => void,
): void {
  vi.setConfig({ testTimeout: 420_000, hookTimeout: 420_000 });
  const lab = new Lab();
  let lan: StockLan;
  let a: StockMachine;

  async function server(name: string): Promise<StockMachine> {
    const machine = await StockMachine.boot(lan, name, { hasCgroupV2: true, ...kind.machine });
    await machine.installDocker();
    await kind.install(machine);
    await machine.must("sudo weft status --wait 90s");
    return machine;
  }
  const fetched = async (url: string, machine = a, container = "shop-web-1"): Promise<string> =>
    (await machine.type(`docker exec ${container} timeout 8 wget -qO- http://${url}`)).output;
  const started = (): Promise<string> => a.must("docker inspect --format '{{.State.StartedAt}}' shop-web-1");

  async function expectShop(): Promise<void> {
    onTestFailed(async () =>
      console.log((await a.type("weft status; docker ps -a; docker logs -n 40 weft; sudo journalctl -n 40")).output),
    );
    await expect.poll(() => lan.visit(`https://${DOMAIN}/`), WAITING).toBe("hello 200");
    await expect.poll(() => fetched(`${LISTED}:443`), WAITING).toBe("outside");
    expect(await fetched(`${OTHER}:443`)).toContain("bad address");
    expect(await fetched(`${ROUTER}:443`)).toContain("can't connect");
    await expect.poll(async () => (await a.type("sudo weft doctor")).output, WAITING).toContain("no problems");
  }

  beforeAll(async () => {
    lan = await StockLan.start(lab);
    writeFileSync(join(lan.shared, "index.html"), "outside");
    await lab.background(lan.router, ["python3", "-um", "http.server", "-d", lan.shared, "443"]).until(/Serving/);
    a = await server("a");
    await Promise.all([lan.point(DOMAIN, a.address), lan.point(LISTED, INTERNET), lan.point(OTHER, ROUTER)]);
  });
  afterAll(() => lab.dispose());

  it("observes a project, and suggests its allowlist", async () => {
    expect(await a.must("weft observe on")).toContain(kind.machine?.isLxc ? "doesn't observe Docker's own networks" : "observes all");
    const unlabelled = SHOP.replace(/ +labels:\n( +weft\..*\n)+/, "");
    await a.write("shop/compose.yaml", kind.machine?.isLxc ? unlabelled : unlabelled.replace(HOST_ONLY, "{}"));
    await compose(a, "up -d");
    expect(await fetched(`${LISTED}:443`)).toBe("outside");
    await fetched(`${OTHER}:9`);
    const history = (): Promise<string> => a.must("weft connections --since 7d");
    await expect.poll(history, WAITING).toMatch(/shop\/web +other.example.com +9.*closed/);
    expect(await history()).toMatch(/shop\/web +api.github.com +443/);
    expect(await history()).not.toContain("weft/weft");
    expect(await history()).not.toContain(wording("src/observe/observer.ts", "can't record"));
    expect(await a.must("weft policy suggest shop")).toContain(`${LISTED}:443`);
  });

  it("gives it a domain and an allowlist", async () => {
    await a.write("shop/compose.yaml", SHOP);
    await compose(a, "down && docker compose up -d");
    await expectShop();
  });

  it("keeps both through an upgrade, without restarting the container", async () => {
    const before = await started();
    await kind.upgrade(a);
    await expectShop();
    expect(await started()).toBe(before);
  });

  it("survives a restart of Docker", async () => {
    await a.must("sudo systemctl restart docker");
    await expectShop();
  });

  more?.(() => a, expectShop);

  it("adds a second host, and survives a reboot", async () => {
    const b = await server("b");
    await a.must("weft cluster init");
    await joinCluster(a, b, "--deploy");
    await compose(a, "down");
    const shared = SHOP.replace(HOST_ONLY, CLUSTER).replace("services:\n", "$&  db: { image: postgres }\n").replace(":443", ":443,db:5432");
    for (const machine of [a, b]) await machine.write("shop/compose.yaml", shared);
    await compose(a, "up -d web");
    await b.must("weft project share shop");
    await compose(b, "up -d db");
    await expect.poll(() => fetched("db:5432"), WAITING).toBe("hello");
    await a.system.reboot();
    await expectShop();
    await expect.poll(() => fetched("db:5432"), WAITING).toBe("hello");
    expect(await fetched("web", b, "shop-db-1")).toBe("hello");
  });

  it("is removed without a trace", async () => {
    await compose(a, "down");
    await kind.remove(a);
    const traces =
      "iptables-save; ip link; cat /proc/mounts; systemctl list-unit-files; ps -e; find /var/lib/weft /run/docker/plugins /etc/docker/plugins -mindepth 1; ls -d /usr/bin/weft /usr/local/bin/weft /usr/local/lib/weft";
    const found = `${(await a.system.run("sh", "-c", `(${traces}) 2>/dev/null`)).output}\n${await a.system.network.must(["nft", "list", "tables"])}`;
    expect(found.split("\n").filter((line) => /weft(?!-t\d|-systemd)|caddy|: wf/i.test(line))).toEqual([]);
  });
}
