// Veths with the real kernel: what they connect, what is left when they go, and flows that the kernel forwards without the engine.
import { execFileSync } from "node:child_process";
import { basename } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { native } from "../../../src/ports/native.ts";
import { closeFds } from "../../../src/ports/port.ts";
import { findVeth, openVeth, openVeths, prepareVeths, type Veths } from "../../../src/ports/veths.ts";
import * as abi from "../../../wasm/shared/abi.ts";
import { PollerRig, RIG_LAYOUT } from "../../support/engine/poller-rig.ts";
import { testNamespaces } from "../../support/namespaces.ts";

const namespaces = testNamespaces();
const fds: number[] = [];
const rigs: PollerRig[] = [];
let veths: Veths;

beforeEach(async () => {
  veths = { namespacePath: namespaces.path("cables"), areWanted: true };
  await prepareVeths(veths.namespacePath);
});

afterEach(async () => {
  for (const rig of rigs.splice(0)) await Promise.all([1, 2].map((port) => rig.poller.remove(port)));
  await closeFds(fds.splice(0));
  await namespaces.removeAll();
});

const MACS = { a: "02:42:0a:09:00:01", b: "02:42:0a:09:00:02" };
const requestFor = (namespace: string, mac: string, isUseful = true) => ({
  options: { namespace, name: "eth0" },
  settings: { mac, mtuBytes: 1500, txQueueLength: 1000 },
  isUseful,
});

async function linksIn(namespace: string): Promise<string[]> {
  return (await native().links(namespace)).map(({ name }) => name).filter((name) => name !== "lo");
}

describe("a veth", () => {
  it("connects an interface with a TAP, and is found again under any name", async () => {
    const sandbox = await namespaces.create("a");
    const made = await openVeth(veths, requestFor(sandbox, MACS.a));
    fds.push(made!.fd!);
    expect((await native().links(sandbox)).find(({ name }) => name === "eth0")).toMatchObject({
      kind: "veth",
      mac: MACS.a,
      mtuBytes: 1500,
    });
    await native().configureInterface(sandbox, { name: "eth0", rename: "lan" });
    const found = await findVeth(veths, { ...requestFor(sandbox, MACS.a), options: { namespace: sandbox, name: "lan" } });
    expect(found).toMatchObject({ index: made!.index, tap: `t${made!.index}` });
    expect(await linksIn(veths.namespacePath)).toContain(found!.tap);
  });

  it("is gone with its interface, and the poller reports the port", async () => {
    const sandbox = await namespaces.create("a");
    const made = await openVeth(veths, requestFor(sandbox, MACS.a));
    fds.push(made!.fd!);
    const rig = rigFor();
    rig.poller.addTap(1, made!.fd!);
    await native().deleteLink(sandbox, "eth0");
    const endMs = Date.now() + 5000;
    let failed: { port: number; error: string }[] = [];
    while (failed.length === 0 && Date.now() < endMs) {
      rig.receive(100);
      failed = rig.poller.failed();
    }
    expect(failed).toEqual([{ port: 1, error: "EBADFD" }]);
    expect(await linksIn(veths.namespacePath)).toEqual([]);
  });

  it("isn't made where none is wanted, nor in place of another interface", async () => {
    const [sandbox, other] = [await namespaces.create("a"), await namespaces.create("b")];
    expect(await openVeth({ ...veths, areWanted: false }, requestFor(sandbox, MACS.a))).toBeNull();
    expect(await openVeth(veths, requestFor(sandbox, MACS.a, false))).toBeNull();
    expect(await linksIn(sandbox)).toEqual([]);
    fds.push(await native().openTap({ namespace: other, name: "eth0", persist: false, offloads: true }));
    expect(await openVeth(veths, requestFor(other, MACS.b))).toBeNull();
    expect((await native().links(other)).find(({ name }) => name === "eth0")).toMatchObject({ kind: "tun" });
    // A veth to another namespace, such as those that container engines create.
    const foreign = { ...veths, namespacePath: other };
    const theirs = await openVeth(foreign, { ...requestFor(sandbox, MACS.a), options: { namespace: sandbox, name: "eth1" } });
    fds.push(theirs!.fd!);
    expect(await openVeth(veths, { ...requestFor(sandbox, MACS.a), options: { namespace: sandbox, name: "eth1" } })).toBeNull();
  });

  it("of many sandboxes opens in one call", async () => {
    const sandboxes = await Promise.all(["a", "b", "c"].map((label) => namespaces.create(label)));
    const requests = sandboxes.map((sandbox, i) => requestFor(i === 1 ? "/run/netns/weft-t-none" : sandbox, MACS.a));
    const opened = await openVeths(veths, requests);
    fds.push(...opened.flatMap((one) => (one === null ? [] : [one.fd!])));
    expect(opened.map((one) => one !== null)).toEqual([true, false, true]);
  });
});

/** A poller whose memory has room for a record of a known flow. */
function rigFor(): PollerRig {
  const rig = new PollerRig();
  rigs.push(rig);
  return rig;
}

