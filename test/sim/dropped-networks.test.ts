// Docker 29 deletes a network from a container's record when a start fails to join it. test/nightly/docker-lost-networks.test.ts has the
// real Docker and Compose.
import { expect, it } from "vitest";
import { sentences } from "../support/diagnostics.ts";
import type { SimContainer } from "../support/dockerd/disk.ts";
import { SimHost } from "../support/dockerd/host.ts";

const PORT = "tcp 8080";
/** Two of Weft's searches. */
const QUIET_MS = 130_000;

const warnings = ({ weft }: SimHost): string[] => sentences(weft.controller.warnings());

/** Runs a story about a container on two networks, which hasn't started yet. */
function withContainer(story: (host: SimHost, web: SimContainer) => Promise<void>, seed = 1): Promise<void> {
  const host = new SimHost(29, seed);
  return host.during(async () => {
    for (const name of ["front", "back"]) await host.dockerd.createNetwork(name);
    await story(host, await host.dockerd.create({ name: "web", networks: ["front", "back"], port: 8080 }));
  });
}

async function failAtPort({ dockerd, kernel }: SimHost, web: SimContainer): Promise<void> {
  kernel.programs.add(PORT);
  await expect(dockerd.start(web)).rejects.toThrow("failed to bind host port");
  kernel.programs.clear();
}

/** `docker network disconnect` for a stopped container. */
async function disconnect({ dockerd }: SimHost, web: SimContainer, network: string): Promise<void> {
  web.networks = web.networks.filter((other) => other !== network);
  await dockerd.connectStopped(web, web.networks[0]!);
}

it("puts the network back each time, so that the next start has it", () =>
  withContainer(async (host, web) => {
    for (const _ of [1, 2]) {
      await failAtPort(host, web);
      expect(web.networks).toEqual(["back"]);
      await host.time.sleep(1000);
      expect(web.networks.toSorted()).toEqual(["back", "front"]);
      web.networks = ["front", "back"];
    }
    await host.dockerd.start(web);
    await host.time.sleep(QUIET_MS);
    expect(host.weft.controller.sandboxes.inspect("web").endpoints).toHaveLength(2);
    expect(warnings(host)).toEqual([]);
  }));

it("does so after a crash that came before Weft had noticed", () =>
  withContainer(async (host, web) => {
    host.failed = () => host.process.kill();
    await failAtPort(host, web);
    await host.time.sleep(3000);
    expect(web.networks).toEqual(["back"]);
    await host.startWeft();
    await host.time.sleep(5000);
    expect(web.networks.toSorted()).toEqual(["back", "front"]);
  }));

it("names a container that started again while Weft was down, also after another crash, and puts the network back when it has stopped", () =>
  withContainer(async (host, web) => {
    await disconnect(host, web, "back");
    host.failed = () => host.process.kill();
    await failAtPort(host, web);
    await host.dockerd.start(web);
    await host.startWeft();
    await host.time.sleep(5000);
    host.process.kill();
    await host.startWeft();
    await host.time.sleep(QUIET_MS);
    expect(warnings(host)).toEqual([
      expect.stringMatching(/^container web runs without network front, .*`docker network connect front web /),
    ]);
    await host.dockerd.stop(web, "stop");
    await host.time.sleep(5000);
    expect(warnings(host)).toEqual([]);
    expect(web.networks).toEqual(["front"]);
  }));

it("only names the container if Docker's files can't be read", () =>
  withContainer(async (host, web) => {
    host.dockerd.disk.isReadable = false;
    await failAtPort(host, web);
    await host.time.sleep(QUIET_MS);
    expect(web.status).toBe("created");
    expect(warnings(host)).toEqual([expect.stringContaining("`docker network connect front web && docker restart web`")]);
  }));

it.each(["a run", "a failure that it has repaired"])("respects a disconnection after %s", (before) =>
  withContainer(async (host, web) => {
    if (before === "a run") await host.dockerd.start(web).then(() => host.dockerd.stop(web, "stop"));
    else await failAtPort(host, web);
    await host.time.sleep(1000);
    await disconnect(host, web, "front");
    await host.time.sleep(QUIET_MS);
    await host.dockerd.start(web);
    await host.time.sleep(QUIET_MS);
    expect(web.networks).toEqual(["back"]);
    expect(warnings(host)).toEqual([]);
  }),
);
