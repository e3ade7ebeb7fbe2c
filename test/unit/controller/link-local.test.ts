// `--link-local-ip`: addresses that come from no pool. And how addresses that a user requested are told apart from others.
import { describe, expect, it } from "vitest";
import { attachment } from "../../../src/cli/values.ts";
import { schema } from "../../../src/config/schema.ts";
import { startController } from "../../support/fakes/controller.ts";

const REFUSED: [given: string[], message: string][] = [
  [["10.1.0.9"], "invalid link-local IP address: 10.1.0.9"],
  [["fd00::1"], "invalid link-local IP address: fd00::1"],
  [["0.0.0.0"], "invalid link-local IP address: 0.0.0.0"],
  [["fe80::1%eth0"], "invalid link-local IP address: fe80::1%eth0"],
  [[""], "invalid link-local IP address: "],
  [["fe80::1", "FE80:0::1"], "fe80::1: specified twice"],
  [["169.254.7.1"], "Address already in use: 169.254.7.1 is the link-local address of a on network web"],
];

const setUp = async () => {
  const bench = await startController({ options: { defaultBridge: schema.parse({}).bridge } });
  await bench.controller.ensurePredefined();
  await bench.controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  const wish = { network: "web", linkLocalIps: ["169.254.7.1", "FE80:0::A1"] };
  const { sandbox } = await bench.controller.sandboxes.create({ name: "a", networks: [wish] });
  return { ...bench, sandbox };
};

describe("link-local addresses", () => {
  it("follow the interface's other addresses, with the prefix length of the link, also after a restart and a boot", async () => {
    const { controller, store, namespaces, sandbox } = await setUp();
    const addresses = async () => (await namespaces.addresses(sandbox.namespacePath)).map(({ address }) => address);
    const all = ["10.1.0.2/24", "169.254.7.1/16", "fe80::a1/64"];
    expect((await addresses()).filter((text) => !text.startsWith("127."))).toEqual(all);
    expect(controller.sandboxes.inspect("a").endpoints[0]!.endpoint.requested).toEqual({
      ipv4: null,
      ipv6: null,
      linkLocal: ["169.254.7.1", "fe80::a1"],
    });
    namespaces.byPath.delete(sandbox.namespacePath);
    const second = await startController({ store, namespaces });
    await second.controller.restore();
    expect((await addresses()).filter((text) => !text.startsWith("127."))).toEqual(all);
  });

  it.each(REFUSED)("%j: %s", async (linkLocalIps, message) => {
    const { controller } = await setUp();
    await expect(controller.sandboxes.create({ name: "b", networks: [{ network: "web", linkLocalIps }] })).rejects.toThrow(message);
    expect(controller.sandboxes.list()).toHaveLength(1);
    await controller.sandboxes.create({ name: "b", networks: [{ network: "web" }] });
  });

  it("go to one of two sandboxes that request them at once, and are free after its removal", async () => {
    const { controller } = await setUp();
    const wish = { network: "web", linkLocalIps: ["169.254.7.2"] };
    const both = await Promise.allSettled(["b", "c"].map((name) => controller.sandboxes.create({ name, networks: [wish] })));
    expect(both.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
    await controller.sandboxes.remove(controller.sandboxes.list().find(({ sandbox }) => sandbox.name !== "a")!.sandbox.name, false);
    await controller.sandboxes.create({ name: "d", networks: [wish] });
  });

  it("are allowed on the default bridge, but not without an interface", async () => {
    const { controller } = await setUp();
    await controller.sandboxes.create({ name: "b", networks: [{ network: "bridge", linkLocalIps: ["169.254.7.1"] }] });
    for (const network of ["none", "host", "sandbox:a"]) {
      await expect(controller.sandboxes.create({ networks: [{ network, linkLocalIps: ["169.254.7.3"] }] })).rejects.toThrow(
        "conflicting options: link-local-ip and the network mode",
      );
    }
  });

  it("are written in --network as often as there are", () => {
    expect(attachment("web,link-local-ip=169.254.7.1,link-local-ip=fe80::a1")).toMatchObject({
      linkLocalIps: ["169.254.7.1", "fe80::a1"],
    });
  });
});

describe("requested addresses", () => {
  it("are told apart from chosen ones, also from those that a sandbox gets again", async () => {
    const { controller } = await setUp();
    const none = { ipv4: null, ipv6: null, linkLocal: [] };
    await controller.networks.create({ name: "dual", enableIpv6: true, ipam: [{ subnet: "10.2.0.0/24" }, { subnet: "fd02::/64" }] });
    const asked = { network: "dual", ipv4: "10.2.0.9", ipv6: "FD02:0::9" };
    expect((await controller.sandboxes.connect("a", asked)).requested).toEqual({ ...none, ipv4: "10.2.0.9", ipv6: "fd02::9" });
    await controller.sandboxes.disconnect("a", "dual", false);
    expect(await controller.sandboxes.connect("a", { network: "dual" })).toMatchObject({ ipv4: "10.2.0.9/24", requested: none });
  });
});
