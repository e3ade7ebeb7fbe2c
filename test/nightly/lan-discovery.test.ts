// `weft.discover` and `--advertise`, with avahi on the LAN, on the host and in sandboxes.
// @needs partner:avahi partner:avahi:debian12
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Background, type Host, Lab, must } from "../support/hosts.ts";
import { EDITION, withPartner } from "../support/packages/partners.ts";
import { hostOnLan } from "../support/topologies/lan.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

const SSDP = ["/usr/bin/python3", fileURLToPath(new URL("../support/traffic/ssdp.py", import.meta.url))];
const WITH_AVAHI = await withPartner("avahi", EDITION ?? "debian12");
const SOON = { timeout: 30_000, interval: 200 };
const BUS = `<busconfig><listen>unix:path=/run/dbus/system_bus_socket</listen><policy context="default">
<allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`;
const lab = new Lab();
const avahis = new Map<string, Background>();
let host: Host;
let router: Host;
let daemon: Daemon;

/** Starts avahi with a bus of its own. It has the host name `name`, and announces a web server on each port. */
async function avahi(name: string, where: Host, ...ports: readonly number[]): Promise<void> {
  const script = `mount -t tmpfs run /run; mkdir /run/dbus; echo '${BUS}' >/run/bus.conf
    printf '[server]\\nhost-name=${name}\\n' >/run/avahi.conf
    dbus-daemon --config-file /run/bus.conf --fork
    mkdir /run/etc /run/work; mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work overlay /etc
    echo avahi:x:99:99::/:/bin/false >>/etc/passwd; echo avahi:x:99: >>/etc/group
    avahi-daemon -f /run/avahi.conf --no-drop-root --no-chroot --no-rlimits &
    ${ports.map((port) => `avahi-publish --no-fail -s ${name}-${port} _http._tcp ${port} &`).join("\n")}
    wait`;
  const program = lab.background(where, [...WITH_AVAHI, "unshare", "--pid", "--kill-child", "sh", "-ec", script]);
  lab.defer(() => program.end("SIGKILL"));
  avahis.set(name, program);
  await program.until(/Server startup complete/);
}

/** The web servers that an avahi finds, apart from its own: "NAME ADDRESS PORT". */
async function foundBy(name: string): Promise<string[]> {
  const text = await must(["nsenter", "--mount", "-t", String(avahis.get(name)!.child.pid), "avahi-browse", "-lrpt", "_http._tcp"]);
  const rows = text.split("\n").map((line) => line.split(";"));
  return [...new Set(rows.filter(([kind]) => kind === "=").map((row) => `${row[3]} ${row[7]} ${row[8]}`))].sort();
}

const namesFoundBy = async (name: string): Promise<string[]> => [...new Set((await foundBy(name)).map((row) => row.split(" ")[0]!))];

beforeAll(async () => {
  ({ host, router } = await hostOnLan(lab));
  await avahi("host", host, 81);
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "-o", "weft.discover=lan", "--subnet", "10.80.0.0/24", "--ipv6", "home");
  await daemon.must("network", "create", "--subnet", "10.81.0.0/24", "shop");
  await daemon.must("sandbox", "create", "--network", "home,ip=10.80.0.5", "-p", "8080:80", "player");
  await daemon.must("sandbox", "create", "--network", "shop,ip=10.81.0.5", "stranger");
  const [player, stranger] = (await daemon.enterAll("player", "stranger")) as [Host, Host];
  await Promise.all([avahi("printer", router, 631), avahi("player", player, 80, 82), avahi("stranger", stranger)]);
  await lab.background(router, [...SSDP, "device", "10.70.0.1", "http://10.70.0.1:49000/tv.xml"]).until(/ready/);
  await lab.background(player, [...SSDP, "device", "10.80.0.5", "http://10.80.0.5/player.xml"]).until(/ready/);
}, 120_000);
afterAll(() => lab.dispose());

const search = async (from: Host, address: string): Promise<string> => (await from.must([...SSDP, "search", address])).trim();

test("programs on the network find the LAN's devices, and those on others don't", async () => {
  await expect.poll(() => namesFoundBy("player"), SOON).toContain("printer-631");
  expect(await foundBy("player")).toContainEqual(expect.stringMatching(/^printer-631 (10\.70\.0\.1|fd70::1) 631$/));
  expect(await search(await daemon.enter("player"), "10.80.0.5")).toBe("http://10.70.0.1:49000/tv.xml");
  expect(await namesFoundBy("stranger")).not.toContain("printer-631");
  expect(await search(await daemon.enter("stranger"), "10.81.0.5")).toBe("");
});

test("the LAN finds the host's own services, and no sandbox", async () => {
  expect(await namesFoundBy("printer")).toEqual(["host-81"]);
  expect(await search(router, "10.70.0.1")).toBe("");
  expect(await router.must(["dig", "+short", "-p", "5353", "@10.70.0.9", "host.local"])).toBe("10.70.0.9\n");
});

