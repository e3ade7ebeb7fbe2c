// Containers that Docker 29 or Compose 5 leave without a network or its settings, on a stock machine. Each has data in an anonymous
// volume, which all advice must keep.
// @needs stock:current
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { Lab } from "../support/hosts.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

const WAITING = { timeout: 90_000, interval: 500 };
const LATE_ADDRESS = "198.51.100.9";
const MAC = "02:00:00:77:00:53";

const lab = new Lab();
let host: StockMachine;

beforeAll(async () => {
  host = await StockMachine.boot(await StockLan.start(lab), "a", { suite: "current" });
  await host.installDocker();
  await host.installWeft();
});
afterEach(() => host.type("sudo systemctl stop other; cd shop && docker compose down -v -t 0 --remove-orphans"));
afterAll(() => lab.dispose());

const inProject = (command: string): Promise<string> => host.must(`cd shop && ${command}`);
const write = (project: object): Promise<void> => host.write("shop/compose.yaml", JSON.stringify(project));
const status = async (): Promise<Shown[]> => fromStatus(await host.must("sudo weft status --format json"));
const aboutShop = async (): Promise<string[]> => (await status()).filter(({ text }) => text.includes("shop")).map(({ code }) => code);
const inspected = (format: string, name = "shop-web-1"): Promise<string> => host.must(`docker inspect -f '${format}' ${name}`);
const networksOf = (name?: string): Promise<string> => inspected("{{range $name, $_ := .NetworkSettings.Networks}}{{$name}};{{end}}", name);
const follow = ({ steps }: Shown): Promise<string> => inProject(steps[0]!.text);
const SLOWLY = { timeoutMs: WAITING.timeout };

const WEB = { image: "nginx", restart: "unless-stopped", volumes: ["/data"] };
const FIXED = { ipv4_address: "10.77.0.53", aliases: ["www"], mac_address: MAC };
const SUBNET = { ipam: { config: [{ subnet: "10.77.0.0/24" }] } };

const withPort = (port: string, driver_opts: object = {}): object => ({
  services: { web: { ...WEB, ports: [port], networks: { default: FIXED } } },
  networks: { default: { driver: "weft", driver_opts, ...SUBNET } },
});

async function startWithData(project: object): Promise<void> {
  await write(project);
  await inProject("docker compose up -d && docker exec shop-web-1 sh -c 'echo first order > /data/orders'");
}

async function expectWhole(): Promise<void> {
  const format = "{{with .NetworkSettings.Networks.shop_default}}{{.IPAddress}} {{.MacAddress}} {{.Aliases}}{{end}}";
  expect(await inspected(format)).toBe(`10.77.0.53 ${MAC} [shop-web-1 web www]`);
  expect(await host.must("docker exec shop-web-1 cat /data/orders")).toBe("first order");
  await expect.poll(() => host.must("curl -s -m 3 10.77.0.53"), WAITING).toBe("hello");
  await expect.poll(aboutShop, WAITING).toEqual([]);
}

const expectPort = (): Promise<void> => expect.poll(() => host.lan.visit(`http://${host.address}:8080/`), WAITING).toBe("hello 200");

async function takePort(): Promise<void> {
  await host.must("sudo systemd-run --quiet --collect --unit other systemd-socket-activate -l 0.0.0.0:8080 true");
  await expect.poll(() => host.must("ss -ltn"), WAITING).toContain(":8080");
}

it("puts back the network that Docker drops at a busy port, with its settings", async () => {
  await startWithData(withPort("8080:80"));
  await inProject("docker compose stop -t 0");
  await takePort();
  expect((await host.type("cd shop && docker compose up -d")).output).toContain("already in use");
  await expect.poll(() => networksOf(), WAITING).toBe("shop_default;");
  await host.must("sudo systemctl stop other");
  await inProject("docker compose up -d");
  await expectPort();
  await expectWhole();
  expect(await host.must("sudo journalctl -u weft"), "Docker still has the fault").toContain("put back a network");
});

it("gives advice that works if it has refused the port itself", async () => {
  await write(withPort("8080:80", { "weft.gateway": "true" }));
  await takePort();
  expect((await host.type("cd shop && docker compose up -d")).code).not.toBe(0);
  await host.must("sudo systemctl stop other");
  await expectRemedy("container-refused", status, follow, SLOWLY);
  await host.must("docker exec shop-web-1 sh -c 'echo first order > /data/orders'");
  await expectPort();
  await expectWhole();
});

it("names a container whose address is missing at Docker's start, and starts it when the address has come", async () => {
  const address = (verb: string): Promise<string> => host.must(`sudo ip address ${verb} ${LATE_ADDRESS}/32 dev lo`);
  await address("add");
  await startWithData(withPort(`${LATE_ADDRESS}:8080:80`, { "weft.gateway": "true" }));
  await host.must("sudo systemctl stop docker");
  await address("del");
  await host.must("sudo systemctl start docker");
  const { remedy } = await expectRemedy("container-refused", status, () => address("add"), SLOWLY);
  expect(remedy).toContain("Weft tries again");
  await expect.poll(() => host.must(`curl -s -m 3 ${LATE_ADDRESS}:8080 || true`), WAITING).toBe("hello");
  await expectWhole();
});

