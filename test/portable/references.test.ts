// How programs name objects and select their events, through the API of real hosts.
import { describe, expect, it } from "vitest";
import type { Host } from "../../src/portable/library.ts";
import { cluster, host } from "../support/portable/hosts.ts";

interface Kind {
  /** Returns the id. */
  create(api: Host, name: string): Promise<string>;
  remove(api: Host, reference: string): Promise<unknown>;
  /** Returns the name. */
  inspect(api: Host, reference: string): Promise<string>;
}

const KINDS: Readonly<Record<string, Kind>> = {
  network: {
    create: async (api, name) => (await api.network.create({ name, internal: true })).network!.id,
    remove: (api, network) => api.network.remove({ network }),
    inspect: async (api, network) => (await api.network.inspect({ network })).network!.name,
  },
  sandbox: {
    create: async (api, name) => (await api.sandbox.create({ name, machine: {}, attachments: [{ network: "name:lab" }] })).sandbox!.id,
    remove: (api, sandbox) => api.sandbox.remove({ sandbox, force: true }),
    inspect: async (api, sandbox) => (await api.sandbox.inspect({ sandbox })).sandbox!.name,
  },
  service: {
    create: async (api, name) => (await api.service.create({ name, networks: [{ network: "name:lab" }] })).service!.id,
    remove: (api, service) => api.service.remove({ service }),
    inspect: async (api, service) => (await api.service.inspect({ service })).service!.name,
  },
};

/** Returns the stored events that pass the filters: "network create lab". */
async function events(api: Host, ...filters: string[]): Promise<string[]> {
  for await (const first of api.event.watch({ since: "1h", filters }))
    return first.events.map(({ type, action, attributes }) => `${type} ${action} ${attributes.name}`);
  return [];
}

describe("name:NAME", () => {
  it.each(Object.entries(KINDS))("removes a %s once, and never the one whose id starts with the name", async (_, { create, remove }) => {
    const api = await host();
    await api.network.create({ name: "lab", internal: true });
    const other = await create(api, "other");
    const name = other.slice(0, 8);
    await create(api, name);
    await remove(api, `name:${name}`);
    for (const text of [name, other]) await expect(remove(api, `name:${text}`)).rejects.toMatchObject({ code: "NOT_FOUND" });
    await expect(remove(api, "name:")).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    // The other one is still there, and its short id works.
    await remove(api, name);
  });

  it("finds a host only by its name", async () => {
    const [a] = await cluster("a");
    const { node } = await a.cluster.inspectNode({ node: "name:a" });
    const short = node!.id.slice(0, 8);
    expect((await a.cluster.inspectNode({ node: short })).node!.name).toBe("a");
    for (const text of [short, "self"])
      await expect(a.cluster.inspectNode({ node: `name:${text}` })).rejects.toMatchObject({ code: "NOT_FOUND" });
  });

  it("selects only that name in filters", async () => {
    const api = await host();
    const name = (await api.network.create({ name: "lab", internal: true })).network!.id.slice(0, 8);
    await api.network.create({ name, internal: true });
    await api.sandbox.create({ name: "other", machine: {}, attachments: [{ network: "lab" }] });
    await api.sandbox.create({ name: "own", machine: {}, attachments: [{ network: name }] });
    const listed = async (filter: string): Promise<string[]> =>
      (await api.sandbox.list({ filters: [filter] })).sandboxes.map((one) => one.name);
    expect(await listed(`network=${name}`)).toEqual(["other", "own"]);
    expect(await listed(`network=name:${name}`)).toEqual(["own"]);
    expect(await events(api, `network=name:${name}`, "event=create")).toEqual([`network create ${name}`]);
  });
});

describe("the start of an id", () => {
  it.each(Object.entries(KINDS))("removes a %s only from six digits on", async (_, { create, remove, inspect }) => {
    const api = await host();
    await api.network.create({ name: "lab", internal: true });
    const id = await create(api, "other");
    const name = id.slice(0, 5);
    await create(api, name);
    await remove(api, name);
    const refusal = { code: "NOT_FOUND", message: expect.stringContaining("give at least its first 6 digits") };
    for (const text of [name, id[0]!]) await expect(remove(api, text)).rejects.toMatchObject(refusal);
    expect(await inspect(api, name)).toBe("other");
    await remove(api, id.slice(0, 6));
    await expect(inspect(api, id)).rejects.toMatchObject({ code: "NOT_FOUND" });
  });

  it("doesn't choose the network or the service of a new sandbox, nor the sandbox to change", async () => {
    const api = await host();
    const network = (await api.network.create({ name: "lab", internal: true })).network!.id.slice(0, 5);
    const [sandbox, service] = [await KINDS.sandbox!.create(api, "vm"), await KINDS.service!.create(api, "web")].map((id) =>
      id.slice(0, 5),
    );
    for (const call of [
      () => api.sandbox.create({ name: "new", machine: {}, attachments: [{ network }] }),
      () => api.sandbox.update({ sandbox: "vm", service: service! }),
      () => api.sandbox.update({ sandbox: sandbox!, egress: ["none"] }),
      () => api.sandbox.rename({ sandbox: sandbox!, name: "new" }),
      () => api.endpoint.disconnect({ sandbox: "vm", network }),
    ])
      await expect(call()).rejects.toThrow("give at least its first 6 digits");
  });

  it("changes or removes a host only from six digits on", async () => {
    const [a] = await cluster("a", "other");
    const { id } = (await a.cluster.inspectNode({ node: "other" })).node!;
    const node = id.slice(0, 5);
    await expect(a.cluster.removeNode({ node, force: true })).rejects.toMatchObject({ code: "NOT_FOUND" });
    await expect(a.cluster.updateNode({ node, availability: "drain" })).rejects.toMatchObject({ code: "NOT_FOUND" });
    expect((await a.cluster.inspectNode({ node })).node).toMatchObject({ name: "other", availability: "active" });
    expect((await a.cluster.removeNode({ node: id.slice(0, 6), force: true })).node!.name).toBe("other");
  });
});

it("selects the events of networks and hosts by their labels, which don't replace other attributes", async () => {
  const [a] = await cluster("a");
  await a.network.create({ name: "other", internal: true });
  await a.network.create({ name: "lab", internal: true, labels: { ci: "1", name: "label" } });
  await a.sandbox.create({ name: "job", machine: {}, attachments: [{ network: "lab" }] });
  await a.sandbox.remove({ sandbox: "job", force: true });
  await a.network.remove({ network: "lab" });
  expect(await events(a, "label=ci")).toEqual(["create", "connect", "disconnect", "destroy"].map((action) => `network ${action} lab`));
  await a.cluster.updateNode({ node: "a", labelsAdd: { rack: "7" } });
  await expect.poll(() => events(a, "label=rack=7")).toContain("node update a");
});
