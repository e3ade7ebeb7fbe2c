// Encrypted overlays in the control plane: the option, the MTU, and which peers may be in such a network.
import { describe, expect, it } from "vitest";
import { KeyMaterial } from "../../../../src/datapath/key-material.ts";
import { overlayMtu } from "../../../../src/drivers/overlay/overlay.ts";
import type { PeerSecret } from "../../../../src/keys/key-service.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";

const VNI_KEY = "com.docker.network.driver.overlay.vxlanid_list";
const MTU = "com.docker.network.driver.mtu";

const seed = (): PeerSecret => ({
  kind: "seed",
  seed: new KeyMaterial(Uint8Array.from({ length: 32 }, (_, i) => i)),
  transport: "udp",
  localId: null,
  peerId: null,
});

const encrypted = (name: string, options: Record<string, string> = {}) => ({
  name,
  driver: "overlay",
  options: { encrypted: "", ...options },
});

const plain = (name: string) => ({ name, driver: "overlay", options: { encrypted: "false" } });

const vteps = ({ controller, datapath }: Bench, network: string): string[] => {
  const { domains } = controller.networks.inspect(network);
  return datapath
    .all("vteps")
    .filter(({ domain }) => domains.includes(domain))
    .map(({ address }) => address)
    .sort();
};

describe("the option encrypted", () => {
  it.each([
    ["", true],
    ["true", true],
    ["1", true],
    ["false", false],
    ["0", false],
  ])("%j: %s", async (value, is) => {
    const { controller, datapath } = await startController();
    await controller.networks.create({ name: "n", driver: "overlay", options: { encrypted: value } });
    expect(datapath.all("domains").find(({ vni }) => vni !== null)?.encrypted ?? false).toBe(is);
    const { network, encrypted: shown, chosenOptions } = controller.networks.inspect("n");
    expect(network.options.encrypted).toBe(value);
    expect(shown).toBe(is);
    expect(chosenOptions).toEqual({ [VNI_KEY]: "4096", ...(is && { [MTU]: "1408" }) });
  });

  it("is refused with a reason if the host has no cipher, and nothing is left of the network", async () => {
    const cipher = () => ({ by: "none", reason: "native: the self-test failed" }) as const;
    const { controller, datapath } = await startController({ options: { cipher } });
    await expect(controller.networks.create(encrypted("n"))).rejects.toMatchObject({
      code: "UNAVAILABLE",
      message: expect.stringMatching(/network n can't be encrypted.*native: the self-test failed.*datapath\.crypto/),
    });
    expect(controller.networks.list().map(({ name }) => name)).not.toContain("n");
    expect(datapath.declared.size).toBe(0);
    await controller.networks.create(plain("plain"));
    await expect(controller.peers.add("192.0.2.2", undefined, undefined, seed())).rejects.toMatchObject({ code: "UNAVAILABLE" });
  });
});

describe("the MTU inside", () => {
  // In detail: IP, UDP 8, SPI and sequence number 8, IV 8, encrypted (UDP 8, VXLAN 8, Ethernet 14, packet, padding, 2), ICV 16.
  const outer = (inner: number, ip: number): number => ip + 8 + 8 + 8 + Math.ceil((8 + 8 + 14 + inner + 2) / 4) * 4 + 16;

  it.each([
    [["192.0.2.1"], 20],
    [["2001:db8::1"], 40],
    [["192.0.2.1", "2001:db8::1"], 40],
  ] as const)("fits and could not be larger: underlay %j", (addresses, ip) => {
    for (let mtuBytes = 1280; mtuBytes < 1300; mtuBytes++) {
      const inner = overlayMtu({ addresses, mtuBytes, vxlanPort: 4789 }, true);
      expect(outer(inner, ip)).toBeLessThanOrEqual(mtuBytes);
      expect(outer(inner + 1, ip)).toBeGreaterThan(mtuBytes);
    }
  });

  it("is 1408 for IPv4 and 1388 for IPv6 on Ethernet", () => {
    expect(overlayMtu({ addresses: ["192.0.2.1"], mtuBytes: 1500, vxlanPort: 4789 }, true)).toBe(1408);
    expect(overlayMtu({ addresses: ["2001:db8::1"], mtuBytes: 1500, vxlanPort: 4789 }, true)).toBe(1388);
  });

  it("may be set smaller, not larger", async () => {
    const { controller, datapath } = await startController();
    await controller.networks.create(encrypted("small", { [MTU]: "1400" }));
    expect(datapath.all("domains").find(({ vni }) => vni !== null)?.mtuBytes).toBe(1400);
    await expect(controller.networks.create(encrypted("large", { [MTU]: "1409" }))).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringMatching(/MTU 1409 is too large: the underlay's is 1500, which leaves 1408 inside VXLAN in ESP/),
    });
  });
});

