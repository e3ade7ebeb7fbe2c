// Kept addresses in a simulated cluster. test/sim/kept-addresses.test.ts has random sequences, and
// test/nightly/docker-without-manager.test.ts a real Docker.

import { describe, expect, it } from "vitest";
import { refusalIn } from "../../../../src/diagnostics/sentences.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { DAY_MS, type EngineHost, type EngineKind, KeptCluster } from "../../../support/sim/kept-hosts.ts";

async function begin(kind: EngineKind, subnet?: string): Promise<[KeptCluster, EngineHost]> {
  const site = await KeptCluster.of([kind], subnet);
  return [site, site.workers[0]!];
}

const sandboxAt = (site: KeptCluster, { controller }: KeptCluster["manager"], ipv4: string): Promise<unknown> =>
  site.finish(controller.sandboxes.create({ name: `at-${ipv4.replaceAll(".", "-")}`, networks: [{ network: "shop", ipv4 }] }));

async function remove(site: KeptCluster, worker: EngineHost, name: string): Promise<void> {
  await site.finish(worker.remove(name));
  await site.finish(worker.review());
}

describe.each(["docker 29", "docker 28", "podman"] as const)("with %s", (kind) => {
  it("a stopped container doesn't keep a network from being removed, even if its host is down", async () => {
    const [site, worker] = await begin(kind);
    await site.run(worker, "web");
    await expect(site.finish(site.manager.controller.networks.remove("shop"))).rejects.toThrow(/has active endpoints on/);
    await site.finish(worker.stop("web"));
    worker.controlled.host.crash();
    await site.finish(site.manager.controller.networks.remove("shop"));
    expect(await site.claimed()).toEqual([]);
  });

  it("four new names start without a manager, and the fifth is refused", async () => {
    const [site, worker] = await begin(kind);
    await site.run(worker, "web");
    site.manager.host.crash();
    await site.cluster.compare();
    for (let n = 0; n < 4; n++) await site.run(worker, `new${n}`);
    await expect(site.run(worker, "last")).rejects.toThrow(/no manager of the cluster can be reached/);
  });

  it("a fixed address is kept while its container exists, and can then move to another host", async () => {
    const [site, worker] = await begin(kind);
    await site.run(worker, "db", "10.1.0.50");
    await site.setAvailability(worker, "drain");
    await site.finish(worker.stop("db"));
    await site.finish(worker.review());
    await expect(sandboxAt(site, site.manager, "10.1.0.50")).rejects.toThrow(/already in use/);
    expect((await site.finish(worker.start("db")))[0]).toBe("10.1.0.50");
    await remove(site, worker, "db");
    site.skippedMs += kind === "podman" ? 60_000 : 0;
    await site.finish(worker.review());
    await sandboxAt(site, site.manager, "10.1.0.50");
  });
});

it("gives a spare to whoever asks for it on its host, but not a stopped container's address", async () => {
  const [site, worker] = await begin("docker 28");
  expect((await site.run(worker, "web"))[0]).toBe("10.1.0.2");
  expect(await site.claimed()).toEqual(expect.arrayContaining(["10.1.0.3", "10.1.0.4"]));
  await site.finish(worker.stop("web"));
  await sandboxAt(site, worker.controlled, "10.1.0.3");
  await site.run(worker, "fixed", "10.1.0.4");
  const refusal = /10\.1\.0\.2 on network shop is kept for the stopped container web; choose another, or remove that container/;
  await expect(sandboxAt(site, worker.controlled, "10.1.0.2")).rejects.toThrow(refusal);
  await expect(site.run(worker, "thief", "10.1.0.2")).rejects.toThrow(refusal);
  await remove(site, worker, "web");
  expect((await site.run(worker, "heir", "10.1.0.2"))[0]).toBe("10.1.0.2");
});

it("refuses a container that it has mistaken for another, once", async () => {
  const [site, worker] = await begin("docker 28");
  const own = await site.run(worker, "web");
  await site.finish(worker.stop("web"));
  worker.hidden.add("other");
  const { message } = await site.run(worker, "other").catch((error) => error);
  expect(refusalIn(message)).toMatch(/^Weft mistook this container for web, whose address on network shop is 10\.1\.0\.2, .*: try again$/);
  expect(await site.finish(worker.start("other"))).not.toContain(own[0]);
});

it("follows a running container's new name", async () => {
  const [site, worker] = await begin("docker 29");
  const own = await site.run(worker, "web");
  worker.containers.set("old", worker.containers.get("web")!);
  worker.containers.delete("web");
  await site.finish(worker.review());
  await site.finish(worker.stop("old"));
  expect(await site.run(worker, "web")).not.toContain(own[0]);
  expect(await site.finish(worker.start("old"))).toEqual(own);
});

it("releases nothing while Docker doesn't list its containers", async () => {
  const [site, worker] = await begin("docker 29");
  const [own] = await site.run(worker, "web");
  await site.finish(worker.remove("web"));
  worker.isApiSilent = true;
  for (const _ of [1, 2]) {
    await site.finish(worker.review());
    site.skippedMs += DAY_MS;
  }
  expect(await site.claimed()).toContain(own);
});

