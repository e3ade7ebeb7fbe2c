// Every method of the API either works on a portable host, or is refused with a reason and an alternative.
import { expect, it } from "vitest";
import { SERVICES } from "../../src/api/proto.ts";
import type { Host } from "../../src/portable/library.ts";
import { hasTcp } from "../../src/portable/stations/sockets.ts";
import { type Api, cluster, host, machine, warningsOf } from "../support/portable/hosts.ts";

const REFUSAL = /^a portable daemon can't .+, because .+: .+/;

/** Returns the host's API, which adds each call's name to `called`. */
function recorded(api: Host, called: Set<string>): Api {
  const services = Object.keys(SERVICES).map((service) => {
    const methods = Object.entries(api[service as keyof Api] as object).map(([method, call]) => [
      method,
      (...args: unknown[]) => called.add(`${service}.${method}`) && call(...args),
    ]);
    return [service, Object.fromEntries(methods)];
  });
  return Object.fromEntries(services);
}

async function first<T>(stream: AsyncIterable<T>): Promise<T> {
  for await (const one of stream) return one;
  throw new Error("the stream has ended without a response");
}

const names = (all: readonly { readonly name: string }[]): string[] => all.map(({ name }) => name).sort();

async function useObjects(api: Api): Promise<void> {
  for (const name of ["one", "two", "unused"]) await api.network.create({ name, internal: true });
  await api.service.create({ name: "web", networks: [{ network: "one" }], drainMs: 0 });
  await api.sandbox.create({ name: "old", machine: {}, attachments: [{ network: "one" }] });
  await api.sandbox.rename({ sandbox: "old", name: "vm" });
  await api.sandbox.update({ sandbox: "vm", service: "web", egress: ["10.0.0.1:80"] });
  await api.endpoint.connect({ sandbox: "vm", attachment: { network: "two" } });
  expect((await api.sandbox.inspect({ sandbox: "vm" })).sandbox!.endpoints).toHaveLength(2);
  expect(names((await api.network.prune()).networks)).toEqual(["unused"]);
  await api.endpoint.disconnect({ sandbox: "vm", network: "two" });
  await api.network.remove({ network: "two" });
  await api.lease.release({ lease: (await first(api.lease.hold())).lease });
  await api.service.update({ service: "web", aliasAdd: ["www"] });
  expect((await api.service.inspect({ service: "web" })).service!.members).toHaveLength(1);
  expect((await api.service.list()).services).toHaveLength(1);
  expect(names((await api.network.list()).networks)).toEqual([...(hasTcp() ? ["bridge"] : []), "host", "none", "one"]);
  expect((await api.network.inspect({ network: "one" })).network!.internal).toBe(true);
  expect(JSON.stringify(await api.network.listNames({ network: "one" }))).toContain("www");
  expect((await api.sandbox.listRefused({ sandbox: "vm" })).destinations).toEqual([]);
  await api.policy.apply({ network: "one", policies: [{ name: "closed", subject: { name: "vm" }, ingress: { rules: [] } }] });
  expect(JSON.stringify(await api.policy.list({ network: "one" }))).toContain("closed");
  await machine(api, "other", "one");
  expect(JSON.stringify(await api.policy.explain({ from: "other", to: "vm", port: 80 }))).toContain("closed");
  await api.policy.remove({ network: "one", names: ["closed"] });
  await api.fault.add({ from: [{ name: "vm" }], to: [{ name: "other" }], cut: true });
  expect((await api.fault.list()).faults).toHaveLength(1);
  await api.fault.remove({ all: true });
  expect(JSON.stringify(await first(api.event.watch({ since: "2000-01-01T00:00:00Z" })))).toContain("create");
}