describe("peers of an encrypted network", () => {
  it("without keys are refused by name, or left out with a warning if they are of all networks", async () => {
    const bench = await startController();
    const { controller } = bench;
    await controller.networks.create(encrypted("secret"));
    await controller.networks.create(plain("plain"));
    await expect(controller.peers.add("192.0.2.2", undefined, "secret")).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringMatching(/secret is encrypted, but peer 192\.0\.2\.2 has no keys: use --key-file/),
    });
    expect(controller.peers.list()).toEqual([]);
    await controller.peers.add("192.0.2.2", undefined, undefined);
    expect(vteps(bench, "plain")).toEqual(["192.0.2.2"]);
    expect(vteps(bench, "secret")).toEqual([]);
    expect(controller.networks.inspect("secret").peers).toEqual([]);
    expect(sentences(controller.networks.inspect("secret").warnings)).toEqual([
      expect.stringContaining("peer 192.0.2.2 has no keys, so it gets no traffic"),
    ]);
    expect(controller.networks.inspect("plain").warnings).toEqual([]);
    expect(controller.warnings()).toEqual(controller.networks.inspect("secret").warnings);
    expect(controller.peers.list()).toMatchObject([{ address: "192.0.2.2", keyed: null, leftOutOf: ["secret"] }]);
    await controller.networks.create(encrypted("later"));
    expect(controller.warnings()).toHaveLength(2);
    await expectRemedy(
      "keys-missing",
      () => controller.warnings(),
      async () => {
        await controller.peers.remove("192.0.2.2", undefined);
        await controller.peers.add("192.0.2.2", undefined, undefined, seed());
      },
    );
  });

  it("with keys are in all of them, also after a restart, until the last record is removed", async () => {
    const bench = await startController();
    const { controller, store, namespaces, keys } = bench;
    await controller.networks.create(encrypted("secret"));
    await controller.networks.create(encrypted("other"));
    await controller.peers.add("192.0.2.2", undefined, undefined, seed());
    expect([vteps(bench, "secret"), vteps(bench, "other")]).toEqual([["192.0.2.2"], ["192.0.2.2"]]);
    expect(controller.warnings()).toEqual([]);

    const later = await startController({ store, namespaces, keys });
    await later.controller.restore();
    expect(vteps(later, "secret")).toEqual(["192.0.2.2"]);

    await later.controller.peers.add("192.0.2.2", undefined, "secret");
    await later.controller.peers.remove("192.0.2.2", undefined);
    expect([vteps(later, "secret"), vteps(later, "other")]).toEqual([["192.0.2.2"], []]);
    expect(keys.hasPeer("192.0.2.2")).toBe(true);
    await later.controller.networks.remove("secret");
    expect(keys.hasPeer("192.0.2.2")).toBe(false);
  });

  it("that exist without keys must be removed before they get some", async () => {
    const bench = await startController();
    const { controller, keys } = bench;
    await controller.networks.create(encrypted("a"));
    await controller.networks.create(plain("plain"));
    await controller.peers.add("192.0.2.2", undefined, "plain");
    await expect(controller.peers.add("192.0.2.2", undefined, "a", seed())).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringContaining("exists without keys: remove it first (weft peer rm --network plain 192.0.2.2)"),
    });
    expect(keys.stored.size).toBe(0);
    await controller.peers.remove("192.0.2.2", "plain");
    await controller.peers.add("192.0.2.2", undefined, "a", seed());
    await controller.peers.add("192.0.2.2", undefined, "plain");
    expect([vteps(bench, "a"), vteps(bench, "plain")]).toEqual([["192.0.2.2"], ["192.0.2.2"]]);
  });

  it("have one secret and one port for each address", async () => {
    const { controller } = await startController();
    await controller.networks.create(encrypted("secret"));
    await controller.peers.add("192.0.2.2", undefined, undefined, seed());
    await expect(controller.peers.add("192.0.2.2", undefined, "secret", seed())).rejects.toMatchObject({
      code: "ALREADY_EXISTS",
      message: expect.stringContaining("peer 192.0.2.2 already has keys"),
    });
    await expect(controller.peers.add("192.0.2.2", 8472, "secret")).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringContaining("use --port 4789, not 8472"),
    });
  });

  it("leave nothing behind if the secret is refused or a network can't be declared", async () => {
    const { controller, keys, datapath } = await startController();
    await controller.networks.create(encrypted("secret"));
    keys.failNext = new Error("no");
    await expect(controller.peers.add("192.0.2.2", undefined, undefined, seed())).rejects.toThrow("no");
    expect(controller.peers.list()).toEqual([]);
    let failing = true;
    datapath.onChange = () => {
      if (failing) {
        failing = false;
        throw new Error("full");
      }
    };
    await expect(controller.peers.add("192.0.2.2", undefined, undefined, seed())).rejects.toThrow("full");
    expect(controller.peers.list()).toEqual([]);
    expect(keys.stored.size).toBe(0);
    expect(datapath.all("vteps")).toEqual([]);
  });

  it("lose a secret at the next start if a crash came before their record was stored", async () => {
    const { controller, keys, store, namespaces } = await startController();
    await controller.networks.create(encrypted("secret"));
    await keys.setPeer("192.0.2.2", 4789, seed());
    const later = await startController({ store, namespaces, keys });
    await later.controller.restore();
    expect(keys.stored.size).toBe(0);
  });

  it("are left out with a warning if their secrets are lost", async () => {
    const { controller, store, namespaces } = await startController();
    await controller.networks.create(encrypted("secret"));
    await controller.peers.add("192.0.2.2", undefined, "secret", seed());
    const later = await startController({ store, namespaces });
    await later.controller.restore();
    expect(vteps(later, "secret")).toEqual([]);
    expect(later.controller.warnings()).toMatchObject([{ code: "keys-missing" }]);
  });
});
