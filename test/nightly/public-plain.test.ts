// Hosts with globally routable addresses, on a link between namespaces: nothing crosses it in the clear unless a user has asked for that.
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { clusterHosts, hostOnLink } from "../support/topologies/cluster-hosts.ts";
import { LinkCapture } from "../support/traffic/link-capture.ts";

const A = "100.0.0.1";
const B = "100.0.0.2";
const SECRET = "top-secret";

const lab = new Lab();
let link: Host;
let a: Daemon;
let b: Daemon;

/** Sends pings that repeat the secret from a to b, and reports whether the link shows it. */
async function isReadable(network: string): Promise<boolean> {
  await eventually("b knows the network", async () => (await b.cli(["network", "inspect", network])).code === 0);
  await b.must("sandbox", "create", "--network", network, "server");
  const [{ NetworkSettings }] = await b.json("sandbox", "inspect", "server");
  const capture = await LinkCapture.start(lab, link, "port1");
  const ping = ["ping", "-c", "1", "-w", "20", "-p", Buffer.from(SECRET).toString("hex"), NetworkSettings.Networks[network].IPAddress];
  await a.must("run", "--rm", "--network", network, "--", ...ping);
  await b.must("rm", "-f", "server");
  return readFileSync(await capture.stop()).includes(SECRET);
}

beforeAll(async () => {
  ({ link } = await clusterHosts(lab, 0));
  const start = async (name: string, index: number, address: string): Promise<Daemon> =>
    Daemon.start(lab, await hostOnLink(lab, link, index, name, [`${address}/24`]), {
      nodeName: name,
      args: ["--underlay-address", address],
    });
  [a, b] = await Promise.all([start("a", 0, A), start("b", 1, B)]);
});
afterAll(() => lab.dispose());

it.each(["the peer", "the network"])("uses a static peer's key file if %s comes first", async (first) => {
  const key = await a.must("cluster", "keys", "new");
  for (const [daemon, other, range] of [[a, B, "10.2.0.64/26"] as const, [b, A, "10.2.0.128/26"] as const]) {
    const addPeer = async () =>
      expect(await daemon.cli(["peer", "add", "--key-file", "-", other], { input: key })).toMatchObject({ code: 0 });
    if (first === "the peer") await addPeer();
    await daemon.must("network", "create", "-d", "overlay", "--subnet", "10.2.0.0/24", "--ip-range", range, "pair");
    if (first === "the network") await addPeer();
  }
  expect(await isReadable("pair")).toBe(false);
  for (const daemon of [a, b]) {
    await daemon.must("network", "rm", "pair");
    await daemon.must("peer", "rm", daemon === a ? B : A);
  }
});

it("refuses a join because of a routed network, until that has the option", async () => {
  const token = await a.must("cluster", "init", "-q", "--advertise-address", A);
  await a.must("network", "create", "-d", "routed", "pods");
  const join = ["cluster", "join", "--token", token, A];
  const { code, stderr } = await b.cli(join);
  expect(code).not.toBe(0);
  expect(stderr).toMatch(/network pods would connect it with host a unencrypted .* create it again with --opt encrypted/);
  expect(await a.must("node", "ls", "--format", "{{.Hostname}}")).toBe("a");
  await a.must("network", "rm", "pods");
  await a.must("network", "create", "-d", "routed", "--opt", "encrypted", "pods");
  await b.must(...join);
  expect(await isReadable("pods")).toBe(false);
});

it("encrypts an overlay by default, and lets a routed network choose", async () => {
  await a.must("network", "create", "-d", "overlay", "shop");
  expect(await isReadable("shop")).toBe(false);
  expect((await a.cli(["network", "create", "-d", "routed", "bulk"])).stderr).toContain("--opt encrypted=false if you trust the path");
  await a.must("network", "create", "-d", "routed", "--opt", "encrypted=false", "bulk");
  expect(await isReadable("bulk")).toBe(true);
});