test("with --advertise, the LAN finds the published ports at the host's address", async () => {
  await daemon.must("sandbox", "update", "--advertise", "player");
  await expect.poll(() => namesFoundBy("printer"), SOON).toEqual(["host-81", "player-80"]);
  for (const row of (await foundBy("printer")).filter((one) => one.startsWith("player")))
    expect(row).toMatch(/ (10\.70\.0\.9|fd70::9) 8080$/);
  expect(await search(router, "10.70.0.1")).toBe("http://10.70.0.9:8080/player.xml");
  for (const program of avahis.values()) expect(program.stderr).not.toMatch(/conflict/i);
});

test("another such network sees what the LAN sees, and reaches it there", async () => {
  await daemon.must("network", "create", "-o", "weft.discover=lan", "--subnet", "10.82.0.0/24", "--ipv6", "garden");
  await daemon.must("sandbox", "create", "--network", "garden,ip=10.82.0.5", "hub");
  const [player, hub] = (await daemon.enterAll("player", "hub")) as [Host, Host];
  const capture = await LinkCapture.start(lab, hub, "eth0");
  await avahi("hub", hub, 83);
  await expect.poll(() => namesFoundBy("hub"), SOON).toEqual(expect.arrayContaining(["player-80", "printer-631"]));
  expect(await namesFoundBy("hub")).not.toContain("player-82");
  expect(await namesFoundBy("player")).not.toContain("hub-83");
  const senders = await fieldsOf(await capture.stop(), "mdns && dns.flags.response==1", ["ip.src", "ipv6.src"]);
  expect(senders.map((row) => row.join(""))).toEqual(expect.arrayContaining(["10.70.0.1", "10.70.0.9", "fd70::1", "fd70::9"]));
  lab.background(player, ["python3", "-m", "http.server", "--directory", "/usr/share/doc", "80"]);
  await expect.poll(async () => (await hub.execute(["curl", "-sfo", "/dev/null", "-m", "2", "http://10.70.0.9:8080/"])).code, SOON).toBe(0);
});

test("--ingress leaves only SSDP's searches, if it allows the LAN, and the user is warned", async () => {
  const warning = "mDNS and SSDP don't work for closed on network home, because --ingress blocks its incoming multicast";
  const created = await daemon.cli(["sandbox", "create", "--network", "home,ip=10.80.0.7", "--ingress", "10.70.0.0/24", "closed"]);
  expect(created.stderr).toContain(warning);
  const closed = await daemon.enter("closed");
  const capture = await LinkCapture.start(lab, closed, "eth0");
  await avahi("closed", closed);
  expect(await namesFoundBy("closed")).toEqual([]);
  expect(await search(closed, "10.80.0.7")).toBe("http://10.70.0.1:49000/tv.xml");
  expect(await fieldsOf(await capture.stop(), "mdns && ip.src==10.70.0.1", ["frame.number"])).toEqual([]);

  expect(await daemon.must("status")).toContain(warning);
  expect((await daemon.cli(["sandbox", "update", "--ingress", "player", "closed"])).stderr).toContain(warning);
  expect(await search(closed, "10.80.0.7")).toBe("http://10.80.0.5/player.xml");

  expect((await daemon.cli(["sandbox", "update", "--no-ingress", "closed"])).stderr).not.toContain(warning);
  await expect.poll(() => namesFoundBy("closed"), SOON).toContain("printer-631");
  expect(await daemon.must("status")).not.toContain(warning);
  expect((await daemon.cli(["sandbox", "update", "--egress", "10.70.0.0/24", "closed"])).stderr).toContain("its outgoing multicast");
  expect(await search(closed, "10.80.0.7")).toBe("");
  await daemon.must("network", "disconnect", "home", "closed");
  expect((await daemon.cli(["network", "connect", "home", "closed"])).stderr).toContain("its outgoing multicast");
  await avahis.get("closed")!.end("SIGKILL");
  await daemon.must("rm", "-f", "closed");
});

test("a sandbox on two such networks doesn't hear itself", async () => {
  await daemon.must("network", "connect", "--ip", "10.82.0.6", "garden", "player");
  const player = await daemon.enter("player");
  await expect.poll(() => search(player, "10.82.0.6"), SOON).toBe("http://10.70.0.1:49000/tv.xml");
  await expect.poll(() => foundBy("hub"), SOON).toContainEqual(expect.stringMatching(/^player-82 /));
  for (const program of avahis.values()) expect(program.stderr).not.toMatch(/conflict/i);
  await daemon.must("network", "disconnect", "garden", "player");
});

test("discovery goes on after a restart, and follows the host's address", async () => {
  await daemon.killWeft().then(() => daemon.start());
  await host.ip("address delete 10.70.0.9/24 dev eth0\naddress add 10.70.0.19/24 dev eth0\nroute replace default via 10.70.0.1");
  await expect.poll(() => search(router, "10.70.0.1"), SOON).toBe("http://10.70.0.19:8080/player.xml");
});

test("a program that keeps a port to itself is named by the advised command", async () => {
  await daemon.sigterm();
  await lab.background(host, [...SSDP, "device", "10.70.0.19", "http://10.70.0.19/"]).until(/ready/);
  await daemon.start();
  await expect.poll(() => daemon.must("status"), SOON).toContain("`ss -lnup sport = :1900`");
  expect(await host.must(["sh", "-c", "ss -lnup sport = :1900"])).toContain("python3");
});
