// Damaged records are set aside: the controller serves everything else, warns of the object and how to remove it, keeps its names and
// addresses reserved, and uses the object again when the record is repaired.
import { beforeEach, describe, expect, it } from "vitest";
import type { Json } from "../../../../src/store/store.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { type Bench, STATE_DIR, startController } from "../../../support/fakes/controller.ts";
import { DamagedStore } from "../../../support/fakes/damaged-store.ts";
import { MemoryNamespaces } from "../../../support/fakes/memory-namespaces.ts";

let store: DamagedStore;
let namespaces: MemoryNamespaces;
let ids: Readonly<Record<"web" | "far" | "box" | "other", string>>;

const start = async (options = {}): Promise<Bench> => {
  const bench = await startController({ store, namespaces, options });
  await bench.controller.restore();
  return bench;
};

beforeEach(async () => {
  store = new DamagedStore();
  namespaces = new MemoryNamespaces();
  const { controller } = await startController({ store, namespaces });
  await controller.ensurePredefined();
  const web = await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  const far = await controller.networks.create({ name: "far", driver: "overlay", ipam: [{ subnet: "10.2.0.0/24" }] });
  const box = await controller.sandboxes.create({ name: "box", networks: [{ network: "web" }, { network: "far" }] });
  const other = await controller.sandboxes.create({ name: "other", networks: [{ network: "web" }] });
  await controller.peers.add("192.0.2.2", undefined, undefined);
  ids = { web: web.id, far: far.id, box: box.sandbox.id, other: other.sandbox.id };
});

const short = (id: string): string => id.slice(0, 12);

async function change(key: string, edit: (value: Record<string, Json>) => object): Promise<() => Promise<unknown>> {
  store = await store.copy();
  const { value } = (await store.get(key))!;
  await store.commit({ puts: [{ key, value: edit(value as Record<string, Json>) as Json }] });
  return () => store.commit({ puts: [{ key, value }] });
}

describe("a damaged network", () => {
  it("is set aside with its endpoints, and keeps its name, subnet, VNI and interface", async () => {
    const repair = await change(`network/${ids.web}`, (value) => ({ ...value, driverState: { interfaceName: "weft77" } }));
    await change(`network/${ids.far}`, (value) => ({ ...value, options: { mtu: "x" } }));
    const { controller } = await start();
    expect(controller.networks.list().map(({ name }) => name)).toEqual(["host", "none"]);
    expect(controller.sandboxes.list().map(({ sandbox, endpoints }) => [sandbox.name, endpoints.length])).toEqual([
      ["box", 0],
      ["other", 0],
    ]);
    expect(sentences(controller.warnings())).toContain(
      `network web was left out, because its stored record is damaged (gatewayMac: Invalid input: expected string, received undefined), and so are its endpoints (2): restore the store from a backup, or remove it with \`weft network rm ${short(ids.web)}\``,
    );
    await expect(controller.networks.create({ name: "web" })).rejects.toThrow(/name web already exists, but its stored record is damaged/);
    await expect(controller.networks.create({ name: "new", ipam: [{ subnet: "10.1.0.0/25" }] })).rejects.toThrow(/overlaps .*web/);
    for (const name of ["weft77", `br-${short(ids.web)}`]) {
      const options = { "com.docker.network.bridge.name": name };
      await expect(controller.networks.create({ name: "new", options })).rejects.toThrow(/already exists on this host/);
    }
    const fresh = await controller.networks.create({ name: "new", driver: "overlay" });
    expect(fresh.driverState.vnis).toEqual([4097]);

    await repair();
    const again = await start();
    expect(again.controller.networks.inspect("web").endpoints.map(({ endpoint }) => endpoint.name)).toEqual(["box", "other"]);
  });

  it("is removed by its name, with its endpoints", async () => {
    store.broken.add(`network/${ids.web}`);
    const { controller } = await start();
    expect(await controller.networks.remove("web")).toMatchObject({ id: ids.web, name: "web" });
    expect((await store.list("")).filter(({ value }) => JSON.stringify(value).includes(ids.web))).toEqual([]);
    expect(controller.warnings()).toEqual([]);
    expect(namespaces.hasHostLink(`br-${short(ids.web)}`)).toBe(false);
    await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  });

  it("is removed by the command in its warning", async () => {
    store.broken.add(`network/${ids.web}`);
    const { controller } = await start();
    await expectRemedy(
      "record-damaged",
      () => controller.warnings(),
      ({ steps }) => controller.networks.remove(steps[0]!.text.replace("weft network rm ", "")),
    );
  });

  it("may be a predefined one", async () => {
    for (const { id, name } of (await start()).controller.networks.list()) if (name !== "web") store.broken.add(`network/${id}`);
    const { controller } = await start();
    await controller.ensurePredefined();
    expect(controller.networks.list().map(({ name }) => name)).toEqual(["web"]);
    await controller.networks.remove("host");
    expect(controller.networks.list().map(({ name }) => name)).toEqual(["host", "web"]);
  });

  it.each([
    ["whose driver is unknown", { driver: "sriov" }, /unknown network driver "sriov"/],
    ["with another's name", { name: "web" }, /another network has its name/],
    [
      "whose gateway is no address",
      { ipam: [{ subnet: "10.2.0.0/24", ipRange: null, gateway: "x", auxAddresses: {} }] },
      /ipam\.0\.gateway/,
    ],
    ["with another VNI's type", { driverState: { vnis: "5", mtuBytes: 1450 } }, /vnis: .*expected array/],
    ["stored under another's id", { id: "0".repeat(64) }, /id: it is stored under another/],
  ])("is one %s", async (_, fields, reason) => {
    await change(`network/${ids.far}`, (value) => ({ ...value, ...fields }));
    const { controller } = await start();
    expect(sentences(controller.warnings())).toEqual([expect.stringMatching(reason)]);
    expect(controller.sandboxes.inspect("box").endpoints).toHaveLength(1);
  });
});

