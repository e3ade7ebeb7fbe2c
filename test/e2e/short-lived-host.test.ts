// A program's embedded hosts in a Linux cluster: two join at once from behind a NAT, and nothing warns when the program is killed.
// @needs namespaces bundle
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/api/library.ts";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { temporaryFolder } from "../support/folders.ts";
import { Lab } from "../support/hosts.ts";
import { warningsOf } from "../support/portable/hosts.ts";
import { PortableDaemon, WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { addressOf, clusterHosts, init } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";

const PROGRAM = `
const [library, token, manager] = process.argv.slice(1);
async function join(name) {
  const host = await require(library).startHost({ name, settings: { resolvConf: "/dev/null" } });
  await host.cluster.join({ token, managers: [manager] });
  await host.sandbox.create({ name, machine: {}, service: "web" });
  return host;
}
Promise.all([join("closed"), join("killed")]).then(([closed]) => closed.close()).then(() => console.log("ready"));
`;

function newLab(): Lab {
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  return lab;
}

test("a closed host is gone, and a killed one loses its connections without a warning", async () => {
  const lab = newLab();
  const cluster = await clusterHosts(lab, 1);
  const linux = cluster.daemons[0]!;
  const api = await connect({ socket: linux.socket });
  lab.defer(() => api.close());
  await init(linux);
  await linux.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain");
  await linux.must("network", "create", "-d", "overlay", "--opt", "encrypted", "secret");
  await linux.must("service", "create", "--network", "secret", "web");
  const laptop = await Laptop.on(lab, cluster, "laptop", "10.79.0.101");
  const { token } = await api.cluster.createToken();
  const [command, ...words] = [...laptop.host.argv(WITHOUT_CAPABILITIES), process.execPath, "-e", PROGRAM];
  const program = spawn(command!, [...words, join(ROOT, "build/library.cjs"), token, addressOf(0)], {
    env: { ...process.env, TMPDIR: temporaryFolder() },
    stdio: ["ignore", "pipe", "inherit"],
  });
  lab.defer(() => void program.kill("SIGKILL"));
  await once(program.stdout, "data");
  expect(await linux.must("node", "ls", "--format", "{{.Hostname}} {{.ShortLived}}")).toMatch(/^a false\nkilled true\s*$/);
  expect(await linux.must("node", "ls")).toMatch(/SHORT-LIVED\n.* no\n.* yes/);
  const members = async (): Promise<string[]> => (await api.service.inspect({ service: "web" })).service!.members.map(({ state }) => state);
  await expect.poll(members).toEqual(["serving"]);

  program.kill("SIGKILL");
  const isDown = async (): Promise<boolean> => {
    expect(await warningsOf(api)).toEqual([]);
    return (await api.cluster.inspectNode({ node: "killed" })).node!.state === "down";
  };
  await eventually("it is down", isDown, 60_000);
  await expect.poll(members).toEqual(["unreachable"]);
  await linux.must("sandbox", "create", "--network", "secret", "killed");
  expect((await api.node.status({ cluster: true })).clusterDiagnostics.filter(({ severity }) => severity !== "note")).toEqual([]);
}, 120_000);

test("a roaming host is told that the manager's port for ESP is closed, and needs none for VXLAN", async () => {
  const lab = newLab();
  const cluster = await clusterHosts(lab, 1);
  const linux = cluster.daemons[0]!;
  await init(linux);
  const token = await linux.must("cluster", "token", "worker", "-q");
  const laptop = await Laptop.on(lab, cluster, "laptop", "10.79.0.101");
  const worker = new PortableDaemon("laptop", laptop.host.argv(WITHOUT_CAPABILITIES), []);
  lab.defer(() => worker.remove());
  await worker.start();
  const joinWithout = async (port: number): Promise<string> => {
    const rules = `table ip closed\ndelete table ip closed\ntable ip closed { chain out { type filter hook forward priority 0; udp dport ${port} drop; }; }`;
    await laptop.router.must(["nft", "-f", "-"], { input: rules });
    return (await worker.cli("cluster", "join", "--roaming", "--token", token, addressOf(0))).stderr;
  };
  expect(await joinWithout(4500)).toContain("UDP to the manager is blocked, so Weft uses TCP");
  await worker.api.cluster.leave();
  expect((await joinWithout(4789)).trimEnd().split("\n")).toEqual([expect.stringContaining("other hosts can't connect to this one")]);
  expect((await worker.api.cluster.status()).state).toBe("following");
}, 120_000);