async function useDiagnostics(api: Api): Promise<void> {
  expect(await first(api.diagnostics.stats())).toMatchObject({ lawDifference: "0" });
  expect((await api.diagnostics.drops({ all: true })).reasons).not.toEqual([]);
  expect((await first(api.diagnostics.fdb({ network: "one" }))).entries).not.toEqual([]);
  expect((await api.diagnostics.neighbors({ network: "one" })).neighbors).not.toEqual([]);
  expect((await api.diagnostics.vteps({ network: "one" })).vteps).toEqual([]);
  expect((await first(api.diagnostics.trace({ sandbox: "other", destination: "vm" }))).lines).not.toEqual([]);
  expect((await first(api.diagnostics.capture({ network: "one" }))).data).not.toHaveLength(0);
  expect((await api.diagnostics.audit()).mended).toBe(0);
  await first(api.diagnostics.watchConnections());
  await api.diagnostics.listHistory();
  expect(await api.node.info()).toMatchObject({ portable: true });
  expect((await api.node.version()).version).toMatch(/^\d/);
  expect(await warningsOf(api)).toEqual([]);
  expect((await api.node.listWarnings()).accepted).toEqual([]);
  await expect(api.node.acceptWarning({ code: "disk-full" })).rejects.toThrow("this host has no warning disk-full");
  await expect(api.node.restoreWarning({ code: "disk-full" })).rejects.toThrow("this host has no accepted warning disk-full");
  await api.node.flushDns();
  await api.node.setObservation({ on: false });
}

