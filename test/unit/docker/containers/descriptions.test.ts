// What Weft learns of containers from Docker's API.

import { beforeEach, describe, expect, it } from "vitest";
import { sentences } from "../../../support/diagnostics.ts";
import {
  ask,
  bench,
  ENDPOINT,
  events,
  held,
  known,
  list,
  lost,
  plugin,
  run,
  sandboxes,
  start,
  tell,
  useDocker,
} from "../../../support/docker/docker-double.ts";

useDocker();

it("makes containers members of the service that their label names, also of one that comes later", async () => {
  await run("web-1", { Labels: { "weft.service": "web" } });
  await expect.poll(() => sandboxes()[0]?.sandbox.name).toBe("web-1");
  await expect.poll(() => bench.logged.join("\n")).toMatch(/can't join the service in its label .*service web not found/);
  const refused = bench.controller.events.kept.events.find(({ action }) => action === "refuse");
  expect(refused).toMatchObject({ type: "member", attributes: { name: "web-1", service: "web" } });
  await bench.controller.services.create({ name: "web", networks: [{ network: "shop" }] });
  await expect.poll(() => events).not.toBeNull();
  const earlier = events;
  await plugin.close();
  await start();
  await expect.poll(() => sandboxes()[0]?.service?.name).toBe("web");

  const state = async () => (await bench.controller.services.inspect("web")).members.map((member) => member.state);
  expect(await state()).toEqual(["serving"]);
  await expect.poll(() => events !== earlier).toBe(true);
  tell("kill", { name: "web-1", signal: "1" });
  list("web-2");
  tell("rename", { name: "web-2", oldName: "/web-1" });
  await expect.poll(() => sandboxes()[0]?.sandbox.name).toBe("web-2");
  expect(await state()).toEqual(["serving"]);
  tell("kill", { name: "web-2", signal: "3" });
  await expect.poll(state).toEqual(["draining"]);
  await ask("NetworkDriver.Leave", ENDPOINT);
  expect(await state()).toEqual([]);
});

it("hears of a new name while it is still asking about the container", async () => {
  const renamed = async (): Promise<void> => {
    await expect.poll(() => events).not.toBeNull();
    list("new");
    tell("rename", { name: "new", oldName: "/old" });
    await new Promise((done) => events!.write("\n", done));
  };
  // Docker is asked about the image after the container.
  held.set("/images/sha256:1/json", renamed);
  await run("old", { Labels: { app: "web" } });
  await expect.poll(() => sandboxes()[0]?.sandbox.name).toBe("new");
});

describe("labels of a container's image", () => {
  const labels = { app: "web", "weft.service": "front", "com.docker.swarm.service.name": "cache" };
  const described = async () => {
    await expect.poll(() => sandboxes()[0]?.sandbox.name).toBe("guest");
    const [{ sandbox, endpoints, service }] = sandboxes() as [ReturnType<typeof sandboxes>[number]];
    return { labels: sandbox.labels, aliases: endpoints[0]?.endpoint.aliases, service: service?.name };
  };

  beforeEach(async () => {
    await bench.controller.services.create({ name: "front", networks: [{ network: "shop" }] });
  });

  it("open no policy, join no service and give no name", async () => {
    await run("guest", { Labels: { ...labels, stage: "test" } }, labels);
    expect(await described()).toEqual({ labels: { stage: "test" }, aliases: ["www"], service: undefined });
  });

  it("count where the user has given them another value", async () => {
    await run("guest", { Labels: labels }, { ...labels, app: "shop", "weft.service": "" });
    await expect.poll(described).toEqual({ labels: { app: "web", "weft.service": "front" }, aliases: ["www"], service: "front" });
  });

  it("claim no domain", async () => {
    await run("guest", { Labels: { "weft.domain": "shop.example.com" } }, { "weft.domain": "shop.example.com" });
    expect(await described()).toHaveProperty("labels", {});
    await bench.controller.containers.followDomainLabels();
    expect(bench.controller.doors.servicesWithDomains()).toEqual([]);
  });

  it.each([
    ["shop-web", { "com.docker.compose.config-hash": "1" }],
    ["guest", {}],
  ])("name the service of a Compose file only if Compose has started the container: %s", async (service, more) => {
    const built = { "com.docker.compose.project": "shop", "com.docker.compose.service": "web" };
    await run("guest", { Labels: { ...built, ...more, "weft.domain": "shop.example.com" } }, built);
    await expect.poll(described).toMatchObject({ service });
  });

  describe("of a Compose service", () => {
    const built = { "com.docker.compose.project": "shop", "com.docker.compose.service": "web", tier: "gold" };
    const hook = { "com.docker.compose.hook": "pre_start" };
    const runHook = async (service: object, image: Record<string, string> = built): Promise<void> => {
      const Labels = { ...built, "com.docker.compose.config-hash": "1", app: "web", "weft.service": "front", ...service };
      known["/containers/web-1/json"] = { Name: "/shop-web-1", Image: "sha256:1", Config: { Labels } };
      await run("guest", { Labels: { ...built, ...hook } }, image, { HostConfig: { VolumesFrom: ["web-1"] } });
    };

    it("count for its pre_start hooks, apart from the image's and those that bring clients", async () => {
      await runHook({});
      const { tier: _, ...ofCompose } = built;
      expect(await described()).toEqual({ labels: { ...ofCompose, ...hook, app: "web" }, aliases: ["www"], service: undefined });
    });

    it("restrict its hooks as they restrict the service", async () => {
      const limits = { "weft.egress": "db:5432", "weft.ingress": "none", "weft.bandwidth": "8mbit", "weft.egress-address": "192.0.2.9" };
      await runHook({ ...limits, "weft.domain": "shop.example.com", "weft.publish": "80:80", "weft.advertise": "true" });
      const { labels, service } = await described();
      expect([Object.keys(labels).filter((key) => key.startsWith("weft.")), service]).toEqual([Object.keys(limits), undefined]);
      expect(sandboxes()[0]!.sandbox).toMatchObject({ egress: ["db:5432"], ingress: ["none"] });
    });

    it("restrict a container that only its image may call a hook", async () => {
      await runHook({ "weft.egress": "db:5432" }, { ...built, ...hook });
      expect([(await described()).labels, sandboxes()[0]!.sandbox.egress]).toEqual([{}, ["db:5432"]]);
    });

    it("bring no clients to a hook that Compose has given them all", async () => {
      const own = { "weft.domain": "shop.example.com", "weft.service": "front", "weft.health": "tcp:80", "weft.egress": "none" };
      await run("guest", { Labels: { ...built, ...hook, ...own } }, built);
      const { tier: _, ...ofCompose } = built;
      expect(await described()).toEqual({ labels: { ...ofCompose, ...hook, "weft.egress": "none" }, aliases: ["www"], service: undefined });
      await bench.controller.containers.followDomainLabels();
      expect(bench.controller.services.summarize().map(({ service }) => service.name)).toEqual(["front"]);
    });

    it("don't count for the hook of another service", async () => {
      await runHook({ "com.docker.compose.service": "db" });
      expect((await described()).labels).not.toHaveProperty("app");
    });

    it("don't count for a container whose image calls it a hook", async () => {
      await runHook({}, { ...built, ...hook });
      expect((await described()).labels).toEqual({});
    });
  });

  it("are those of the container's platform", async () => {
    const platform = { os: "linux", architecture: "arm64" };
    known[`/images/sha256:1/json?platform=${encodeURIComponent(JSON.stringify(platform))}`] = { Config: { Labels: { app: "web" } } };
    await run("guest", { Labels: { app: "web" } }, {}, { ImageManifestDescriptor: { platform } });
    expect(await described()).toHaveProperty("labels", {});
  });

  it("can't be told from others if the image is gone, so none grants anything", async () => {
    await run("guest", { Labels: labels }, {}, { Image: "sha256:2" });
    expect(await described()).toEqual({ labels: {}, aliases: ["www"], service: undefined });
  });
});

it("finds a container by its aliases at once, and by its name as soon as no sandbox has it", async () => {
  await plugin.close();
  await start(100);
  await bench.controller.sandboxes.create({ name: "twin" });
  await run("twin");
  const containers = () => sandboxes().filter(({ sandbox }) => sandbox.engine === "docker");
  await expect.poll(() => containers()[0]?.endpoints[0]?.endpoint.aliases).toEqual(["www"]);
  expect(containers()[0]!.sandbox).toMatchObject({ name: expect.stringMatching(/^docker-b/), hostname: "c1" });
  await bench.controller.sandboxes.remove("twin", true);
  await expect.poll(() => containers()[0]?.sandbox.name).toBe("twin");
});

describe("a member of a service", () => {
  const member = async () => (await bench.controller.services.inspect("web")).members[0];
  /** Docker says so from now on, and tells it. */
  const becomes = (State: object, event: string): void => {
    list("web-1", { Labels: { "weft.service": "web" } }, null, { State });
    tell(event, { name: "web-1" });
  };
  const health = (Status: string) => ({ Health: { Status } });

  beforeEach(async () => {
    await bench.controller.services.create({ name: "web", networks: [{ network: "shop" }] });
  });

  it("gets connections while Docker's health check succeeds, and none while it is paused", async () => {
    await run("web-1", { Labels: { "weft.service": "web" } }, null, { State: health("starting") });
    await expect.poll(member).toMatchObject({ state: "starting", failure: "Docker's health check hasn't succeeded yet" });
    const { service } = await bench.controller.services.inspect("web");
    expect(bench.controller.doors.whyUnanswered(service, 80)).toContain("web-1 is starting (Docker's health check hasn't succeeded yet)");
    await expect.poll(() => events).not.toBeNull();
    for (const [State, event, state, failure] of [
      [health("healthy"), "health_status: healthy", "serving", null],
      [health("unhealthy"), "health_status: unhealthy", "unhealthy", "Docker's health check fails"],
      [health("healthy"), "health_status: healthy", "serving", null],
      [{ Paused: true, ...health("healthy") }, "pause", "unhealthy", "it is paused"],
      [health("healthy"), "unpause", "serving", null],
    ] as const) {
      lost.add("/containers/c1/json");
      becomes(State, event);
      await expect.poll(member).toMatchObject({ state, failure });
    }
  });

  it("is named in all views while its check fails, with the check's output", async () => {
    const { services, sandboxes: all, doors } = bench.controller;
    const Log = [
      { ExitCode: 1, Output: "earlier" },
      { ExitCode: 127, Output: "/bin/sh: 1: curl: not found\n" },
    ];
    await run("web-1", { Labels: { "weft.service": "web" } }, null, { State: { Health: { Status: "unhealthy", Log } } });
    const failure = `Docker's health check fails with "/bin/sh: 1: curl: not found"`;
    await expect.poll(member).toMatchObject({ state: "unhealthy", failure });
    const views = async () => {
      const [{ service, warnings }, { sandbox, unhealthy }] = [await services.inspect("web"), sandboxes()[0]!];
      return [sentences(warnings)[0], sentences(all.warnings(sandbox))[0], unhealthy?.text, doors.whyUnanswered(service, 80) ?? undefined];
    };
    expect(await views()).toEqual(Array(4).fill(expect.stringContaining(`web-1 is unhealthy (${failure})`)));
    await expect.poll(() => events).not.toBeNull();
    becomes(health("healthy"), "health_status: healthy");
    await expect.poll(views).toEqual(Array(4).fill(undefined));
  });

  it("is asked for its health again when Docker's events are followed again", async () => {
    await run("web-1", { Labels: { "weft.service": "web" } });
    await expect.poll(member).toMatchObject({ state: "serving" });
    await expect.poll(() => events).not.toBeNull();
    // Docker ends, and the container becomes unhealthy before Weft hears of the next one.
    events!.destroy();
    list("web-1", {}, null, { State: health("unhealthy") });
    await expect
      .poll(async () => {
        await ask("Plugin.Activate");
        return await member();
      })
      .toMatchObject({ state: "unhealthy" });
  });
});

it("finds a container by the id that Docker shows, whatever its host name is", async () => {
  await run("db", { Hostname: "store" });
  await expect.poll(() => sandboxes()[0]?.endpoints[0]?.endpoint.aliases).toEqual(["www", "c1"]);
});
