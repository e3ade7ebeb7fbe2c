// Interfaces that were deleted by another program and created again by the data path: the controller configures them again.
import { describe, expect, it } from "vitest";
import { type Bench, startController } from "../../support/fakes/controller.ts";

async function bench(): Promise<Bench> {
  const made = await startController();
  await made.controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }, { subnet: "fd01::/64" }], enableIpv6: true });
  await made.controller.sandboxes.create({ name: "a", networks: [{ network: "web" }] });
  return made;
}

/** Creates the interface again, as the data path does it. */
function recreate({ namespaces }: Bench, path: string | null, name: string): void {
  namespaces.deleteLink(path, name);
  namespaces.addLink(path, name);
}

describe("an interface that was created again", () => {
  it("in a sandbox gets its addresses and routes", async () => {
    const made = await bench();
    const { sandbox, endpoints } = made.controller.sandboxes.inspect("a");
    const before = structuredClone(made.namespaces.at(sandbox.namespacePath));
    recreate(made, sandbox.namespacePath, "eth0");
    expect(made.namespaces.at(sandbox.namespacePath)).not.toEqual(before);
    await made.controller.interfaceRecreated(endpoints[0]!.endpoint.id);
    expect(made.namespaces.at(sandbox.namespacePath)).toEqual(before);
  });

  it("on the host gets the gateway's addresses", async () => {
    const made = await bench();
    const [gateway] = made.datapath.taps.filter(({ namespacePath }) => namespacePath === null);
    const before = structuredClone(made.namespaces.link(null, gateway!.interfaceName));
    expect(before.addresses).toEqual(["10.1.0.1/24", "fd01::1/64"]);
    recreate(made, null, gateway!.interfaceName);
    await made.controller.interfaceRecreated(gateway!.id);
    expect(made.namespaces.link(null, gateway!.interfaceName)).toEqual(before);
  });

  it("is left alone if its owner was removed meanwhile", async () => {
    const made = await bench();
    const { endpoints } = made.controller.sandboxes.inspect("a");
    await made.controller.sandboxes.remove("a", true);
    await made.controller.interfaceRecreated(endpoints[0]!.endpoint.id);
    await made.controller.interfaceRecreated("nobody/gateway");
    expect(made.logged.filter((line) => line.startsWith("error"))).toEqual([]);
  });

  it("is reported if it can't be configured", async () => {
    const made = await bench();
    const { sandbox, endpoints } = made.controller.sandboxes.inspect("a");
    made.namespaces.deleteLink(sandbox.namespacePath, "eth0");
    await made.controller.interfaceRecreated(endpoints[0]!.endpoint.id);
    expect(made.logged.at(-1)).toMatch(/^error reconfiguring the interface of [0-9a-f]+ failed/);
  });
});
