// Portable hosts of one process in a cluster, with real frames over the loopback link.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { withoutPort } from "../../src/net/text.ts";
import { type Api, boot, cluster, host, machine, warningsOf } from "../support/portable/hosts.ts";

const SOON_MS = 300;

async function overlay(manager: Api, workers: readonly Api[], options: Record<string, string> = {}): Promise<void> {
  await manager.network.create({ name: "lab", driver: "overlay", enableIpv6: true, options });
  for (const worker of workers)
    await expect.poll(async () => (await worker.network.list()).networks.map(({ name }) => name)).toContain("lab");
}

describe("a cluster of portable hosts", () => {
  it.each([
    ["a plain", { encrypted: "false" }, false],
    ["an encrypted", {}, true],
  ])("connects machines by name over %s overlay, and balances a service", async (_, options, isEncrypted) => {
    const [a, b, c] = await cluster("a", "b", "c");
    await overlay(a, [b, c], options);
    await a.service.create({ name: "web", networks: [{ network: "lab" }] });
    const client = await machine(c, "client", "lab");
    for (const [name, on] of Object.entries({ one: a, two: b })) {
      await expect.poll(async () => (await on.service.list()).services).toHaveLength(1);
      const member = await machine(on, name, "lab", { service: "web" });
      member.serve(7, (text) => `${text} ${name}`);
      await expect.poll(() => client.resolve(name)).toEqual([member.address]);
      await expect.poll(() => client.ping(member.address, SOON_MS)).not.toBeNull();
    }
    expect(await client.resolve("two", "AAAA")).toEqual([expect.stringMatching(/^fd/)]);
    await expect.poll(async () => (await c.service.inspect({ service: "web" })).service!.members).toHaveLength(2);
    const [vip] = await client.resolve("web");
    const answers = async (): Promise<Set<unknown>> =>
      new Set(await Promise.all(Array.from({ length: 40 }, () => client.ask(vip!, 7, "hello"))));
    // A host lists another host's member before its engine has it as a backend.
    await expect.poll(answers).toEqual(new Set(["hello one", "hello two"]));
    const { associations } = await c.key.associations();
    expect(associations.some(({ packets }) => Number(packets) >= 10)).toBe(isEncrypted);
    for (const one of [a, b, c]) expect(await warningsOf(one)).toEqual([]);
    const { clusterHosts, clusterDiagnostics } = await a.node.status({ cluster: true });
    expect({ clusterHosts, clusterDiagnostics }).toEqual({ clusterHosts: 3, clusterDiagnostics: [] });
  });

  it("lets a worker use a network and a service in the call after their creation", async () => {
    const [a, b] = await cluster("a", "b");
    for (let round = 0; round < 8; round++) {
      const network = `lab${round}`;
      await a.network.create({ name: network, driver: "overlay" });
      await b.sandbox.create({ machine: {}, attachments: [{ network }] });
      await a.service.create({ name: `web${round}`, networks: [{ network }] });
      await b.sandbox.create({ machine: {}, service: `web${round}` });
    }
    await expect(b.sandbox.create({ machine: {}, service: "typo" })).rejects.toThrow(/service typo not found/);
  });

  it("loses no ping while keys are rotated", async () => {
    const [a, b] = await cluster("a", "b");
    await overlay(a, [b], { encrypted: "" });
    const client = await machine(a, "client", "lab");
    const server = await machine(b, "server", "lab");
    await expect.poll(() => client.ping(server.address, SOON_MS)).not.toBeNull();
    const spis = async (): Promise<number[]> => (await a.key.associations()).associations.map(({ spi }) => spi);
    for (const one of [a, b]) expect((await one.key.list()).peers).toMatchObject([{ forwardSecrecy: true, handshake: "hybrid" }]);
    const before = await spis();
    let isRotated = false;
    const rotation = a.key.rotate().finally(() => {
      isRotated = true;
    });
    while (!isRotated || (await spis()).every((spi) => before.includes(spi))) expect(await client.ping(server.address)).not.toBeNull();
    await rotation;
    expect(await client.ping(server.address)).not.toBeNull();
  });

  it("keeps a manager's and a worker's addresses, networks and machines across their restarts", async () => {
    const folder = mkdtempSync(join(tmpdir(), "weft-t"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const start = (name: string) => host({ name, stateDir: join(folder, name) });
    const first = { a: await start("a"), b: await start("b") };
    const { token, status } = await first.a.cluster.init();
    await first.b.cluster.join({ token, managers: status!.managerAddresses });
    await overlay(first.a, [first.b], { encrypted: "" });
    const { address } = await machine(first.a, "server", "lab");
    await machine(first.b, "client", "lab");
    await Promise.all([first.a.close(), first.b.close()]);
    const b = await start("b");
    const a = await start("a");
    expect((await a.cluster.status()).managerAddresses.map(withoutPort)).toEqual(status!.managerAddresses.map(withoutPort));
    expect((await boot(a, "server")).address).toBe(address);
    const client = await boot(b, "client");
    await expect.poll(() => client.ping(address, SOON_MS)).not.toBeNull();
    expect(await client.resolve("server")).toEqual([address]);
  });

  it("lets a portable manager promote a portable worker", async () => {
    const [a, b] = await cluster("a", "b");
    await a.cluster.updateNode({ node: "b", role: "manager" });
    await expect.poll(async () => (await b.cluster.status()).role).toBe("manager");
    expect(await warningsOf(b)).toEqual([]);
  });

  it("refuses addresses that a host on free ports can't have", async () => {
    const a = await host();
    await expect(a.cluster.init({ advertiseAddress: "192.0.2.1" })).rejects.toThrow(
      /uses free ports: start it with the setting underlayAddresses/,
    );
    const { token, status } = await a.cluster.init();
    const joining = (await host()).cluster.join({ token, managers: status!.managerAddresses, roaming: true });
    await expect(joining).rejects.toThrow(/on this machine's loopback link.*leave out --advertise-address, --roaming/);
  });
});
