// What the controller gives the name service, and when: the sandboxes to serve, and the records from which it computes names.
import { describe, expect, it } from "vitest";
import { checkHostname } from "../../../../src/controller/state/names.ts";
import { startController } from "../../../support/fakes/controller.ts";

describe("the name service", () => {
  it("serves sandboxes that have files of their own, and knows their networks", async () => {
    const { controller, names } = await startController();
    await controller.ensurePredefined();
    for (const name of ["a", "b"]) await controller.networks.create({ name });
    await controller.sandboxes.create({ name: "one", networks: [{ network: "a" }] });
    await controller.sandboxes.create({ name: "bare" });
    await controller.sandboxes.create({ name: "guest", networks: [{ network: "sandbox:one" }] });
    await controller.sandboxes.create({ name: "onhost", networks: [{ network: "host" }] });
    expect([...names.served]).toEqual([
      ["one", ["a"]],
      ["bare", []],
      ["onhost", ["host"]],
    ]);
    await controller.sandboxes.connect("one", { network: "b" });
    expect(names.served.get("one")).toEqual(["a", "b"]);
    await controller.sandboxes.disconnect("one", "a", false);
    expect(names.served.get("one")).toEqual(["b"]);
    for (const name of ["guest", "onhost", "one", "bare"]) await controller.sandboxes.remove(name, false);
    expect(names.served.size).toBe(0);
  });

  it.each(["serve names", "write files"])("that fails at '%s' leaves everything as it was", async (step) => {
    const { controller, names, namespaces } = await startController();
    await controller.networks.create({ name: "a" });
    await controller.sandboxes.create({ name: "one" });
    namespaces.onChange = (what) => {
      if (what.startsWith(step)) throw new Error("no");
    };
    if (step === "serve names") await expect(controller.sandboxes.create({ name: "two" })).rejects.toThrow("no");
    else await expect(controller.sandboxes.connect("one", { network: "a" })).rejects.toThrow("no");
    namespaces.onChange = () => {};
    expect(controller.sandboxes.list().map(({ sandbox, endpoints }) => [sandbox.name, endpoints.length])).toEqual([["one", 0]]);
    expect([...names.served.keys()]).toEqual(["one"]);
    expect(namespaces.paths).toHaveLength(1);
  });

  it("serves stored sandboxes again after a restart", async () => {
    const first = await startController();
    await first.controller.networks.create({ name: "a" });
    await first.controller.sandboxes.create({ name: "one", networks: [{ network: "a" }], dns: { servers: ["10.0.0.1"] } });
    const second = await startController({ store: first.store, namespaces: first.namespaces });
    await second.controller.restore();
    expect([...second.names.served]).toEqual([["one", ["a"]]]);
    expect(second.controller.sandboxes.inspect("one").sandbox.dns).toEqual({ servers: ["10.0.0.1"], search: [], options: [] });
  });

  it("refuses settings if the sandbox has no resolver of its own", async () => {
    const { controller } = await startController();
    await controller.ensurePredefined();
    await controller.sandboxes.create({ name: "one" });
    const request = { name: "two", networks: [{ network: "sandbox:one" }] };
    for (const [settings, message] of [
      [{ dns: { search: ["a"] } }, "conflicting options: dns and the network mode"],
      [{ extraHosts: [{ name: "db", address: "192.0.2.7" }] }, "conflicting options: custom host-to-IP mapping and the network mode"],
      [{ domainname: "example.org" }, "conflicting options: domainname and the network mode"],
    ] as const) {
      await expect(controller.sandboxes.create({ ...request, ...structuredClone(settings) } as never)).rejects.toThrow(message);
    }
  });

  it("are allowed on the host's stack, where the sandbox gets its own files, also from the next daemon", async () => {
    const first = await startController();
    await first.controller.ensurePredefined();
    const networks = [{ network: "host" }];
    await first.controller.sandboxes.create({ name: "plain", networks });
    await first.controller.sandboxes.create({ name: "dns", networks, dns: { search: ["a"] } });
    await first.controller.sandboxes.create({ name: "hosts", networks, extraHosts: [{ name: "db", address: "192.0.2.7" }] });
    expect([...first.names.served.keys()].sort()).toEqual(["dns", "hosts", "plain"]);
    const second = await startController({ store: first.store, namespaces: first.namespaces });
    await second.controller.restore();
    expect([...second.names.served.keys()].sort()).toEqual(["dns", "hosts", "plain"]);
    for (const name of ["plain", "dns", "hosts"]) await second.controller.sandboxes.remove(name, false);
    expect([...second.names.served.keys()]).toEqual([]);
  });
});

describe("the records for names", () => {
  it("leave out what isn't applied yet, except a sandbox's own endpoints, and change their generation with each change", async () => {
    const { controller, names, namespaces } = await startController();
    const network = await controller.networks.create({ name: "a" });
    const { records } = names;
    const seen: string[] = [];
    namespaces.onChange = (what) => {
      if (what.startsWith("serve names")) seen.push(`${records!.members(network.id).length} ${[...names.served.keys()].join()}`);
    };
    const before = records!.generation;
    const { sandbox } = await controller.sandboxes.create({ name: "one", networks: [{ network: "a" }] });
    expect(seen).toEqual(["0 "]);
    expect(names.served.get("one")).toEqual(["a"]);
    expect(records!.generation).toBeGreaterThan(before);
    expect(records!.members(network.id).map(({ endpoint }) => endpoint.name)).toEqual(["one"]);
    const during = records!.generation;
    await controller.sandboxes.remove("one", false);
    expect(records!.generation).toBeGreaterThan(during);
    expect([records!.members(network.id), records!.attachments(sandbox.id), records!.sandbox(sandbox.id)]).toEqual([[], [], undefined]);
  });

  it("put the network of the highest gateway priority first", async () => {
    const { controller, names } = await startController();
    for (const name of ["a", "b", "c"]) await controller.networks.create({ name });
    const networks = [{ network: "a" }, { network: "b", gwPriority: 5 }, { network: "c" }];
    const { sandbox } = await controller.sandboxes.create({ name: "one", networks });
    expect(names.records!.attachments(sandbox.id).map(({ network }) => network.name)).toEqual(["b", "a", "c"]);
  });
});

describe("a hostname", () => {
  it.each(["order_db", "my_corp.lan", "-x", "büro", "a".repeat(63), `${"a".repeat(32)}.${"b".repeat(31)}`])("may be %s", (name) => {
    expect(() => checkHostname(name)).not.toThrow();
  });

  it.each(["a b", "a\tb", "a#b", "a\0", ".", "a.", "a..b", "a".repeat(64), "ü".repeat(32), `${"a".repeat(33)}.${"b".repeat(31)}`])(
    "may not be %j",
    (name) => {
      expect(() => checkHostname(name, "domainname")).toThrow("invalid domainname");
    },
  );
});