describe("a damaged sandbox", () => {
  it("keeps its name, namespace and addresses until it is removed", async () => {
    const { namespacePath } = (await start()).controller.sandboxes.inspect("other").sandbox;
    await change(`sandbox/${ids.other}`, () => ({ name: "other" }));
    const { controller } = await start();
    expect(namespaces.inode(namespacePath)).not.toBeNull();
    expect(namespacePath.startsWith(STATE_DIR)).toBe(true);
    await expect(controller.sandboxes.create({ name: "other" })).rejects.toThrow(/already exists, but its stored record is damaged/);
    await expect(controller.sandboxes.create({ name: "new", networks: [{ network: "web", ipv4: "10.1.0.3" }] })).rejects.toThrow(/in use/);
    expect(await controller.sandboxes.remove("other", false)).toMatchObject({ id: ids.other, name: "other" });
    expect(namespaces.inode(namespacePath)).toBeNull();
    await controller.sandboxes.create({ name: "other", networks: [{ network: "web", ipv4: "10.1.0.3" }] });
    expect(controller.warnings()).toEqual([]);
  });

  it("may be missing entirely", async () => {
    await store.commit({ deletes: [`sandbox/${ids.other}`] });
    const { controller } = await start();
    expect(sentences(controller.warnings())).toEqual([expect.stringMatching(/^sandbox other was left out, .*\(it is missing\)/)]);
    await controller.sandboxes.remove("other", false);
    expect(controller.networks.inspect("web").endpoints).toHaveLength(1);
  });
});

