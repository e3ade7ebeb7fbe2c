// `weft policy check` judges a project by its layout, so that must not lack a service that exists.
import { Readable } from "node:stream";
import { expect, it, onTestFinished, vi } from "vitest";
import { NO_GRANDFATHERING } from "../../../../src/controller/state/grandfathering.ts";
import type { DockerContext } from "../../../../src/docker/host.ts";
import { DockerRefusal } from "../../../../src/docker/mirror/api.ts";
import { type Dockerd, dockerdAt } from "../../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../../src/docker/mirror/mirror.ts";
import { composeLayout } from "../../../../src/docker/projects/compose-layout.ts";
import { DockerRecords } from "../../../../src/docker/records.ts";
import { MemoryStore } from "../../../../src/store/memory.ts";

const host = { grandfathering: NO_GRANDFATHERING };
const records = await DockerRecords.open(new MemoryStore());
const Labels = { "com.docker.compose.config-hash": "1", "com.docker.compose.project": "shop", "com.docker.compose.service": "web" };

/** `status`: of Docker's answer about the project's only container. */
function layoutWith(status: number): ReturnType<typeof composeLayout> {
  const docker = new DockerMirror(dockerdAt(""));
  docker.api.get = async <T>(path: string): Promise<T> => {
    if (path === "/containers/a/json") throw new DockerRefusal(`status ${status}`, status);
    return (path === "/networks" ? [] : [{ Id: "a", Names: ["/shop-web-1"], Labels }]) as T;
  };
  return composeLayout({ docker, host, records } as DockerContext, "shop");
}

it("leaves out a container that was just removed, but not one that Docker fails to describe", async () => {
  expect((await layoutWith(404)).services).toEqual([]);
  await expect(layoutWith(500)).rejects.toThrow("cannot ask Docker for the containers of project shop (status 500): see Docker's log");
});

const ANSWERS: Readonly<Record<string, unknown>> = {
  "/containers/json?all=1": [{ Id: "a", Names: ["/shop-web-1"], Labels }],
  "/containers/a/json": { Config: {} },
  "/networks": [],
};

/** Returns the project's services or the error, from a Docker that takes this long for each answer. */
async function outcomeAfter(delayMs: number, hasEnded = false): Promise<string> {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const request: Dockerd["request"] = (_method, path, _body, signal) =>
    new Promise((resolve, reject) => {
      setTimeout(() => resolve({ status: 200, body: Readable.from([JSON.stringify(ANSWERS[path])]) }), delayMs);
      signal.onabort = () => reject(signal.reason);
    });
  const docker = new DockerMirror({ ...dockerdAt(""), hasEnded: () => hasEnded, request });
  let outcome: string | undefined;
  void composeLayout({ docker, host, records } as DockerContext, "shop").then(
    ({ services }) => (outcome = services.map(({ name }) => name).join()),
    (error: Error) => (outcome = error.message),
  );
  while (outcome === undefined) await vi.advanceTimersByTimeAsync(1000);
  return outcome;
}

it("waits for a Docker that takes 30 s for each answer", async () => {
  expect(await outcomeAfter(30_000)).toBe("shop/web");
});

it("tells a Docker that doesn't answer from one that has ended", async () => {
  expect(await outcomeAfter(600_000)).toMatch(/\(Docker hasn't answered for 60 s\): Docker is busy or stuck/);
  expect(await outcomeAfter(0, true)).toMatch(/\(Docker isn't running\): start Docker$/);
});
