// A grant and the front doors on its network, in a cluster where one door is on the session's host and one on another.
import { afterAll, beforeAll, expect, test } from "vitest";
import { bareAddress, bracketed } from "../../src/net/text.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, serving, startMember } from "../support/domains/door-hosts.ts";
import { type Background, Lab } from "../support/hosts.ts";
import { curl, forward, grant, sessions } from "../support/remote/forwarding.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";
import { join } from "../support/topologies/cluster-hosts.ts";

const lab = new Lab();
let a: Daemon;
let b: Daemon;
let server: SshServer;
let laptop: SshLaptop;
let early: Background;

const STATUS = ["-k", "-o", "/dev/null", "-w", "%{http_code}"];
const throughDoor = (port: number, name: string): Promise<string> =>
  curl(laptop, ...STATUS, "-p", "-x", `localhost:${port}`, "--noproxy", "", "--connect-to", "::door:443", `https://${name}/`);

beforeAll(async () => {
  const doors = await DoorHosts.start(lab, 2);
  await join(doors.cluster);
  [a, b] = doors.daemons as [Daemon, Daemon];
  await a.must("node", "update", "--door", "on", "b");
  server = await SshServer.start(lab, a);
  laptop = await SshLaptop.create(lab);
  await laptop.connect(server);
  for (const name of ["shop", "payroll"]) await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--ipv6", name);
  // The doors arrive after the session has got its allowlist.
  early = await forward(laptop, ["shop"], await grant(laptop, server, "anna", "--network", "shop"));
  for (const name of ["shop", "payroll"]) {
    await a.must("service", "create", "--network", name, "--domain", `${name}.internal,port=5000`, `${name}-web`);
    await startMember(a, `${name}-1`, `${name}-web`);
  }
  await serving(a, "door", "door-a", "door-b");
}, 300_000);
afterAll(() => lab.dispose());

test("the engine keeps a grant from all front doors, by IPv4 and IPv6", async () => {
  const addressesOf = async (daemon: Daemon, name: string): Promise<string[]> =>
    await eventually(`${name} is on shop`, async () => {
      const { endpoint } = (await daemon.sandbox(name)).endpoints.find(({ network }) => network!.name === "shop") ?? {};
      return endpoint ? [endpoint.ipv4, endpoint.ipv6].map(bareAddress) : null;
    });
  const addresses = [...(await addressesOf(a, "door-a")), ...(await addressesOf(b, "door-b"))];
  const statuses = async (sandbox: string): Promise<string[]> => {
    const inside = await a.enter(sandbox);
    const route = (address: string): string[] => ["--noproxy", "*", "--connect-to", `::${bracketed(address)}:`];
    return await Promise.all(addresses.map((one) => curl(inside, ...STATUS, ...route(one), "https://shop.internal/")));
  };
  await expect.poll(() => statuses("shop-1"), { timeout: 60_000 }).toEqual(["200", "200", "200", "200"]);
  expect(await statuses((await sessions(a))[0]!)).toEqual(["000", "000", "000", "000"]);
  expect(await throughDoor(9480, "payroll.internal")).toBe("000");
  await early.until(/a grant doesn't reach the front door: connect to the service itself, or ask for a grant with --to door:443\n/);
  expect(await curl(laptop, "http://shop-web.shop.localhost:9480")).toContain('"member":"shop-1"');
}, 120_000);

test("--to door:443 reaches the network's own private names, and not those of others", async () => {
  await forward(laptop, ["shop", "--port", "9490"], await grant(laptop, server, "ben", "--network", "shop", "--to", "door:443"));
  await expect.poll(() => throughDoor(9490, "shop.internal"), { timeout: 30_000 }).toBe("200");
  await expect.poll(() => throughDoor(9490, "payroll.internal"), { timeout: 30_000 }).toBe("403");
}, 120_000);

test("neither grant wakes the service of another network's private name", async () => {
  await a.must("service", "update", "--sleep", "1s,pause", "--wake-by", "203.0.113.7", "payroll-web");
  const state = (): Promise<string> => a.must("service", "ps", "--format", "{{.State}}", "payroll-web");
  await expect.poll(state, { timeout: 30_000 }).toBe("asleep");
  expect([await throughDoor(9480, "payroll.internal"), await throughDoor(9490, "payroll.internal")]).toEqual(["000", "403"]);
  expect(await state()).toBe("asleep");
}, 120_000);