describe("a damaged endpoint", () => {
  const endpointOf = async (sandbox: string): Promise<string> =>
    (await store.list("endpoint/")).find(({ value }) => (value as { sandboxId: string }).sandboxId === sandbox)!.key;

  it("keeps its address and is removed with its sandbox", async () => {
    const key = await endpointOf(ids.other);
    await change(key, (value) => ({ ...value, mac: "nonsense" }));
    const { controller } = await start();
    expect(sentences(controller.warnings())).toEqual([
      expect.stringMatching(/^endpoint other was left out, .*mac: .*weft sandbox rm [0-9a-f]{12}`$/),
    ]);
    const taken = { name: "new", networks: [{ network: "web", ipv4: "10.1.0.3" }] };
    await expect(controller.sandboxes.create(taken)).rejects.toThrow(/in use/);
    await controller.reconcile();
    await expect(controller.sandboxes.create(taken)).rejects.toThrow(/in use/);
    await controller.sandboxes.remove("other", false);
    expect(await store.get(key)).toBeNull();
    expect(controller.warnings()).toEqual([]);
    await controller.reconcile();
    await controller.sandboxes.create(taken);
  });

  it("may have the address of another endpoint", async () => {
    await change(await endpointOf(ids.other), (value) => ({ ...value, ipv4: "10.1.0.2/24" }));
    const { controller } = await start();
    expect(sentences(controller.warnings())).toEqual([
      expect.stringMatching(/endpoint \w+ was left out, .*Address already in use: 10\.1\.0\.2/),
    ]);
    expect(controller.sandboxes.list().flatMap(({ endpoints }) => endpoints.filter(({ network }) => network.name === "web"))).toHaveLength(
      1,
    );
  });
});

it("a damaged peer was left out, and keeps its secret until it is removed", async () => {
  await change("peer/all/192.0.2.2", (value) => ({ ...value, port: "x" }));
  const { controller, datapath } = await start();
  expect(datapath.all("vteps")).toEqual([]);
  expect(sentences(controller.warnings())).toEqual([
    expect.stringMatching(/^peer 192\.0\.2\.2 was left out, .*`weft peer rm 192\.0\.2\.2`$/),
  ]);
  expect(await controller.peers.remove("192.0.2.2", undefined)).toMatchObject({ address: "192.0.2.2" });
  expect(controller.warnings()).toEqual([]);
  await controller.peers.add("192.0.2.2", undefined, undefined);
});

describe("restrictions in a damaged record", () => {
  /** Reports for each endpoint of the sandbox whether the engine limits it. */
  const limits = ({ controller, datapath }: Bench, sandbox: string): boolean[] =>
    controller.sandboxes.inspect(sandbox).endpoints.map(({ endpoint }) => datapath.isLimited(endpoint.id));

  it.each([{ name: "db" }, { labels: { "weft.service": "db" } }])("still close the members of a service for %j", async (subject) => {
    store = await store.copy();
    const before = await start();
    const { service } = await before.controller.services.create({ name: "db", networks: [{ network: "web" }] });
    await before.controller.sandboxes.update("other", { service: "db" });
    await before.controller.policies.apply("web", [{ name: "closed", subject, ingress: [] }], false);
    expect(limits(before, "other")).toEqual([true]);

    store = await store.copy();
    store.broken.add(`service/${service.id}`);
    const after = await start();
    expect(limits(after, "other")).toEqual([true]);
    expect(limits(after, "box")).not.toContain(true);
    await after.controller.services.remove("db");
    expect(limits(after, "other")).toEqual([false]);
  });

  it("still close the egress that a network's allowlist shares with other networks", async () => {
    store = await store.copy();
    const before = await start({ egress: true });
    const options = { "weft.egress": "192.0.2.9" };
    const limited = await before.controller.networks.create({ name: "limited", driver: "overlay", options });
    const { sandbox } = await before.controller.sandboxes.create({ name: "app", networks: [{ network: "limited" }, { network: "far" }] });
    const isEgressLimited = ({ controller, datapath }: Bench): boolean => {
      const egress = controller.networks.inspect("weft_gwbridge").endpoints.find(({ endpoint }) => endpoint.sandboxId === sandbox.id);
      return datapath.isLimited(egress!.endpoint.id);
    };
    expect(isEgressLimited(before)).toBe(true);

    store = await store.copy();
    store.broken.add(`network/${limited.id}`);
    const after = await start({ egress: true });
    expect(isEgressLimited(after)).toBe(true);
    await after.controller.networks.remove("limited");
    expect(isEgressLimited(after)).toBe(false);
  });
});