describe("a known flow", () => {
  const [PORT_A, PORT_B, CLIENT, SERVER, DOMAIN] = [1, 2, 3, 4, 7];
  const ADDRESSES = { a: "10.9.0.1", b: "10.9.0.2" };
  const mapped = (text: string): string => `00000000000000000000ffff${bytesOf(text).toString("hex")}`;
  const bytesOf = (text: string): Buffer => Buffer.from(text.split(".").map(Number));

  async function sandbox(label: "a" | "b"): Promise<{ veth: number; fd: number; socket: number }> {
    const namespace = await namespaces.create(label);
    const made = await openVeth(veths, requestFor(namespace, MACS[label]));
    const peer = label === "a" ? "b" : "a";
    await native().configureInterface(namespace, { name: "eth0", addresses: [`${ADDRESSES[label]}/24`], up: true });
    // Nobody answers ARP here.
    execFileSync("ip", ["-n", basename(namespace), "neigh", "replace", ADDRESSES[peer], "lladdr", MACS[peer], "dev", "eth0"]);
    const options = { namespace, address: ADDRESSES[label], port: 4000, gro: false, packetInfo: false, reusePort: false };
    const socket = await native().openUdp({ ...options, receiveBufferBytes: 65536, sendBufferBytes: 65536 });
    fds.push(made!.fd!, socket);
    return { veth: made!.index, fd: made!.fd!, socket };
  }

  /** Writes what the engine would, with a record for each of `changes` (FAST_*). The next flush reads it. */
  function write(rig: PollerRig, generation: number, ...changes: number[]): void {
    changes.forEach((change, i) => {
      const at = RIG_LAYOUT.known + abi.FAST_HEADER_LENGTH + i * abi.FAST_LENGTH;
      rig.memory.fill(0, at, at + abi.FAST_LENGTH);
      rig.view.setUint16(at + abi.FAST_PORT, PORT_A, true);
      rig.view.setUint16(at + abi.FAST_TO_PORT, PORT_B, true);
      rig.view.setUint16(at + abi.FAST_DOMAIN, DOMAIN, true);
      rig.view.setUint16(at + abi.FAST_MTU, 1000, true);
      rig.view.setUint32(at + abi.FAST_GENERATION, generation, true);
      rig.view.setUint16(at + abi.FAST_VIP_DOMAIN, DOMAIN, true);
      rig.view.setUint32(at + abi.FAST_VIP_GENERATION, generation, true);
      rig.view.setUint32(at + abi.FAST_PROTOCOL, 17, true);
      rig.view.setUint16(at + abi.FAST_TRANSPORT_PORTS, 4000);
      rig.view.setUint16(at + abi.FAST_TRANSPORT_PORTS + 2, 4000);
      rig.view.setUint32(at + abi.FAST_CHANGE, change, true);
      rig.memory.set(Buffer.from(`${MACS.b}${MACS.a}`.replaceAll(":", ""), "hex"), at + abi.FAST_MACS);
      rig.memory.set(bytesOf(ADDRESSES.a), at + abi.FAST_SOURCE);
      rig.memory.set(bytesOf(ADDRESSES.b), at + abi.FAST_DESTINATION);
    });
    rig.view.setUint32(RIG_LAYOUT.known, changes.length, true);
  }

  function record(rig: PollerRig, generation: number, ...changes: number[]): void {
    write(rig, generation, ...changes);
    rig.poller.flush(0);
    expect(rig.view.getUint32(RIG_LAYOUT.known, true)).toBe(0);
  }

  it("passes without the engine until its network's generation changes, and only if the frame is as judged", async () => {
    const [a, b] = [await sandbox("a"), await sandbox("b")];
    const rig = rigFor();
    rig.poller.addTap(PORT_A, a.fd);
    rig.poller.addTap(PORT_B, b.fd);
    rig.poller.setVeth(PORT_A, a.veth);
    rig.poller.setVeth(PORT_B, b.veth);
    rig.poller.addUdp(CLIENT, [a.socket]);
    rig.poller.addUdp(SERVER, [b.socket]);
    /** Sends a datagram from a to b, and returns the port at which it arrives: the engine's, or the server's. */
    const arrival = (text: string): number => {
      rig.send([{ port: CLIENT, parts: [Buffer.from(text)], destination: mapped(ADDRESSES.b), destinationPort: 4000 }]);
      return rig.receiveUntil(({ port, bytes }) => (port === PORT_A || port === SERVER) && bytes.includes(text)).port;
    };
    native().forgetKernelCounts([PORT_A, PORT_B]);

    expect(arrival("unknown")).toBe(PORT_A);
    const [generation] = native().raiseGenerations([DOMAIN]);
    record(rig, generation! - 1, abi.FAST_AS_IT_IS);
    expect(arrival("judged by old tables")).toBe(PORT_A);
    record(rig, generation!, abi.FAST_AS_IT_IS);
    expect(arrival("known")).toBe(SERVER);
    expect(arrival("x".repeat(1000))).toBe(PORT_A);
    execFileSync("ip", ["-n", basename(namespaces.path("a")), "neigh", "replace", ADDRESSES.b, "lladdr", MACS.a, "dev", "eth0"]);
    expect(arrival("another MAC")).toBe(PORT_A);
    execFileSync("ip", ["-n", basename(namespaces.path("a")), "neigh", "replace", ADDRESSES.b, "lladdr", MACS.b, "dev", "eth0"]);
    expect(arrival("as before")).toBe(SERVER);
    const bytes = [14 + 28 + "known".length, 14 + 28 + "as before".length].reduce((sum, one) => sum + one);
    expect([...native().kernelCounts([PORT_A, PORT_B])].map(Number)).toEqual([2, bytes, 0, 0, 0, 0, 2, bytes]);

    // The frames of the batch that takes a flow back already pass the engine.
    write(rig, generation!, abi.FAST_TAKEN_BACK);
    expect(arrival("in the same batch")).toBe(PORT_A);
    record(rig, generation!, abi.FAST_TAKEN_BACK, abi.FAST_AS_IT_IS);
    expect(arrival("known again")).toBe(SERVER);
    record(rig, generation!, abi.FAST_AS_IT_IS, abi.FAST_TAKEN_BACK);
    expect(arrival("taken back at last")).toBe(PORT_A);
    record(rig, generation!, abi.FAST_AS_IT_IS);
    native().raiseGenerations([DOMAIN]);
    expect(arrival("of an earlier generation")).toBe(PORT_A);
  });
});
