// Forward secrecy beside 0.6.0, which has none: as a relay, as a peer, after its upgrade, and after the downgrade of docs/upgrade.md.
// @needs release:a0cfabe8
// @reads docs/upgrade.md

import { copyFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { openedBySeed, sealedIn } from "../support/encryption/key-search.ts";
import { secrecyDiagnostics, secrecyOf } from "../support/encryption/pair-state.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { exampleOf } from "../support/manual/pages.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { diagnosed } from "../support/status.ts";
import { addressOf, clusterHosts, hostOnLink } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";
import { answeredAfter, inhabit, type Member, NETWORK, pathTo } from "../support/topologies/roaming-pairs.ts";
import { LinkCapture } from "../support/traffic/link-capture.ts";

// The first run builds the earlier version.
vi.setConfig({ hookTimeout: 1_800_000, testTimeout: 300_000 });

/** The peer's address on the page. */
const PAGE_PEER = "192.0.2.2";

let earlier: string;
beforeAll(() => {
  earlier = earlierWeft("a0cfabe8");
});

/** A daemon whose version of Weft can be changed. */
interface Installation {
  readonly daemon: Daemon;
  /** Replaces the daemon, as the package does. */
  install(weft: string): Promise<void>;
  /** Runs a line of the manual in the state directory, with the installed version. Its `apt install` starts 0.6.0. */
  type(line: string): Promise<string>;
}

type Versioned = Member & Installation;

async function installOn(lab: Lab, host: Host, nodeName: string, first: string, args: readonly string[] = []): Promise<Installation> {
  let weft = first;
  const daemon = await Daemon.start(lab, host, {
    nodeName,
    args,
    get weft() {
      return weft;
    },
  });
  const install = async (next: string): Promise<void> => {
    weft = next;
    await daemon.replace();
  };
  const type = async (line: string): Promise<string> => {
    if (line.startsWith("apt install --allow-downgrades ./weft*_0.6.0_")) return await install(earlier).then(() => "");
    const env = { WEFT_SOCKET: daemon.socket, PATH: `${dirname(weft)}:${process.env.PATH}` };
    return await host.must(["sh", "-ec", `cd ${daemon.stateDir}; ${line}`], { env });
  };
  return { daemon, install, type };
}

/** The commands of the downgrade: for static peers, and for the host itself. */
function downgradeSteps(): { readonly ofPeers: readonly string[]; readonly ofHost: readonly string[] } {
  const [ofPeers, ofHost] = exampleOf("upgrade.md", "To 0.6.0").map(({ steps }) => steps.map(({ command }) => command));
  return { ofPeers: ofPeers!, ofHost: ofHost! };
}

async function downgrade(host: Installation): Promise<void> {
  for (const line of downgradeSteps().ofHost) await host.type(line);
}

async function talk(one: Member, other: Member): Promise<void> {
  await answeredAfter(one, other);
  await answeredAfter(other, one);
}

describe("in a cluster", () => {
  const lab = new Lab();
  let link: Host;
  let manager: Versioned;
  let server: Versioned;
  let one: Versioned;
  let two: Versioned;

  async function joinWith(host: Host, name: string, weft: string): Promise<Versioned> {
    const installation = await installOn(lab, host, name, weft);
    const { daemon } = installation;
    const token = await manager.daemon.must("cluster", "token", "worker", "-q");
    await daemon.must("cluster", "join", "--token", token, addressOf(0));
    await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes(NETWORK));
    return { ...installation, ...(await inhabit(daemon, name)) };
  }

  /** Their NATs change ports, so they never find a direct path to each other. */
  const behindNat = async (index: number, name: string): Promise<Versioned> =>
    await joinWith((await Laptop.on(lab, { link }, name, addressOf(index), "changes")).host, name, WEFT);

  async function allTalk(): Promise<void> {
    const hosts = [manager, server, one, two];
    for (const [at, host] of hosts.entries()) for (const other of hosts.slice(at + 1)) await talk(host, other);
  }

  /** Returns how many of the keys between the manager and the server their state directories give. */
  async function exposure(): Promise<"all" | "some" | "none"> {
    const capture = await LinkCapture.start(lab, server.daemon.host, "up0", `udp port 4500 and host ${addressOf(0)}`);
    await talk(manager, server);
    const datagrams = await sealedIn(await capture.stop());
    expect(datagrams.length).toBeGreaterThanOrEqual(2);
    const opened = openedBySeed(datagrams, manager.daemon.stateDir, server.daemon.stateDir);
    return opened.length === 0 ? "none" : opened.length === datagrams.length ? "all" : "some";
  }

  const secrecy = ({ daemon }: Versioned) => expect.poll(() => secrecyOf(daemon), { timeout: 30_000 });

  beforeAll(async () => {
    ({ link } = await clusterHosts(lab, 0));
    const first = await installOn(lab, await hostOnLink(lab, link, 0, "a"), "a", earlier);
    await first.daemon.must("cluster", "init", "--advertise-address", addressOf(0));
    await first.daemon.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
    manager = { ...first, ...(await inhabit(first.daemon, "a")) };
    server = await joinWith(await hostOnLink(lab, link, 1, "b"), "b", WEFT);
    one = await behindNat(20, "one");
    two = await behindNat(21, "two");
  });
  afterAll(() => lab.dispose());

  it("two hosts behind NATs have forward secrecy through a relay of 0.6.0, but none with it", async () => {
    await allTalk();
    expect(await pathTo(one, two)).toBe("by a");
    expect(await secrecyOf(one.daemon)).toEqual({ a: false, b: true, two: true });
    expect(await secrecyOf(two.daemon)).toEqual({ a: false, b: true, one: true });
    expect(await secrecyDiagnostics(one.daemon)).toMatchObject([
      { code: "forward-secrecy-missing", text: expect.stringContaining("traffic with a has no forward secrecy") },
    ]);
    expect(await exposure()).toBe("all");
  });

  it("they rotate their keys through it without loss, and find each other after restarts", async () => {
    const pinging = one.sandbox.pings(two.address, 400, 0.01);
    for (const { daemon } of [one, two, one, two]) await daemon.must("cluster", "keys", "rotate");
    expect(await pinging).toEqual({ sent: 400, received: 400 });
    for (const { daemon } of [one, manager, two]) {
      await daemon.killWeft();
      await daemon.start();
      await talk(one, two);
    }
    expect(await pathTo(one, two)).toBe("by a");
    expect(await secrecyOf(one.daemon)).toMatchObject({ two: true });
  });

  it("the upgrade of the manager gives its pairs forward secrecy", async () => {
    await expectRemedy(
      "forward-secrecy-missing",
      () => secrecyDiagnostics(server.daemon),
      () => manager.install(WEFT),
    );
    await secrecy(manager).toEqual({ b: true, one: true, two: true });
    await secrecy(one).toEqual({ a: true, b: true, two: true });
    await allTalk();
    expect(await exposure()).toBe("none");
    for (const { daemon } of [manager, server, one, two]) expect(await secrecyDiagnostics(daemon)).toEqual([]);
  });

  it("a downgraded worker is reached again, and the others warn until it is upgraded", async () => {
    await downgrade(server);
    await allTalk();
    expect(await exposure()).toBe("all");
    expect(await secrecyOf(one.daemon)).toEqual({ a: true, b: false, two: true });
    await manager.install(WEFT);
    await talk(manager, server);
    expect(await secrecyDiagnostics(manager.daemon)).toMatchObject([{ code: "forward-secrecy-lost" }]);
    const warning = await expectRemedy(
      "forward-secrecy-lost",
      () => secrecyDiagnostics(one.daemon),
      () => server.install(WEFT),
    );
    expect(warning.text).toContain("traffic with b has lost its forward secrecy");
    await secrecy(server).toEqual({ a: true, one: true, two: true });
    await allTalk();
    expect(await exposure()).toBe("none");
  });

  it("a host that is downgraded while no manager answers is cut off, until one does", async () => {
    await manager.daemon.sigterm();
    await server.install(earlier);
    // Longer than a pair waits before it falls back.
    expect(await one.sandbox.reaches(server.address, ["-w", "20"], 1)).toBe(false);
    expect(await secrecyOf(one.daemon)).toMatchObject({ b: true });
    await manager.daemon.start();
    await allTalk();
    expect(await secrecyOf(one.daemon)).toMatchObject({ b: false });
  });

  it("all hosts go back, one after the other", async () => {
    for (const host of [manager, one, two]) {
      await downgrade(host);
      await allTalk();
    }
    for (const { daemon } of [manager, server, one, two]) {
      expect(await diagnosed(daemon, "keys-missing")).toEqual([]);
      await daemon.law();
    }
  });
});