it("leaves room for other hosts when jobs run under ever new names, and uses a small subnet to its last address", async () => {
  const [site, worker] = await begin("docker 28", "10.1.0.0/28");
  for (let n = 0; n < 20; n++) {
    await site.run(worker, `job${n}`);
    await remove(site, worker, `job${n}`);
    expect((await site.claimed()).filter((one) => one.startsWith("10.")).length).toBeLessThanOrEqual(8);
  }
  // Of 14 addresses, the gateway and the host have one each.
  for (let n = 0; n < 12; n++) await site.run(worker, `web${n}`);
  const { message } = await site.run(worker, "last").catch((error) => error);
  expect(refusalIn(message)).toMatch(/^no available addresses/);
});

it("starts more containers together than a tight subnet has spares for", async () => {
  const [site, worker] = await begin("docker 28", "10.1.0.0/28");
  const names = Array.from({ length: 10 }, (_, n) => `web${n}`);
  for (const name of names) await site.run(worker, name);
  await site.reboot(worker);
  worker.isApiSilent = true;
  const started = await site.finish(Promise.all(names.map((name) => worker.start(name))));
  expect(new Set(started.flat()).size).toBe(20);
});

describe("after a reboot without a manager, with docker 28", () => {
  const NAMES = ["db", "web"];

  async function reboot(site: KeptCluster, worker: EngineHost): Promise<(readonly string[])[]> {
    await site.reboot(worker);
    worker.isApiSilent = true;
    const started = await site.finish(Promise.all(NAMES.map((name) => worker.start(name))));
    worker.isApiSilent = false;
    await site.cluster.world.time.pass(6000);
    return started;
  }

  /** Also returns the addresses that other hosts know. */
  async function beginOutage(): Promise<[KeptCluster, EngineHost, (readonly string[])[]]> {
    const [site, worker] = await begin("docker 28");
    const known: (readonly string[])[] = [];
    for (const name of NAMES) known.push(await site.run(worker, name));
    await site.cluster.settle();
    site.manager.host.crash();
    await site.cluster.compare();
    await reboot(site, worker);
    return [site, worker, known];
  }

  it("a restart brings back the addresses that other hosts know, even after the spares have run out", async () => {
    const [site, worker, known] = await beginOutage();
    for (let n = 0; n < 7; n++) for (const address of (await reboot(site, worker)).flat()) expect(known.flat()).not.toContain(address);
    expect(sentences(worker.warnings())).toEqual(NAMES.map((name) => expect.stringContaining(`run \`docker restart ${name}\``)));
    const restartEach = async (): Promise<void> => {
      for (const [at, name] of NAMES.entries()) {
        await site.finish(worker.stop(name));
        expect(await site.finish(worker.start(name))).toEqual(known[at]);
      }
    };
    await expectRemedy("container-address-changed", () => worker.warnings(), restartEach);
  });

  it("a container that is mistaken for another doesn't get that one's former address", async () => {
    const [site, worker, known] = await beginOutage();
    await site.finish(worker.stop("web"));
    worker.hidden.add("other");
    await expect(site.run(worker, "other")).rejects.toThrow(
      `mistook this container for web, whose address on network shop is ${known[1]![0]},`,
    );
  });

  it("the new addresses stay once a manager has published them", async () => {
    const [site, worker] = await beginOutage();
    const { addresses } = worker.containers.get("web")!.run!;
    await site.startManager();
    expect(worker.warnings()).toEqual([]);
    site.manager.host.crash();
    await site.cluster.compare();
    expect(worker.warnings()).toEqual([]);
    await site.finish(worker.stop("web"));
    expect(await site.finish(worker.start("web"))).toEqual(addresses);
  });
});

it("refuses the first container of a drained host, and names the containers of podman that it has refused", async () => {
  const [site, worker] = await begin("podman");
  await site.setAvailability(worker, "drain");
  await expect(site.run(worker, "web")).rejects.toThrow(/accepts no new endpoints/);
  await site.setAvailability(worker, "active");
  await site.run(worker, "db");
  site.manager.host.crash();
  await site.cluster.compare();
  for (const name of ["a", "b", "c", "d"]) await site.run(worker, name);
  await expect(site.run(worker, "web")).rejects.toThrow();
  const startAgain = (): Promise<unknown> => site.startManager().then(() => site.finish(worker.start("web")));
  const { text } = await expectRemedy("container-no-address", () => worker.controlled.controller.warnings(), startAgain);
  expect(text).toMatch(/container web didn't start: no manager/);
});

it("gives up addresses that went to others after the snapshot from which the host was restored", async () => {
  const [site, worker] = await begin("docker 29");
  const [own = ""] = await site.run(worker, "web");
  await site.finish(worker.stop("web"));
  const { host } = worker.controlled;
  const snapshot = await host.store.list("ipam/reserved/");
  await remove(site, worker, "web");
  site.skippedMs += DAY_MS;
  await site.finish(worker.review());
  await sandboxAt(site, site.manager, own);
  await site.finish(host.store.commit({ puts: snapshot.map(({ key, value }) => ({ key, value })) }));
  await site.reboot(worker);
  await site.cluster.compare();
  expect((await host.store.list("ipam/reserved/")).map(({ key }) => key.split("/").at(-1))).not.toContain(own);
  expect(await site.run(worker, "web")).not.toContain(own);
});
