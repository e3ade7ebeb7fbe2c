// Static peers through the upgrade from the previous release, which makes no handshake with a key file of the old kind.
// @needs release:dd7f5695

import { randomBytes } from "node:crypto";
import { afterEach, beforeAll, beforeEach, expect, it, vi } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { openedBySeed, sealedIn } from "../support/encryption/key-search.ts";
import { keyDiagnostics, secrecyOf } from "../support/encryption/pair-state.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { LATEST_RELEASE } from "../support/packages/releases.ts";
import { addressOf, clusterHosts, hostOnLink } from "../support/topologies/cluster-hosts.ts";
import { answeredAfter, inhabit, type Member, NETWORK } from "../support/topologies/roaming-pairs.ts";
import { PYTHON } from "../support/topologies/routed-host.ts";
import { SERVER, TALKER } from "../support/traffic/echo-programs.ts";
import { LinkCapture } from "../support/traffic/link-capture.ts";

// The first run builds the previous release.
vi.setConfig({ hookTimeout: 1_800_000, testTimeout: 300_000 });

/** Longer than a daemon waits before it warns. */
const WARNING_MS = 60_000;

interface Peer extends Member {
  /** The other host's underlay address. */
  readonly other: string;
  /** Replaces the daemon, as the package does. */
  upgrade(): Promise<void>;
}

let previous: string;
let lab: Lab;
let a: Peer;
let b: Peer;

async function peerOn(link: Host, index: number, name: string): Promise<Peer> {
  let weft = previous;
  const daemon = await Daemon.start(lab, await hostOnLink(lab, link, index, name), {
    nodeName: name,
    args: ["--underlay-address", addressOf(index)],
    get weft() {
      return weft;
    },
  });
  const addresses = ["--subnet", "10.2.0.0/24", "--ip-range", `10.2.0.${64 * (index + 1)}/26`];
  const vni = ["-o", "com.docker.network.driver.overlay.vxlanid_list=4097"];
  await daemon.must("network", "create", "-d", "overlay", "--opt", "encrypted", ...addresses, ...vni, NETWORK);
  const upgrade = async (): Promise<void> => {
    weft = WEFT;
    await daemon.replace();
  };
  return { ...(await inhabit(daemon, name)), other: addressOf(1 - index), upgrade };
}

beforeAll(() => {
  previous = earlierWeft(LATEST_RELEASE);
});
beforeEach(async () => {
  lab = new Lab();
  const { link } = await clusterHosts(lab, 0);
  [a, b] = await Promise.all([peerOn(link, 0, "a"), peerOn(link, 1, "b")]);
});
afterEach(() => lab.dispose());

/** What `weft cluster keys new` of the previous release prints. */
const oldKeyFile = (): string => `${randomBytes(32).toString("base64")}\n`;

async function addPeer({ daemon, other }: Peer, input: string, ...flags: readonly string[]): Promise<void> {
  expect(await daemon.cli(["peer", "add", "--key-file", "-", ...flags, other], { input })).toMatchObject({ code: 0 });
}

async function talk(): Promise<void> {
  await answeredAfter(a, b);
  await answeredAfter(b, a);
}

/** Opens a TCP connection, and returns a function that has a word echoed on it. */
async function connect(): Promise<(word: string) => Promise<unknown>> {
  await lab.background(b.sandbox, [...PYTHON, SERVER, "81"]).until(/serving/);
  const talker = lab.background(a.sandbox, [...PYTHON, TALKER, b.address, "81"]);
  return (word) => {
    talker.child.stdin!.write(`${word}\n`);
    return talker.until(new RegExp(word));
  };
}

/** Returns the share of the pair's keys that their state directories give. */
async function exposure(): Promise<number> {
  const capture = await LinkCapture.start(lab, a.daemon.host, "up0", "udp port 4500");
  await talk();
  const datagrams = await sealedIn(await capture.stop());
  expect(datagrams.length).toBeGreaterThanOrEqual(2);
  return openedBySeed(datagrams, a.daemon.stateDir, b.daemon.stateDir).length / datagrams.length;
}

const warningsOfA = () => keyDiagnostics(a.daemon);

it("a pair with an old key file warns until its second host is upgraded, and then has forward secrecy", async () => {
  const file = oldKeyFile();
  for (const peer of [a, b]) await addPeer(peer, file);
  await talk();
  expect(await exposure()).toBe(1);
  const echo = await connect();
  await echo("before");

  await a.upgrade();
  const upgradeB = async (): Promise<void> => {
    expect(await a.sandbox.reaches(b.address, ["-w", "1"], 1)).toBe(false);
    await b.upgrade();
  };
  const warning = await expectRemedy("keys-await-upgrade", warningsOfA, upgradeB, { timeoutMs: WARNING_MS });
  expect(warning.text).toContain(`peer ${a.other}`);
  await echo("after");
  expect(await exposure()).toBe(0);
  for (const { daemon, other } of [a, b]) {
    expect(await secrecyOf(daemon)).toEqual({ [other]: true });
    expect(await keyDiagnostics(daemon)).toEqual([]);
  }
});

it("a pair with a new key file works after each upgrade", async () => {
  const file = await a.daemon.must("cluster", "keys", "new", "--handshake");
  for (const peer of [a, b]) await addPeer(peer, file);
  await talk();
  const echo = await connect();
  await echo("before");
  for (const [at, peer] of [a, b].entries()) {
    await peer.upgrade();
    expect(await a.sandbox.reaches(b.address, ["-w", "2"], 1)).toBe(true);
    await echo(`after${at}`);
    expect(await keyDiagnostics(peer.daemon)).toEqual([]);
  }
});

it("a peer that is added with an old key file has the same warning, and a new file works with the previous release", async () => {
  await a.upgrade();
  const file = oldKeyFile();
  for (const peer of [a, b]) await addPeer(peer, file);
  const replaceFile = async (): Promise<void> => {
    const next = await a.daemon.must("cluster", "keys", "new");
    for (const peer of [a, b]) {
      await peer.daemon.must("peer", "rm", peer.other);
      await addPeer(peer, next);
    }
  };
  await expectRemedy("keys-await-upgrade", warningsOfA, replaceFile, { timeoutMs: WARNING_MS });
  await talk();
});

it("a pair with equal ids works again after the steps of its warning, which keep its network", async () => {
  const file = oldKeyFile();
  for (const peer of [a, b]) await addPeer(peer, file, "--network", NETWORK, "--local-id", "pair", "--peer-id", "pair");
  await talk();
  await a.upgrade();
  await expectRemedy("keys-equal-ids", warningsOfA, async ({ steps }) => {
    expect(await warningsOfA()).toHaveLength(1);
    const [create, ...commands] = steps.map(({ text }) => text.split(" ").slice(1));
    const input = await a.daemon.must(...create!);
    for (const { daemon, other } of [a, b]) {
      const [own, peer] = daemon === a.daemon ? ["a", "b"] : ["b", "a"];
      const values: Record<string, string | undefined> = { FILE: "-", THIS_HOST: own, THAT_HOST: peer, [a.other]: other };
      for (const words of commands) {
        const argv = words.map((word) => values[word] ?? word);
        expect(await daemon.cli(argv, { input })).toMatchObject({ code: 0 });
      }
    }
  });
  await talk();
  expect(await a.daemon.json("peer", "ls")).toMatchObject([{ Network: NETWORK, LocalId: "a", PeerId: "b", ForwardSecrecy: true }]);
});
