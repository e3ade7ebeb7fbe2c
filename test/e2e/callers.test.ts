// Sandboxes that are called by those whom `--ingress` names, and by nobody else: by their addresses, and by published ports.
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { CLIENT, SERVER } from "../support/traffic/echo-programs.ts";

const lab = new Lab();
let host: Host;
let outside: Host;
let daemon: Daemon;
const LAN = "10.99.0.1";
const CLIENT_OUTSIDE = "10.99.0.2";

beforeAll(async () => {
  [host, outside] = [await lab.host("h"), await lab.host("out")];
  await lab.wire([host, "eth0", `${LAN}/24`], [outside, "eth0", `${CLIENT_OUTSIDE}/24`]);
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.81.0.0/24", "--ipv6", "--subnet", "fd81::/64", "lab");
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

const serve = async (name: string, ...options: string[]): Promise<void> => {
  await daemon.must("run", "-d", "--name", name, "--network", "lab", ...options, "--", "python3", "-c", SERVER, "5432");
  await eventually(`${name} serves`, async () => (await daemon.must("logs", name)).includes("serving"));
};
const from = async (sandbox: string, ...places: string[]): Promise<string[]> =>
  (await daemon.must("exec", sandbox, "--", "python3", "-c", IMPATIENT, ...places)).split("\n");
const fromHost = async (one: Host, ...places: string[]): Promise<string[]> =>
  (await one.must(["python3", "-c", IMPATIENT, ...places])).trim().split("\n");

const REFUSED = "[Errno 113] No route to host";
const SILENCE = "timed out";
/** For those who get no answer. */
const IMPATIENT = CLIENT.replace("int(port)), 5)", "int(port)), 1)");

test("a sandbox is called by whom it names, at the port that it names", async () => {
  await serve("db", "--ingress", "web:5432", "-p", "5432:5432");
  for (const name of ["web", "other"]) await daemon.must("sandbox", "create", "--network", "lab", name);
  expect(await from("web", "db:5432", "db:22")).toEqual(["yes", REFUSED]);
  expect(await from("other", "db:5432")).toEqual([REFUSED]);
  // It calls whom it likes.
  await serve("cache");
  expect(await from("db", "cache:5432")).toEqual(["yes"]);
  const { Ingress } = JSON.parse(await daemon.must("inspect", "db"))[0];
  expect(Ingress).toEqual(["web:5432"]);
});

test("published ports are no way round, and this host's programs always call", async () => {
  const places = [`${LAN}:5432`, "127.0.0.1:5432"];
  expect(await fromHost(host, ...places)).toEqual(["yes", "yes"]);
  expect(await fromHost(outside, `${LAN}:5432`)).toEqual([SILENCE]);
  expect(await from("other", `${LAN}:5432`)).toEqual([SILENCE]);
  await daemon.must("network", "create", "--subnet", "10.82.0.0/24", "elsewhere");
  await daemon.must("sandbox", "create", "--network", "elsewhere", "stranger");
  expect(await from("stranger", `${LAN}:5432`)).toEqual([SILENCE]);
  await serve("open", "--ingress", `${CLIENT_OUTSIDE}:5432`, "-p", "5433:5432");
  await serve("everybody", "-p", "5434:5432");
  // Docker gives its containers the address of the interface by which they leave.
  const container = await lab.host("container");
  await lab.wire([host, "docker1", "172.30.0.1/24"], [container, "eth0", "172.30.0.2/24"]);
  await container.ip("route add default via 172.30.0.1");
  const chain = `chain post { type nat hook postrouting priority 100; ip saddr 172.30.0.0/24 oifname != "docker1" masquerade; }`;
  await host.must(["nft", `table ip engine { ${chain}; }`]);
  await eventually("it gets through the host", async () => (await fromHost(container, `${LAN}:5434`))[0] === "yes");
  expect(await fromHost(container, `${LAN}:5433`, `${LAN}:5432`)).toEqual([SILENCE, SILENCE]);
  await host.must(["nft", "delete table ip engine"]);
  expect(await fromHost(outside, `${LAN}:5433`)).toEqual(["yes"]);
  expect(await from("web", "open:5432")).toEqual([REFUSED]);
});

test("a name that gets another address takes its permission along, and leaves none behind", async () => {
  const address = async (name: string): Promise<string> =>
    JSON.parse(await daemon.must("inspect", name))[0].NetworkSettings.Networks.lab.IPAddress;
  const before = await address("web");
  await daemon.must("rm", "web");
  await daemon.must("sandbox", "create", "--network", `lab,ip=${before}`, "heir");
  expect(await from("heir", "db:5432")).toEqual([REFUSED]);
  await daemon.must("sandbox", "create", "--network", "lab", "web");
  expect(await from("web", "db:5432")).toEqual(["yes"]);
  await daemon.must("sandbox", "create", "--network", "lab,alias=web", "second");
  expect(await from("second", "db:5432")).toEqual(["yes"]);
});

test("all that holds after a crash and after an upgrade", async () => {
  for (const again of [() => daemon.killWeft().then(() => daemon.start()), () => daemon.replace()]) {
    await again();
    expect(await from("web", "db:5432")).toEqual(["yes"]);
    expect(await from("other", "db:5432")).toEqual([REFUSED]);
    expect(await fromHost(host, `${LAN}:5432`)).toEqual(["yes"]);
  }
});

test("a network's list holds beside those of its sandboxes", async () => {
  await daemon.must("network", "create", "--subnet", "10.83.0.0/24", "-o", "weft.ingress=web,api", "guarded");
  const run = ["run", "-d", "--network", "guarded"];
  await daemon.must(...run, "--name", "db2", "--ingress", "api", "--", "python3", "-c", SERVER, "5432");
  await daemon.must(...run, "--name", "db3", "--", "python3", "-c", SERVER, "5432");
  for (const name of ["db2", "db3"]) await eventually(`${name} serves`, async () => (await daemon.must("logs", name)).includes("serving"));
  await daemon.must("network", "connect", "guarded", "web");
  await daemon.must("sandbox", "create", "--network", "guarded", "api");
  await daemon.must("network", "connect", "guarded", "other");
  const places = ["db2.guarded:5432", "db3.guarded:5432"];
  expect(await from("web", ...places)).toEqual([REFUSED, "yes"]);
  expect(await from("api", ...places)).toEqual(["yes", "yes"]);
  expect(await from("other", ...places)).toEqual([REFUSED, REFUSED]);
});

test("what names nobody is refused, and changes nothing", async () => {
  const before = await daemon.state();
  const refusal = async (list: string): Promise<string> =>
    (await daemon.cli(["sandbox", "create", "--network", "lab", "--ingress", list, "bad"])).stderr;
  expect(await refusal("github.com")).toMatch(/invalid ingress "github.com": clients outside can only be identified by address/);
  expect(await refusal("web:0")).toMatch(/ingress "web:0": use a port from 1 to 65535/);
  expect(await daemon.state()).toBe(before);
});
