// Records in which order real Dockers call the plugin. test/sim/dockerd.test.ts holds the simulated dockerd against these recordings. The
// option -u writes them, and WEFT_TEST_DOCKER=moby chooses Docker 29.
// @needs partner:docker:newest partner:docker26:newest
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { BUSYBOX } from "../support/docker/compose-project.ts";
import { dockerHosts } from "../support/docker/docker-hosts.ts";
import { NETWORKS, record } from "../support/dockerd/recorded-steps.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const OTHERS =
  process.env.WEFT_TEST_DOCKER === "moby" ? [] : [await unpackPartner("docker26", "newest"), await unpackPartner("docker", "newest")];
const [PLUGIN, LOG] = ["/run/recorded/weft.sock", "/run/calls"];

it.each([null, ...OTHERS])("Docker %# calls the plugin as recorded", async (programs) => {
  const world = await dockerHosts(1, [], programs);
  onTestFinished(() => world.end());
  const host = world.hosts[0]!;
  host.machine.serve(["python3", join(ROOT, "test/support/dockerd/recorder.py"), "/run/docker/plugins/weft.sock", PLUGIN, LOG], "recorder");
  await Promise.all([host.startWeft("--set", `docker.plugin=${PLUGIN}`), host.startDocker()]);
  for (const name of NETWORKS)
    await host.command("network", "create", "-d", "weft", `--ipam-driver=${name === "claimed" ? "weft" : "default"}`, name);
  const text = await record({
    async create({ name, networks: [first, ...others], port, labels = {} }) {
      const flags = [...(port ? [`--publish=${port}:80`] : []), ...Object.entries(labels).map((pair) => `--label=${pair.join("=")}`)];
      await host.command("create", "--name", name, "--network", first!, ...flags, BUSYBOX, "/bin/busybox", "sleep", "600");
      for (const other of others) await host.command("network", "connect", other, name);
    },
    start: (name) => host.command("start", name),
    // Inspecting waits until Docker has cleaned up.
    stop: (name) => host.command("kill", name).then(() => host.command("inspect", name)),
    calls: () => host.shell(`cat ${LOG}; : > ${LOG}`),
  });
  const version = Number.parseInt(await host.command("version", "--format", "{{.Server.Version}}"), 10) || 29;
  await expect(text).toMatchFileSnapshot(join(ROOT, `test/fixtures/dockerd/${version}.txt`));
});
