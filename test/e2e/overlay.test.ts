// The core between hosts, with real traffic and few tools, so that it runs without root. Two daemons form a cluster over gRPC.
// A third has the kernel's VXLAN device as its peer.
// @needs namespaces
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, hostOnLink, joined } from "../support/topologies/cluster-hosts.ts";
import { kernelVtep } from "../support/topologies/kernel-vxlan.ts";
import { CLIENT, WATCHING_SERVER } from "../support/traffic/echo-programs.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

/** Its three bytes differ, so their order counts. */
const VNI = 0x12_34_56;
const MARK = Buffer.from("top secret words").toString("hex");

/** Waits on an interface of the switch for a frame of a large ping, says whether it can read MARK, and sends the frame again. */
const EAVESDROPPER = `
import socket, sys
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
s.setsockopt(263, 15, 1)  # PACKET_VNET_HDR keeps an unfinished checksum valid
s.bind((sys.argv[1], 3)); print("listening", flush=True)
while True:
    frame, (_, _, kind, *_) = s.recvfrom(65536)
    protocol = frame[33 if frame[22] == 8 else 30]
    if kind == socket.PACKET_OUTGOING and protocol != socket.IPPROTO_TCP and 900 < len(frame) < 1100: break
s.send(frame); print("readable" if bytes.fromhex("${MARK}") in frame else "opaque")`;

const lab = new Lab();
let link: Host;
let a: Daemon;
let b: Daemon;

beforeAll(async () => {
  const cluster = await joined(lab, 2);
  link = cluster.link;
  [a, b] = cluster.daemons as [Daemon, Daemon];
});
afterEach(() => Promise.all([a?.law(), b?.law()]));
afterAll(() => lab.dispose());

test("the kernel's VXLAN device and Weft understand each other, with IPv4 and IPv6 inside", async () => {
  const [ours, theirs] = [addressOf(2), addressOf(3)];
  const daemon = await Daemon.start(lab, await hostOnLink(lab, link, 2, "c"), { underlayAddress: ours });
  const subnets = ["--subnet", "10.40.0.0/24", "--ipv6", "--subnet", "fd40::/64"];
  await daemon.must(
    "network",
    "create",
    "-d",
    "overlay",
    ...subnets,
    "-o",
    `com.docker.network.driver.overlay.vxlanid_list=${VNI}`,
    "wire",
  );
  await daemon.must("peer", "add", "--network", "wire", theirs);
  await daemon.must("sandbox", "create", "--network", "wire,ip=10.40.0.2,ip6=fd40::2", "box");
  const box = await daemon.enter("box");
  const guest = await kernelVtep(lab, await hostOnLink(lab, link, 3, "kernel"), "guest", {
    vni: VNI,
    local: theirs,
    remote: ours,
    mtuBytes: 1300,
    guestAddresses: ["10.40.0.200/24", "fd40::200/64"],
    guestMac: "02:00:00:00:40:c8",
  });
  expect(await box.reaches("10.40.0.200")).toBe(true);
  await Promise.all([servers(lab, box), servers(lab, guest)]);
  for (const address of ["10.40.0.200", "fd40::200"]) await transfer(box, address, 5);
  for (const address of ["10.40.0.2", "fd40::2"]) await transfer(guest, address, 5);
  await daemon.law();
});

describe.each([
  { name: "plain", options: ["--opt", "encrypted=false"], subnet: "10.41.0", wire: "readable", replayed: 0 },
  { name: "secret", options: [], subnet: "10.42.0", wire: "opaque", replayed: 1 },
])("the cluster's network $name", ({ name, options, subnet, wire, replayed }) => {
  const address = `${subnet}.20`;
  let client: Host;
  let server: Host;

  const ask = async (sandbox: string, ...places: string[]): Promise<string[]> =>
    (await a.must("exec", sandbox, "--", "python3", "-c", CLIENT, ...places)).split("\n");

  beforeAll(async () => {
    await a.must("network", "create", "-d", "overlay", "--subnet", `${subnet}.0/24`, "--ipv6", ...options, name);
    await eventually("the worker knows the network", async () => (await b.cli(["network", "inspect", name])).code === 0);
    await b.must("sandbox", "create", "--network", `${name},ip=${address}`, `${name}-db`);
    await a.must("sandbox", "create", "--network", name, `${name}-app`);
    [client, server] = [await a.enter(`${name}-app`), await b.enter(`${name}-db`)];
    await Promise.all(["80", "81"].map((port) => lab.background(server, ["python3", "-c", WATCHING_SERVER, port]).until(/serving/)));
    await eventually("the other host is reached", () => client.reaches(address, [], 1));
  });

  test(`is ${wire} on the wire, and ESP refuses ${replayed} replayed packets`, async () => {
    const eavesdropper = lab.background(link, ["python3", "-c", EAVESDROPPER, "port1"]);
    await eavesdropper.until(/listening/);
    expect(await client.reaches(address, ["-s", "850", "-p", MARK], 1)).toBe(true);
    expect((await eavesdropper.until(/readable|opaque/))[0]).toBe(wire);
    await expect.poll(async () => (await b.drops())["esp-replayed"]).toBe(replayed);
  });

  test("carries TCP byte for byte, and resolves names of the other host", async () => {
    await servers(lab, server);
    const [{ NetworkSettings }] = await b.json("sandbox", "inspect", `${name}-db`);
    for (const one of [address, NetworkSettings.Networks[name].GlobalIPv6Address]) await transfer(client, one, 10);
    expect(await ask(`${name}-app`, `${name}-db:80`, `${name}-db:81`)).toEqual(["yes", "yes"]);
  });

  test("lets an allowlist open one port of the other host's sandbox", async () => {
    await a.must("sandbox", "create", "--network", name, "--egress", `${address}:80`, `${name}-agent`);
    await expect.poll(() => ask(`${name}-agent`, `${address}:80`)).toEqual(["yes"]);
    expect(await ask(`${name}-agent`, `${address}:81`)).toEqual(["[Errno 113] No route to host"]);
  });

  test("refuses an address that the other host has claimed", async () => {
    const outcome = await a.cli(["sandbox", "create", "--network", `${name},ip=${address}`, "twin"]);
    expect(outcome).toMatchObject({ code: 1, stderr: expect.stringContaining(address) });
  });
});
