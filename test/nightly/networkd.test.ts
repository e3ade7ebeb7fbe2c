// systemd-networkd beside Weft: when it configures an interface again, it removes Weft's routes, and when it takes one down, the address too.
// The routes are there again soon. It leaves Weft's interfaces alone, even if it should configure everything.
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import type { SystemdHost } from "../support/stock/systemd-host.ts";
import { formCluster } from "../support/weft-host.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const SUBNETS = { pods: "10.244.0.0/16", shop: "10.2.0.0/24" } as const;

const lab = new Lab();
let a: SystemdHost;
let b: SystemdHost;

/** In the kernel's words, without what changes by itself. */
const routes = async (): Promise<string[]> =>
  (await a.must("ip", "route", "show")).split("\n").flatMap((line) => (/^(unreachable )?10\./.test(line) ? line.trim() : []));

const ping = async (sandbox: string, to: string): Promise<boolean> =>
  (await a.run("weft", "exec", sandbox, "ping", "-c", "1", "-W", "1", to)).code === 0;

beforeAll(async () => {
  const lan = await StockLan.start(lab);
  const machines = await Promise.all([StockMachine.boot(lan, "a"), StockMachine.boot(lan, "b")]);
  await Promise.all(machines.map((machine) => machine.installWeft()));
  await formCluster(machines[0].address, ...machines);
  [a, b] = [machines[0].system, machines[1].system];
  for (const [name, subnet] of Object.entries(SUBNETS)) {
    await a.must("weft", "network", "create", "-d", name === "pods" ? "routed" : "overlay", "--subnet", subnet, name);
    await eventually("host b has the network", async () => (await b.run("weft", "network", "inspect", name)).code === 0);
    await a.must("weft", "sandbox", "create", "--network", name, `${name}-a`);
    await b.must("weft", "sandbox", "create", "--network", name, `${name}-b`);
  }
});
afterAll(() => lab.dispose());

it("brings its routes back, and no others", async () => {
  // The whole range goes over the link itself, which networkd manages.
  await eventually("the range of b is reached directly", async () =>
    (await routes()).some((line) => /^10\.244\.\d+\.0\/24 via 192\.0\.2\.2 dev eth0 proto 87/.test(line)),
  );
  const before = await routes();
  for (let round = 1; round <= 3; round++) {
    await a.must("ip", "route", "add", "198.51.100.0/24", "via", "192.0.2.254");
    const monitor = lab.background(a.network, ["ip", "monitor", "route"]);
    await a.must("systemctl", "restart", "systemd-networkd");
    await a.must("networkctl", "reconfigure", "eth0");
    await monitor.until(/Deleted 10\.244\./);
    if (round === 3) {
      await a.must("networkctl", "down", "eth0");
      await monitor.until(/Deleted local 192\.0\.2\.1 /);
      await a.must("networkctl", "up", "eth0");
    }
    await eventually("Weft's routes are back", async () => JSON.stringify(await routes()) === JSON.stringify(before), 20_000);
    for (const name of Object.keys(SUBNETS)) await eventually(`${name} goes on`, () => ping(`${name}-a`, `${name}-b`));
    expect(await a.must("ip", "route", "show", "198.51.100.0/24")).toBe("");
    await monitor.end();
  }
});

it("doesn't configure Weft's interfaces", async () => {
  await a.must("sh", "-c", "printf '[Match]\\nType=ether\\n[Network]\\nDHCP=yes\\n' > /etc/systemd/network/everything.network");
  await a.must("ip", "link", "add", "lan0", "type", "veth", "peer", "name", "lan1");
  await a.must("systemctl", "restart", "systemd-networkd");
  const setups = async (): Promise<ReadonlyMap<string, string>> =>
    new Map(
      (await a.must("networkctl", "list", "--no-legend")).split("\n").map((line) => [line.split(/ +/).at(-4)!, line.split(/ +/).at(-1)!]),
    );
  await eventually("others are configured", async () => (await setups()).get("lan0") === "configuring");
  const own = [...(await setups())].filter(([name]) => /^(weft|wf|br-|ov-|rt-)/.test(name));
  expect(own.length).toBeGreaterThan(1);
  expect(new Set(own.map(([, setup]) => setup))).toEqual(new Set(["unmanaged"]));
});
