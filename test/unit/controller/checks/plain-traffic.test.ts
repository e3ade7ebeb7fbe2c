// Overlays with static peers, on a host that isn't in a cluster: a peer's keys are used, and plain traffic stays within a LAN.
import { beforeEach, describe, expect, it } from "vitest";
import { KeyMaterial } from "../../../../src/datapath/key-material.ts";
import type { PeerSecret } from "../../../../src/keys/key-service.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";

const [NEAR, OTHER, ROUTABLE] = ["192.0.2.2", "192.0.2.3", "100.0.0.2"];
const PLAIN = { encrypted: "false" };

let host: Bench;

beforeEach(async () => {
  host = await startController();
  await host.controller.restore();
});

function secret(): PeerSecret {
  return { kind: "seed", seed: new KeyMaterial(new Uint8Array(32).fill(7)), transport: "udp", localId: null, peerId: null };
}

const create = (name: string, options: Record<string, string> = {}) =>
  host.controller.networks.create({ name, driver: "overlay", options });
const addKeyless = (address: string, network?: string) => host.controller.peers.add(address, 0, network);
const addKeyed = (address: string, network?: string) => host.controller.peers.add(address, 0, network, secret());

function isEncrypted(name: string): boolean {
  const { network } = host.controller.networks.inspect(name);
  return host.datapath.all("domains").find(({ id }) => id === network.id)!.encrypted === true;
}

function expectNoPeer(address: string): void {
  expect(host.controller.peers.list().map((peer) => peer.address)).not.toContain(address);
  expect(host.keys.stored.has(address)).toBe(false);
}

describe("a peer with keys", () => {
  it("encrypts the overlays that are created afterwards", async () => {
    await addKeyed(NEAR);
    await create("pair");
    await create("bulk", PLAIN);
    expect(isEncrypted("pair")).toBe(true);
    expect(isEncrypted("bulk")).toBe(false);
  });

  it.each([undefined, "pair"])("encrypts one that exists, with its sandboxes (network: %s)", async (network) => {
    const { id } = await create("pair");
    await create("other");
    await create("bulk", PLAIN);
    await host.controller.sandboxes.create({ name: "box", networks: [{ network: "pair" }] });
    await addKeyed(NEAR, network);
    expect(isEncrypted("pair")).toBe(true);
    expect(isEncrypted("other")).toBe(network === undefined);
    expect(isEncrypted("bulk")).toBe(false);
    expect(host.datapath.all("ports").filter((port) => "domain" in port && port.domain === id)).toMatchObject([{ mtuBytes: 1408 }]);
    expect(host.datapath.all("vteps")).toContainEqual(expect.objectContaining({ domain: id, address: NEAR }));
  });

  it("does that too when it joins a second network with the keys that it has", async () => {
    await create("first");
    await addKeyed(NEAR, "first");
    await create("second");
    await addKeyless(NEAR, "second");
    expect(isEncrypted("second")).toBe(true);
  });

  it("is refused on a network with encrypted=false", async () => {
    await create("bulk", PLAIN);
    await expect(addKeyed(NEAR, "bulk")).rejects.toThrow(/network bulk has --opt encrypted=false, .* leave out --key-file/);
    expectNoPeer(NEAR);
    await addKeyless(NEAR, "bulk");
  });

  it("is refused where a peer without keys would lose the network, and changes no other", async () => {
    await create("pair");
    await create("switches");
    await addKeyless(OTHER, "switches");
    await expect(addKeyed(NEAR)).rejects.toThrow(/network switches isn't encrypted, .* peer 192.0.2.3 has no keys: .* use --network/);
    expectNoPeer(NEAR);
    expect(isEncrypted("pair")).toBe(false);
    await addKeyed(NEAR, "pair");
    expect(isEncrypted("switches")).toBe(false);
  });

  it("is refused if the network's MTU has no room for encryption", async () => {
    await create("pair", { "com.docker.network.driver.mtu": "1450" });
    await expect(addKeyed(NEAR)).rejects.toThrow("Its MTU leaves no room for encryption");
    expectNoPeer(NEAR);
  });

  it.each(["", "false"])("beside one without makes a new overlay choose, here encrypted=%j", async (encrypted) => {
    await addKeyed(NEAR);
    await addKeyless(OTHER);
    await expect(create("pair")).rejects.toThrow(`encrypted for peer ${NEAR}, which has keys, and plain for peer ${OTHER}`);
    await create("pair", { encrypted });
    expect(isEncrypted("pair")).toBe(encrypted === "");
  });
});

describe("a peer without keys", () => {
  it("shares a plain overlay within a LAN", async () => {
    await addKeyless(NEAR);
    await create("pair");
    expect(isEncrypted("pair")).toBe(false);
    expect(host.controller.networks.inspect("pair").warnings).toEqual([]);
  });

  it("at a public address is refused, unless the overlay has encrypted=false", async () => {
    await create("pair");
    await create("bulk", PLAIN);
    await expect(addKeyless(ROUTABLE)).rejects.toThrow(`network pair would reach peer ${ROUTABLE}, which has no keys, unencrypted`);
    expectNoPeer(ROUTABLE);
    await addKeyless(ROUTABLE, "bulk");
    await addKeyed("100.0.0.3", "pair");
    expect(isEncrypted("pair")).toBe(true);
  });

  it("at a public address makes new overlays need that option", async () => {
    await addKeyless(ROUTABLE);
    await expect(create("pair")).rejects.toThrow(`over the public address ${ROUTABLE}`);
    await create("pair", PLAIN);
  });

  it("is also refused if only this host has a public address", async () => {
    host = await startController({ options: { underlay: { addresses: [ROUTABLE], mtuBytes: 1500, vxlanPort: 4789 } } });
    await host.controller.restore();
    await create("pair");
    await expect(addKeyless(NEAR)).rejects.toThrow(`over the public address ${ROUTABLE}`);
  });
});
