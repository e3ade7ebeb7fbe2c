// The mirror with a Docker whose list lags behind its events. test/sim/dockerd.test.ts has the other races.
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { dockerdAt } from "../../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../../src/docker/mirror/mirror.ts";
import { temporaryFolder } from "../../../support/folders.ts";

it("sees the end of a sidecar that Docker still lists as running when it sends the event", async () => {
  const sidecar = { Id: "c1", State: "running", HostConfig: { NetworkMode: "container:app" } };
  let events: ServerResponse | undefined;
  const docker = createServer(({ url = "" }, response) => {
    if (url.startsWith("/events")) {
      events = response;
      return response.flushHeaders();
    }
    // An inspection waits for the container's lock, which Docker holds until it has updated the list.
    if (url === "/containers/c1/json") sidecar.State = "exited";
    response.end(JSON.stringify(url.startsWith("/containers/json") ? [sidecar] : []));
  });
  const path = join(temporaryFolder(), "docker.sock");
  await once(docker.listen(path), "listening");
  const mirror = new DockerMirror({ ...dockerdAt(path, () => process.pid), isRunning: () => true });
  onTestFinished(async () => {
    await mirror.end();
    docker.close().closeAllConnections();
  });
  mirror.follow();
  expect((await mirror.current()).containers).toMatchObject([{ State: "running" }]);

  events!.write(`${JSON.stringify({ Type: "container", Action: "die", Actor: { ID: "c1" } })}\n`);
  await expect.poll(() => mirror.snapshot?.containers).toMatchObject([{ State: "exited" }]);
});