/** Lets a start fail, and the next one follow before Weft can act, because it doesn't find Docker's API. */
async function startTooSoon(name: string): Promise<void> {
  await host.must(`docker stop -t 0 ${name}`);
  await takePort();
  await host.must("sudo mv /run/docker.sock /run/away.sock");
  try {
    const start = `docker -H unix:///run/away.sock start ${name}`;
    expect((await host.type(start)).output).toContain("already in use");
    await host.must(`sudo systemctl stop other && ${start}`);
  } finally {
    await host.must("sudo mv /run/away.sock /run/docker.sock");
  }
}

it("names a container that runs without one of its two networks", async () => {
  await startWithData({
    services: { web: { ...WEB, ports: ["8080:80"], networks: { default: FIXED, back: {} } } },
    networks: { default: { driver: "weft", ...SUBNET }, back: { driver: "weft", internal: true } },
  });
  await startTooSoon("shop-web-1");
  expect(await networksOf()).toBe("shop_back;");
  await expect
    .poll(async () => (await host.type("sudo weft doctor")).output, WAITING)
    .toMatch(/shop-web-1 runs without network\s+shop_default/);
  const { steps } = await expectRemedy("container-network-dropped", status, follow, SLOWLY);
  expect(steps[0]!.text).toBe("docker compose up -d --force-recreate --no-deps web");
  await expectPort();
  await expectWhole();
});

it("advises to connect a container that isn't Compose's", async () => {
  await host.must("docker network create -d weft plain && docker run -d --name single --network plain -p 8080:80 nginx");
  await host.must("docker exec single sh -c 'echo first order > /orders'");
  await startTooSoon("single");
  await expectRemedy("container-network-dropped", status, follow, SLOWLY);
  await expectPort();
  expect(await host.must("docker exec single cat /orders")).toBe("first order");
  await host.must("docker rm -f single");
});

it("names the containers that Compose has reconnected without their settings", async () => {
  const services = {
    web: { ...WEB, networks: { default: FIXED } },
    db: { image: "redis", networks: { front: { priority: 1 }, default: {} } },
    sidecar: { image: "adminer", network_mode: "service:web" },
    apart: { image: "nginx", networks: ["front"] },
  };
  await startWithData({ services, networks: { default: SUBNET, front: {} } });
  await write({ services, networks: { default: { driver: "weft", ...SUBNET }, front: {} } });
  await inProject("docker compose up -d");
  expect(await inspected("{{.NetworkSettings.Networks.shop_default.IPAddress}}")).not.toBe("10.77.0.53");
  await expect.poll(async () => (await host.type("sudo weft doctor")).output, WAITING).toMatch(/reconnected containers\s+shop-db-1/);
  const { steps } = await expectRemedy("container-settings-lost", status, follow, SLOWLY);
  expect(steps[0]!.text).toBe("docker compose up -d --force-recreate --no-deps db sidecar web");
  await expectWhole();
});

it("says nothing about what users do on purpose", async () => {
  const services = { web: WEB, db: { image: "redis" }, sidecar: { image: "adminer", network_mode: "service:web" } };
  await write({ services, networks: { default: { driver: "weft" } } });
  await inProject("docker compose up -d");
  // This network is younger than the first containers.
  const later = { image: "nginx", networks: ["back"] };
  await write({ services: { ...services, later }, networks: { default: { driver: "weft" }, back: { driver: "weft" } } });
  await inProject(`docker compose up -d && docker compose run -d db
    docker network connect shop_back shop-web-1
    docker network disconnect shop_default shop-web-1 && docker network connect shop_default shop-web-1
    docker network disconnect shop_default shop-db-1
    docker stop -t 0 shop-later-1 && docker network disconnect shop_back shop-later-1 && docker start shop-later-1`);
  // The new daemon has looked at all containers when it names this one.
  await host.must("sudo systemctl restart weft && docker run -d --name last --network shop_default --label weft.unheard=1 nginx");
  await expect.poll(async () => (await status()).map(({ code }) => code), WAITING).toContain("label-unknown");
  expect(await aboutShop()).toEqual([]);
  expect([await networksOf("shop-db-1"), await networksOf("shop-later-1")]).toEqual(["", ""]);
  await host.must("docker rm -f last");
});

it("gives the gateway's address in the ways that the manual names", async () => {
  await startWithData(withPort("8080:80"));
  expect(await host.must(`docker network inspect -f '{{(index .IPAM.Config 0).Gateway}}' shop_default`)).toBe("10.77.0.1");
  expect(await host.must("docker exec shop-web-1 ip route")).toContain("default via 10.77.0.1 ");
});
