// A site sleeps on host b of a cluster. Visitors come from the internet through host a, to its domain and to its published port.
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { DoorHosts, SITE, startMember, visitorAddress } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { fallenAsleep } from "../support/sleep/sleepers.ts";
import { addressOf, join } from "../support/topologies/cluster-hosts.ts";

const NAME = "wiki.example.com";
/** Longer than a door waits for a member that doesn't sleep. */
const START_S = 4;

const lab = new Lab();
let doors: DoorHosts;

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 2);
  await join(doors.cluster);
  const [a, b] = doors.daemons;
  await doors.point(NAME, addressOf(0));
  await a!.must("network", "create", "-d", "overlay", "--ipv6", "shop");
  await a!.must("service", "create", "--network", "shop", "--domain", `${NAME},port=5000`, "-p", "8080:5000", "wiki");
  await eventually("host b has the service", async () => (await b!.cli(["service", "inspect", "wiki"])).code === 0);
  const program = ["sh", "-c", `sleep ${START_S}; exec "$@"`, "sh", process.execPath, SITE, "wiki-1", "5000"];
  await b!.must("run", "-d", "--name", "wiki-1", "--service", "wiki", "--", ...program);
  await doors.opened(addressOf(0), `https://${NAME}/`);
  await a!.must("service", "update", "--sleep", "1s", "wiki");
}, 180_000);
afterAll(() => lab.dispose());

it("wakes it for a visitor of its domain, which counts as open in the meantime", async () => {
  const [a, b] = doors.daemons;
  await fallenAsleep(b!, "wiki-1");
  expect(await a!.must("domain", "ls", "--format", "{{.Open}}")).toBe("true");
  expect(await doors.visit(addressOf(0), `https://${NAME}/`, "-d", "once")).toMatchObject({ member: "wiki-1", method: "POST" });
});

it("shows which visitor has woken it, and the last one", async () => {
  const [a, b] = doors.daemons;
  await fallenAsleep(b!, "wiki-1");
  await a!.must("service", "update", "--sleep", "1h", "wiki");
  await expect.poll(() => a!.must("service", "ps", "wiki")).toContain("asleep for");
  await doors.visit(addressOf(0), `https://${NAME}/secret-path`, "-b", "secret-cookie=1");
  await doors.visit("fd79::1", `https://${NAME}/`);
  await expect.poll(() => a!.must("service", "ps", "wiki")).toContain(`woken by door-a for ${visitorAddress()}, last visitor fd79::100`);
  const files = await a!.host.must(["sh", "-c", `cat ${a!.stateDir}/doors/*/visits.log`]);
  expect(`${files}${await a!.must("logs", "door-a")}`).not.toContain("secret-");
  await a!.must("service", "update", "--sleep", "1s", "wiki");
});

it("answers a monitor without waking it or keeping it awake, and tells it of a failure", async () => {
  const [a, b] = doors.daemons;
  const monitor = (): Promise<string> => doors.status(addressOf(0), `https://${NAME}/.well-known/weft-health`);
  const state = (): Promise<string> => b!.must("service", "ps", "--format", "{{.State}}", "wiki");
  await doors.visit(addressOf(0), `https://${NAME}/`);
  await expect.poll(async () => [await monitor(), await state()], { timeout: 30_000 }).toEqual([expect.stringMatching(/^200/), "asleep"]);
  await fallenAsleep(b!, "wiki-1");
  expect([await monitor(), await state()]).toEqual(["200 The service is serving or asleep.", "asleep"]);
  await a!.must("service", "update", "--domain-add", `${NAME},port=5002`, "wiki");
  await expect.poll(monitor, { timeout: 30_000 }).toMatch(/^503/);
  await a!.must("service", "update", "--domain-add", `${NAME},port=5000`, "wiki");
  await expect.poll(monitor, { timeout: 30_000 }).toMatch(/^200/);
});

it("wakes it at its published port only for clients in --wake-by", async () => {
  const [a, b] = doors.daemons;
  await fallenAsleep(b!, "wiki-1");
  const url = "http://wiki:8080/";
  // The code with which curl reports a refused connection.
  expect((await doors.curl(addressOf(0), url)).code).toBe(7);
  await a!.must("service", "update", "--wake-by", visitorAddress(), "wiki");
  expect(await doors.visit(addressOf(0), url)).toMatchObject({ member: "wiki-1" });
});

it("lets only the visitors in --wake-by wake it by its domain, and serves all while it is awake", async () => {
  const [a, b] = doors.daemons;
  const text = async (): Promise<string> => (await doors.curl(addressOf(0), `https://${NAME}/`)).stdout;
  await a!.must("service", "update", "--wake-by", "203.0.113.77", "wiki");
  await fallenAsleep(b!, "wiki-1");
  // Waits for the door.
  await a!.must("service", "update", "--sleep", "1h", "--domain-add", "other.internal", "wiki");
  expect(await text()).toContain(`your address ${visitorAddress()} can't wake it`);
  expect(await b!.must("ps", "--format", "{{.Name}}", "-f", "status=asleep")).toBe("wiki-1");
  await a!.must("run", "--rm", "--network", "shop", "--", "curl", "-sf", "--noproxy", "*", "http://wiki:5000/");
  await expect.poll(text, { timeout: 30_000 }).toContain('"wiki-1"');
  await a!.must("service", "update", "--sleep", "1s", "--wake-by", visitorAddress(), "wiki");
  await fallenAsleep(b!, "wiki-1");
  expect(await doors.visit(addressOf(0), `https://${NAME}/`)).toMatchObject({ member: "wiki-1" });
});

it("wakes it when another service's visitor has to be checked by it", async () => {
  const [a, b] = doors.daemons;
  await a!.must("service", "create", "--network", "shop", "--domain", "shop.example.com,port=5000", "web");
  await startMember(a!, "web-1", "web");
  await doors.point("shop.example.com", addressOf(0));
  await doors.opened(addressOf(0), "https://shop.example.com/");
  await a!.must("node", "update", "--deploy", "on", "b");
  await a!.must("service", "update", "--auth", "http://wiki:5000/verify", "web");
  await fallenAsleep(b!, "wiki-1");
  expect(await doors.visit(addressOf(0), "https://shop.example.com/", "-b", "in=1")).toMatchObject({ headers: { "remote-user": "bert" } });
});