describe("static peers", () => {
  const lab = new Lab();
  let a: Versioned;
  let b: Versioned;

  async function peerOn(link: Host, index: number, name: string, weft: string): Promise<Versioned> {
    const host = await hostOnLink(lab, link, index, name);
    const installation = await installOn(lab, host, name, weft, ["--underlay-address", addressOf(index)]);
    const addresses = ["--subnet", "10.2.0.0/24", "--ip-range", `10.2.0.${64 * (index + 1)}/26`];
    const vni = ["-o", "com.docker.network.driver.overlay.vxlanid_list=4097"];
    await installation.daemon.must("network", "create", "-d", "overlay", "--opt", "encrypted", ...addresses, ...vni, NETWORK);
    return { ...installation, ...(await inhabit(installation.daemon, name)) };
  }

  const copyKeyFile = (): void => copyFileSync(join(a.daemon.stateDir, "pair.key"), join(b.daemon.stateDir, "pair.key"));

  async function typeOnBoth(lines: readonly string[]): Promise<void> {
    for (const line of lines) await a.type(line.replace(PAGE_PEER, addressOf(1)));
    for (const line of lines) await b.type(line.replace(PAGE_PEER, addressOf(0)));
  }

  beforeAll(async () => {
    const { link } = await clusterHosts(lab, 0);
    a = await peerOn(link, 0, "a", WEFT);
    b = await peerOn(link, 1, "b", earlier);
  });
  afterAll(() => lab.dispose());

  it("0.6.0 refuses a key file for handshakes, and works with the old kind", async () => {
    const input = await a.daemon.must("cluster", "keys", "new", "--handshake");
    const refused = await b.daemon.cli(["peer", "add", "--key-file", "-", addressOf(0)], { input });
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("the key file isn't one line of base64") });
    expect(await b.daemon.json("peer", "ls")).toEqual([]);
    await a.type("(umask 077; weft cluster keys new > pair.key)");
    copyKeyFile();
    await typeOnBoth([`weft peer add --key-file pair.key ${PAGE_PEER}`]);
    await talk(a, b);
  });

  it("keep their seeded keys after the upgrade, until they get a new key file", async () => {
    await b.install(WEFT);
    await talk(a, b);
    expect(await secrecyOf(b.daemon)).toEqual({ [addressOf(0)]: false });
    await a.type("(umask 077; weft cluster keys new --handshake > pair.key)");
    copyKeyFile();
    await typeOnBoth([`weft peer rm ${PAGE_PEER}`, `weft peer add --key-file pair.key ${PAGE_PEER}`]);
    await talk(a, b);
    expect(await secrecyOf(b.daemon)).toEqual({ [addressOf(0)]: true });
  });

  it("0.6.0 sends nothing to a peer whose key file wasn't replaced, and says so", async () => {
    await b.install(earlier);
    expect(await b.sandbox.reaches(a.address, ["-w", "3"], 1)).toBe(false);
    expect((await b.daemon.cli(["status"])).stdout).toContain(`peer ${addressOf(0)} has no keys`);
    await b.install(WEFT);
    await talk(a, b);
  });

  it("work after the steps of the downgrade", async () => {
    const [create, ...onBoth] = downgradeSteps().ofPeers;
    await a.type(create!);
    copyKeyFile();
    await typeOnBoth(onBoth);
    await b.type(downgradeSteps().ofHost.at(-1)!);
    await talk(a, b);
    expect(await secrecyDiagnostics(a.daemon)).toMatchObject([{ code: "forward-secrecy-missing" }]);
  });
});
