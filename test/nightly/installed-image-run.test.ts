// Weft's image with a plain `docker run`, as the manual of 0.4.0 prescribed. installed-image.test.ts runs today's Compose file.
// @needs debian-package caddy-package
import { expect, it, onTestFinished } from "vitest";
import { dockerHosts } from "../support/docker/docker-hosts.ts";
import { imagePackage } from "../support/packages/debian-package.ts";

const FLAGS = `--network host --pid host --device /dev/net/tun --cap-add NET_ADMIN --cap-add SYS_ADMIN --cap-add SYS_PTRACE
  --security-opt systempaths=unconfined --security-opt apparmor=unconfined
  -v /run/weft:/run/weft -v /var/lib/weft:/var/lib/weft:rshared`.split(/\s+/);
const GATEWAY = "10.143.0.1";
const CONNECT = `require("net").connect(80, "${GATEWAY}").on("error", (error) => console.log(error.code))`;

it("serves, and a program in a sandbox reaches its network's gateway", async () => {
  const archive = await imagePackage();
  const world = await dockerHosts(1);
  onTestFinished(() => world.end());
  const host = world.hosts[0]!;
  await host.startDocker();
  expect(await host.command("load", "-i", archive)).toMatch(/^Loaded image: \S+\nLoaded image: weft:latest$/);
  await host.shell("mkdir -p /run/weft /var/lib/weft; mount --bind /var/lib/weft /var/lib/weft; mount --make-shared /var/lib/weft");
  await host.command("run", "-d", "--name", "weft", ...FLAGS, "weft");

  const weft = (...argv: string[]): Promise<string> => host.command("exec", "weft", "weft", ...argv);
  expect(await weft("status", "--wait", "50s", "--format", "{{.State}}")).toBe("serving");
  await weft("network", "create", "--subnet", "10.143.0.0/24", "lab");
  expect(await weft("run", "--rm", "--network", "lab", "--", "node", "-e", CONNECT)).toBe("ECONNREFUSED");

  await host.command("stop", "weft");
  await host.command("run", "--rm", ...FLAGS, "weft", "daemon", "--purge", "--yes");
});
