// A new user's way from the installation to the purge, on stock Debian 13 with its own Docker (test/support/stock/stock-machine.ts). The user has
// sudo, and is in the group docker. Only the ACME directory and the images are replaced. Each test continues where the last one ended.

import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import type { pastDocument } from "../../src/cli/connections/past.ts";
import { Host, Lab } from "../support/hosts.ts";
import { codeOf, isComposeFile } from "../support/manual/pages.ts";
import { openMap } from "../support/map/map-browser.ts";
import { BLOCKED, diagnosed } from "../support/status.ts";
import { INTERNET, ROUTER, StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { StockMap } from "../support/stock/stock-map.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import { expectSite } from "../support/stock/stock-shop.ts";
import { browserOn, expectOrder, forgeAnswer, PAYMENTS, removeStore, STRANGER, startStore } from "../support/stock/stock-store.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 });

const DOMAIN = "shop.example.com";
const WAITING = { timeout: 60_000, interval: 250 };

const lab = new Lab();
let lan: StockLan;
let host: StockMachine;
let stock: { addresses: string; routes: string; interfaces: string; firewall: string[] };

const look = (...argv: string[]): Promise<string> => host.system.network.must(argv);
/** Without the numbers of the interfaces, which change with a reboot. */
const addresses = async (): Promise<string> => (await look("ip", "-oneline", "address")).replaceAll(/^\d+: /gm, "");
const routes = (): Promise<string> => look("sh", "-c", "ip -4 route show table all; ip -6 route show table all; ip -4 rule; ip -6 rule");
const interfaces = async (): Promise<string> => (await host.system.network.links()).map(({ ifname }) => ifname).join(" ");
/** Weft has tables of its own, and a chain in those of Docker. The host has no nft, so this machine's lists the tables. */
async function firewall(): Promise<string[]> {
  const rules = await host.system.must("sh", "-c", "iptables-save; ip6tables-save");
  const tables = await look("nft", "list", "tables");
  return `${tables}${rules}`
    .replaceAll(/^#.*\n?| \[\d+:\d+\]/gm, "")
    .trim()
    .split("\n")
    .sort();
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  host = await StockMachine.boot(lan, "server", { hasCgroupV2: true });
  await lan.point(DOMAIN, host.address);
  await host.installDocker();
  stock = { addresses: await addresses(), routes: await routes(), interfaces: await interfaces(), firewall: await firewall() };
});
afterAll(() => lab.dispose());

describe("the installation beside running projects", () => {
  let before: { addresses: string; routes: string };
  /** Link-local addresses of Docker's interfaces may still be tentative. */
  const ipv4 = async (): Promise<typeof before> => ({
    addresses: await look("ip", "-4", "-oneline", "address"),
    routes: await look("ip", "-4", "route", "show", "table", "all"),
  });

  it("finds a store that works", async () => {
    await startStore(host);
    await expectOrder(host);
    before = await ipv4();
  });

  it("starts the daemon", async () => {
    await host.installWeft();
    expect(await host.must("systemctl is-active weft.service weft.socket")).toBe("active\nactive");
    expect(await host.must("weft status")).toMatch(/^state +serving/);
  });

  it("adds no address and no route to the host", async () => {
    expect(await host.must("weft network ls")).toMatch(/ bridge +bridge /);
    expect(await ipv4()).toEqual(before);
  });
});

describe("see, learn, lock down", () => {
  /** The command line that `suggest --write` advises. */
  let applying: string;
  const history = async (name: string): Promise<ReturnType<typeof pastDocument>[]> =>
    JSON.parse(await host.must(`weft connections --since 1h --format json ${name} 2>/dev/null`));
  const callStranger = (): ReturnType<StockMachine["type"]> => host.type(`docker exec store-app-1 wget -qO- -T 3 http://${STRANGER}:8443/`);

  it("says which containers it can't see, and offers the command", async () => {
    expect(await host.must("weft connections")).toMatch(/can't see the traffic of .*store-app-1.*: run `weft observe on`/);
    await host.must("weft observe on");
  });

  it("shows the projects' connections on the map, and remembers as many as tcpdump saw", async () => {
    const pid = await host.must("docker inspect --format '{{.State.Pid}}' store-app-1");
    const app = new Host(`${host.system.root}/proc/${pid}/ns/net`);
    const capture = await LinkCapture.start(lab, app, "any", "tcp[tcpflags] == tcp-syn");
    const [command, browser] = [host.background("weft map"), await browserOn(host)];
    const errors: string[] = [];
    try {
      const page = await openMap(browser, (await command.until(/http:\S+(?=\n)/))[0], { width: 1400, height: 900 }, errors);
      await page.getByRole("region", { name: "store" }).getByRole("link", { name: /^app/ }).click();
      for (let order = 0; order < 3; order++) await expectOrder(host);
      const details = page.getByRole("complementary", { name: "Details" });
      for (const peer of ["edge/proxy", "store/db", "store/cache", PAYMENTS])
        await expect.poll(() => details.ariaSnapshot(), WAITING).toContain(peer);
      expect(errors).toEqual([]);
    } finally {
      await browser.close();
      command.child.stdin!.end();
    }
    const syns = new Set((await fieldsOf(await capture.stop(), "tcp", ["tcp.dstport", "tcp.srcport"])).map(String));
    const count = (port: number): number => [...syns].filter((syn) => syn.startsWith(`${port},`)).length;
    const rows = async (): Promise<string[]> =>
      (await history("store/app")).map(({ Client, Server, Port, Connections }) => `${Client} ${Server} ${Port} ${Connections}`);
    await expect
      .poll(rows, WAITING)
      .toEqual([
        `edge/proxy store/app 8000 ${count(8000)}`,
        `store/app ${PAYMENTS} 8443 ${count(8443)}`,
        `store/app store/cache 6379 ${count(6379)}`,
        `store/app store/db 5432 ${count(5432)}`,
      ]);
  });

  it("suggests allowlists without applying them, and says what a shorter one would break", async () => {
    applying = /^To apply it, run `(.*)`$/m.exec(await host.must("cd store && weft policy suggest store --write"))![1]!;
    await host.must("cd store && weft policy check store -f compose.override.yaml");
    await host.must(`cd store && sed s/${PAYMENTS}/other.example.com/ compose.override.yaml >shorter.yaml`);
    const lost = new RegExp(`^store/app +${PAYMENTS} +8443/tcp`, "m");
    expect(await host.type("cd store && weft policy check store -f shorter.yaml")).toEqual({
      code: 1,
      output: expect.stringMatching(lost),
    });
    expect(await host.type(`docker exec store-app-1 wget -qO- -T 10 http://${ROUTER}:8443/`)).toEqual({ code: 0, output: "paid" });
  });

  it("enforces them: orders still work, and a call to a new name is refused and reported", async () => {
    await host.must(`cd store && echo y | ${applying}`);
    await expectOrder(host);
    expect(await callStranger()).toEqual({ code: 1, output: expect.stringContaining("bad address") });
    await expect
      .poll(() => history("evil.example.com"), WAITING)
      .toMatchObject([{ Client: "store/app", Server: STRANGER, Result: "refused" }]);
    expect(await host.must("weft status")).toMatch(new RegExp(`store/app.*${STRANGER}`));
  });

  it("opens nothing for an answer that the container has forged", async () => {
    const orders = async (): Promise<string> => JSON.stringify((await history("store/cache")).map(({ Connections }) => Connections));
    await forgeAnswer(host, "store-app-1", PAYMENTS, ROUTER);
    const before = await orders();
    await expectOrder(host);
    await expect.poll(orders, WAITING).not.toBe(before);
    expect(await host.type(`docker exec store-app-1 wget -qO- -T 3 http://${ROUTER}:8443/`)).toMatchObject({ code: 1 });
  });

  it("stores names, but no payloads", async () => {
    const stored = (): Promise<string> => host.must("sudo zcat /var/lib/weft/history.gz || true");
    await expect.poll(stored, WAITING).toContain(PAYMENTS);
    expect(await stored()).not.toMatch(/paid|PONG|select|cgi-bin/);
  });

  it("leaves no address and no route when the projects are gone", async () => {
    await removeStore(host);
    await host.must("weft project rm store; docker network rm --force docker_gwbridge");
    await expect.poll(async () => [await addresses(), await routes()], WAITING).toEqual([stock.addresses, stock.routes]);
  });
});

describe("README.md's Compose file", () => {
  beforeEach(({ onTestFailed }) =>
    onTestFailed(async () => {
      const { output } = await host.type("sudo journalctl --unit weft.service --output short-precise --lines 100; weft domain ls");
      console.log(`The daemon's log:\n${output}\n\npebble's log:\n${lan.acmeLog}`);
    }),
  );

  /** The visit comes first, because a command could start a daemon that should be running already. */
  async function expectSiteAndMap(): Promise<void> {
    await expect.poll(() => lan.visit(`https://${DOMAIN}/`), WAITING).toBe("hello 200");
    const map = await StockMap.open(host);
    try {
      expect(map.page).toMatch(/^<!doctype html>/i);
      expect(await lan.visit(`https://${DOMAIN}/`)).toBe("hello 200");
      await expect
        .poll(() => map.connections)
        .toEqual(expect.arrayContaining([`${ROUTER} -> door-server:443`, "door-server -> shop-web-1:80"]));
      await expect.poll(() => map.openDomains).toEqual([DOMAIN]);
    } finally {
      await map.close();
    }
    expect(await warningsOf(host)).toEqual([]);
    // Let's Encrypt issues only five certificates a week for the same name.
    expect(lan.orders).toBe(1);
  }

  it("serves the domain with HTTPS, and the map shows the traffic", async () => {
    await host.write("shop/compose.yaml", codeOf("README.md").find(isComposeFile)!.text);
    await host.must("cd shop && docker compose up -d");
    await expectSiteAndMap();
  });

  it("gives the daemon priority and protection from the OOM killer, but not Caddy, whose end it survives", async () => {
    const standing = (name: string): Promise<string> =>
      host.must(`pid=$(pgrep --oldest --exact ${name}); ps -o ni=,oomadj=,unit=,slice= $pid | xargs`);
    const service = (): Promise<string> => host.must("systemctl show --property=MainPID,CPUWeight,OOMPolicy weft.service");
    const ORDINARY = /^0 0 weft-door-\w+\.scope system\.slice$/;
    await expect.poll(() => standing("weft"), WAITING).toMatch(/^-10 -?\d+ weft\.service -\.slice$/);
    expect(await standing("caddy")).toMatch(ORDINARY);
    const before = await service();
    expect(before.split("\n")).toEqual(expect.arrayContaining(["CPUWeight=3000", "OOMPolicy=continue"]));
    await host.must("sudo kill -9 $(pgrep --exact caddy)");
    await expect.poll(() => lan.visit(`https://${DOMAIN}/`), WAITING).toBe("hello 200");
    expect(await standing("caddy")).toMatch(ORDINARY);
    expect(await service()).toBe(before);
  });

  it("does so after `docker compose down` and `up`", async () => {
    await host.must("cd shop && docker compose down");
    expect(await lan.visit(`https://${DOMAIN}/`)).not.toBe("hello 200");
    await host.must("cd shop && docker compose up -d");
    await expectSiteAndMap();
  });

  it("does so after a reboot", async () => {
    await host.system.reboot();
    await expectSiteAndMap();
  });

  it("keeps a password through `docker compose down` and `up`", async () => {
    await host.must("echo secret > password && weft service update --password-add ann=@password shop/web");
    await host.must("cd shop && docker compose down");
    // Compose doesn't wait until the daemon has read Docker's list again.
    await expect.poll(() => host.must("weft project ls"), WAITING).toMatch(/^shop +dormant +web +1 password$/m);
    await host.must("cd shop && docker compose up -d");
    await expectSite(lan);
  });

  it("is gone after `docker compose down`", async () => {
    await host.must("cd shop && docker compose down");
    await expect.poll(() => host.must("weft domain ls; weft ps; weft network ls"), WAITING).not.toMatch(/shop|docker|door/);
    await host.must("weft project rm shop");
    expect(await host.must("weft project ls -q")).toBe("");
  });
});

describe("programs in sandboxes", () => {
  const pingServer = (): Promise<string> => host.must("sudo weft run --rm --network lab -- ping -c 1 -w 10 server");

  it("reach each other on a network", async () => {
    await host.must("weft network create lab");
    await host.must("sudo weft run -d --name server --network lab --publish 8090:80 -- sleep 4321");
    expect(await pingServer()).toContain("bytes from server");
  });

  it("keep running when the service restarts", async () => {
    const daemon = (): Promise<string> => host.must("systemctl show --property=MainPID weft.service");
    const program = (): Promise<string> => host.must("pgrep --full '^sleep 4321'");
    const [daemonBefore, programBefore] = [await daemon(), await program()];
    await host.must("sudo systemctl restart weft.service");
    expect(await daemon()).not.toBe(daemonBefore);
    expect(await program()).toBe(programBefore);
    expect(await pingServer()).toContain("bytes from server");
  });
});

describe.each([
  { where: "a single host", driver: "bridge", command: "true" },
  // Networks that were bridges would stay so.
  { where: "a cluster's manager", driver: "overlay", command: "sudo weft cluster init && weft project rm front other" },
])("Docker's containers on $where", ({ driver, command }) => {
  let before: readonly string[];
  /** Returns what containers and their networks could leave behind. */
  const state = (): Promise<string[]> => Promise.all([host.must("weft network ls -q"), host.must("weft sandbox ls -q"), interfaces()]);
  /** It is Docker's own way out, which Docker keeps. */
  const removeGateway = (): Promise<string> => host.must("docker network rm --force docker_gwbridge");
  const ping = (from: string, to: string, waitS = 10): ReturnType<StockMachine["type"]> =>
    host.type(`docker exec ${from} ping -c 1 -W ${waitS} ${to}`);

  beforeAll(async () => {
    await host.must(command);
    await removeGateway();
    before = await state();
    await host.must(`set -e
      docker network create -d weft --subnet 10.82.0.0/24 front
      docker network create -d weft --subnet 10.83.0.0/24 other
      docker run -d --name web --network front --ip 10.82.0.10 -p 8080:80 nginx
      docker run -d --name client --network front busybox
      docker run -d --name stranger --network other busybox`);
  });

  it(`reach each other by name, through Weft's ${driver}`, async () => {
    expect(await ping("client", "web")).toMatchObject({ code: 0, output: expect.stringContaining("from 10.82.0.10") });
    expect(await ping("web", "client")).toMatchObject({ code: 0 });
    const names = async (): Promise<string[]> => (await host.must("weft ps --format '{{.Name}} {{.Engine}}'")).split("\n").sort();
    await expect
      .poll(names)
      .toEqual(["client docker", "server", "stranger docker", "web docker"].map((row) => expect.stringMatching(`^${row} *$`)));
    expect(await host.must("weft network inspect --format '{{.Driver}}' front")).toBe(driver);
  });

  it("keep out a container of another network", async () => {
    expect(await ping("stranger", INTERNET)).toMatchObject({ code: 0 });
    expect((await ping("stranger", "10.82.0.10", 2)).output).toContain("1 packets transmitted, 0 packets received");
  });

  it("can have NET_ADMIN and join a bridge, which the daemon doesn't take for a restart", async () => {
    const handovers = (): Promise<string> => host.must("sudo journalctl -u weft.service | grep 'until the next daemon' | wc -l");
    const before = await handovers();
    await host.must("docker network create side && docker run -d --name vpn --network front --cap-add NET_ADMIN busybox");
    await host.must("docker network connect side vpn && docker rm -f vpn && docker network rm side");
    expect(await handovers()).toBe(before);
  });

  it("publish a port", async () => {
    await expect.poll(() => lan.visit(`http://${host.address}:8080/`)).toBe("hello 200");
  });

  it("pass Docker's firewall with Weft's own ports and outbound traffic, after the rules of others", async () => {
    const forward = (): Promise<string> => host.must("sudo iptables -S FORWARD");
    const answer = (): Promise<string> => lan.visit(`http://${host.address}:8081/`, "--max-time", "2");
    await host.must("docker network create -d weft -o weft.driver=bridge -o weft.gateway=true own");
    await host.must("docker run -d --name site --network own -p 8081:80 nginx");
    expect(await forward()).toMatch(/^-P FORWARD DROP.*-j WEFT-FORWARD$/s);
    expect(await ping("site", INTERNET)).toMatchObject({ code: 0 });
    await expect.poll(answer).toBe("hello 200");
    await host.must(`sudo iptables -A FORWARD -s ${ROUTER} -j DROP`);
    expect(await diagnosed(host, ...BLOCKED)).toEqual([]);
    await expect.poll(forward).toMatch(/-j DROP\n-A FORWARD -j WEFT-FORWARD$/);
    expect(await answer()).toContain("timed out");
    await host.must(`sudo iptables -D FORWARD -s ${ROUTER} -j DROP && docker rm -f site && docker network rm own`);
  });

  it("leave nothing behind when they and their networks are removed", async () => {
    for (const [at, part] of (await state()).entries()) expect(part).not.toBe(before[at]);
    await host.must("docker rm -f web client stranger && docker network rm front other");
    await removeGateway();
    expect(await state()).toEqual(before);
  });
});

it("leaves nothing behind when the packages are purged, and no program of a sandbox", async () => {
  const files = async (): Promise<string[]> =>
    (await host.system.changedPaths()).filter((path) => /^(?!\/var\/log\/|\/home\/).*weft/.test(path));
  await host.install("nftables");
  expect(await host.must("sudo nft list ruleset")).toContain("8090");
  expect(await files()).toEqual(
    expect.arrayContaining(["/usr/bin/weft", "/usr/lib/weft/bin/caddy", "/etc/weft/weft.json", "/var/lib/weft"]),
  );
  await host.must("sudo apt purge --yes weft weft-caddy");
  expect(await host.system.run("pgrep", "--list-full", "--full", "sleep 4321|/usr/lib/weft")).toEqual({ code: 1, output: "" });
  expect({ addresses: await addresses(), routes: await routes(), interfaces: await interfaces(), firewall: await firewall() }).toEqual(
    stock,
  );
  expect(await files()).toEqual([]);
  expect(await host.must("sudo find /run -name '*weft*'")).toBe("");
});