/** What a portable host can never have is listed as empty, and can't be found. */
async function lookForAbsent(api: Api): Promise<void> {
  expect((await api.project.list()).projects).toEqual([]);
  expect((await api.project.previewShare({ name: "shop" })).spares).toEqual([]);
  await expect(api.project.remove({ name: "shop" })).rejects.toThrow(/shop not found/);
  await expect(api.project.move({ name: "shop/db", host: "manager" })).rejects.toThrow(/cluster/);
  expect((await api.route.list()).routes).toEqual([]);
  await expect(api.route.remove({ subnet: "10.9.0.0/24" })).rejects.toThrow(/10\.9\.0\.0/);
  await expect(api.network.hide({ network: "one" })).rejects.toThrow(/isn't exposed/);
  // test/e2e/portable-worker.test.ts has a static peer, which needs the standard ports.
  expect((await api.staticPeer.list()).peers).toEqual([]);
  await expect(api.staticPeer.remove({ address: "192.0.2.1" })).rejects.toThrow(/192\.0\.2\.1/);
}

async function removeObjects(api: Api): Promise<void> {
  await api.sandbox.stop({ sandbox: "vm" });
  for (const { id } of (await api.sandbox.list()).sandboxes) await api.sandbox.remove({ sandbox: id, force: true });
  await api.service.remove({ service: "web" });
}

async function useCluster(api: Api, worker: Api, successor: Api): Promise<void> {
  const { status } = await api.cluster.init();
  const { token } = await api.cluster.createToken({ role: "worker" });
  await worker.cluster.join({ token, managers: status!.managerAddresses });
  for (const { id } of (await api.cluster.listTokens()).tokens) await api.cluster.removeToken({ token: id });
  await api.cluster.updateNode({ node: "worker", labelsAdd: { room: "1" } });
  expect((await api.cluster.inspectNode({ node: "worker" })).node!.labels).toEqual({ room: "1" });
  expect((await api.cluster.status()).role).toBe("manager");
  await api.cluster.testPorts();
  await api.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  await api.key.rotate();
  await api.key.list();
  await api.key.associations();
  const before = await api.cluster.authority();
  await api.cluster.replaceAuthority();
  expect(await api.cluster.authority()).not.toEqual(before);
  await expect.poll(async () => (await api.cluster.authority()).former).toEqual([]);
  const finished: boolean[] = [];
  for await (const progress of api.cluster.replaceSecrets()) finished.push(progress.finished);
  expect(finished.at(-1)).toBe(true);
  await api.cluster.storeStatus();
  await expect(api.cluster.recover()).rejects.toThrow(/already/);
  await api.cluster.removeNode({ node: "worker", force: true });
  expect(names((await api.cluster.listNodes()).nodes)).toEqual(["manager"]);
  const { document } = await api.cluster.backupStore();
  await api.cluster.leave({ force: true });
  await successor.cluster.restoreStore({ document, force: true });
  expect(names((await successor.network.list()).networks)).toContain("lab");
}

const refusedMethods = (api: Api): (() => Promise<unknown>)[] => [
  () => api.network.expose({ network: "one", all: true }),
  () => api.sandbox.started({ sandbox: "vm" }),
  () => api.project.describe({ name: "shop" }),
  () => api.project.share({ name: "shop" }),
  () => api.project.separate({ name: "shop" }),
  () => api.project.previewData({ name: "shop" }),
  () => api.project.getConversion({ name: "shop" }),
  () => api.project.setConversion({ name: "shop" }),
  () => api.project.checkMasquerade({ project: "shop", network: "shop_default" }),
  () => api.project.checkFirewall({ network: "shop_default" }),
  () => api.project.checkPorts({}),
  () => api.project.keepRules({}),
  () => api.node.startSession({ socketPath: "/nowhere" }),
  () => api.cluster.moveStore({ etcd: {} }),
  () => api.staticPeer.add({ address: "192.0.2.1", espTransport: "raw" }),
  () => api.domain.list(),
  () => api.domain.listCertificates(),
  () => api.domain.storeCertificate(),
  () => api.domain.removeCertificate({ name: "example.org" }),
  () => api.domain.renew({ all: true }),
  () => api.domain.authority(),
  () => api.domain.listAddresses(),
  () => api.domain.listDnsZones(),
  () => api.domain.setDnsZone({ zone: "example.org", hook: "/bin/true" }),
  () => api.domain.removeDnsZone({ zone: "example.org" }),
];

it("carries out or refuses every method", async () => {
  const called = new Set<string>();
  const hosts = await Promise.all(["manager", "worker", "successor"].map((name) => host({ name })));
  const [api, worker, successor] = hosts.map((one) => recorded(one, called)) as [Api, Api, Api];
  await useObjects(api);
  await useDiagnostics(api);
  await lookForAbsent(api);
  for (const call of refusedMethods(api)) await expect(call(), String(call)).rejects.toThrow(REFUSAL);
  await removeObjects(api);
  await useCluster(api, worker, successor);
  const all = Object.entries(SERVICES).flatMap(([service, methods]) =>
    Object.keys(methods).map((method) => `${service}.${method.replace(/^./, (letter) => letter.toLowerCase())}`),
  );
  expect(all.filter((method) => !called.has(method))).toEqual([]);
});

it("refuses the fields that it would have to ignore, and changes nothing", async () => {
  const [api] = await cluster("a");
  await api.network.create({ name: "lab", internal: true });
  await api.service.create({ name: "web", networks: [{ network: "lab" }] });
  const vm = { machine: {}, attachments: [{ network: "lab" }] };
  await api.sandbox.create({ name: "vm", ...vm });
  const publish = [{ protocol: "udp", hostPortFirst: 8080 }];
  const service = { name: "new", networks: [{ network: "lab" }] };
  const state = async () => await Promise.all([api.network.list(), api.sandbox.list(), api.service.list()]);
  const before = await state();
  for (const call of [
    () => api.network.create({ name: "new", driver: "macvlan", options: { parent: "eth0" } }),
    () => api.network.create({ name: "new", driver: "routed" }),
    () => api.network.create({ name: "new", internal: true, ipamDriver: "other" }),
    () => api.network.create({ name: "new", internal: true, options: { "com.docker.network.bridge.name": "br0" } }),
    () => api.sandbox.create({ attachments: vm.attachments }),
    () => api.sandbox.create({ ...vm, argv: ["true"] }),
    () => api.sandbox.create({ ...vm, namespacePath: "/run/netns/other" }),
    () => api.sandbox.create({ ...vm, machine: { taps: true } }),
    () => api.sandbox.create({ ...vm, machine: { ownerUid: 54_321 } }),
    () => api.sandbox.create({ ...vm, publish }),
    () => api.sandbox.create({ ...vm, dns: { servers: ["192.0.2.1"] } }),
    () => api.sandbox.update({ sandbox: "vm", publishAdd: publish }),
    () => api.service.create({ ...service, publish }),
    () => api.service.create({ ...service, sleep: {} }),
    () => api.service.create({ ...service, domains: [{ name: "example.org" }] }),
    () => api.node.setObservation({ on: true }),
    () => api.cluster.init({ store: {} }),
  ])
    await expect(call(), String(call)).rejects.toThrow(REFUSAL);
  await expect(api.sandbox.create({ attachments: vm.attachments })).rejects.toThrow("`machine: {}`");
  await expect(api.sandbox.create({ ...vm, sysctls: { "net.ipv4.ip_forward": "1" } })).rejects.toThrow(/machine/);
  expect(await state()).toEqual(before);
});
