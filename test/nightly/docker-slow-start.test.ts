// Docker 26 needs over two minutes for a container's ports, as it does for some thousand. A slow docker-proxy stands in for them.
// @needs partner:docker26:newest
import { expect, it, onTestFinished } from "vitest";
import { serverImage } from "../support/docker/compose-project.ts";
import { dockerHosts } from "../support/docker/docker-hosts.ts";
import { SOON } from "../support/docker/docker-outage.ts";
import { statusOf } from "../support/docker/docker-user.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const DOCKER = await unpackPartner("docker26", "newest");

it("starts the container all the same", { timeout: 400_000 }, async () => {
  const world = await dockerHosts(1, [], DOCKER);
  onTestFinished(() => world.end());
  const host = world.hosts[0]!;
  await host.write("/run/slow-proxy", '#!/bin/sh\nsleep 7; exec docker-proxy "$@"\n');
  await host.shell("chmod +x /run/slow-proxy");
  await Promise.all([host.startWeft(), host.startDocker("--userland-proxy-path=/run/slow-proxy")]);
  await serverImage(host, "server", 80);
  await host.command("network", "create", "-d", "weft", "calls");
  const run = "docker run -d --network calls --hostname turn -p 0.0.0.0:9000-9017:9000-9017/udp -p 0.0.0.0:8080:80 server";
  expect(await host.machine.do(run.split(" "), { timeoutMs: 300_000 })).toMatchObject({ code: 0 });
  await expect.poll(() => host.shell(`curl -s -m 3 ${host.address}:8080/hostname || true`), SOON).toBe("turn");
  await expect.poll(() => statusOf(host), SOON).toEqual([]);
});
