// What the commands say about containers that can't be observed. Docker is a web server, and the cgroups are ordinary folders.
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { dockerdAt } from "../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../src/docker/mirror/mirror.ts";
import { type Machine, Observer } from "../../../src/observe/observer.ts";
import type { Observing } from "../../../src/ports/observed.ts";
import { type CliResult, cli } from "../../support/cli.ts";
import { containerId, NO_ENGINE } from "../../support/docker/observed-docker.ts";
import { serveApi } from "../../support/fakes/api.ts";
import { service } from "../../support/policies/layouts.ts";

const POLL = { timeout: 60_000 };
const LONG = { timeout: 120_000 };
const DRIVERS = { app: "bridge", db: "bridge", worker: "weft" };
const NETWORKS = ["bridge", "weft"].map((Driver) => ({ Id: Driver, Name: `shop_${Driver}`, Driver }));
const CONTAINERS = Object.entries(DRIVERS).map(([service, NetworkID], at) => ({
  ...{ Id: containerId(at), Names: [`/shop-${service}-1`], State: "running", NetworkSettings: { Networks: { one: { NetworkID } } } },
  Labels: { "com.docker.compose.project": "shop", "com.docker.compose.service": service },
}));

interface Started {
  readonly observer: Observer;
  weft(argv: string): Promise<CliResult>;
}

/** Only the cgroup of app is below Docker's. The history knows all three services from earlier containers. */
async function start(isRootless: boolean, startObserving: Observing["startObserving"]): Promise<Started> {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
  const machine: Machine = { isRootless, hasCgroupV2: () => true, parentOf: () => ({ folder, isOfSystemd: false }) };
  mkdirSync(join(folder, containerId(0)));
  const docker = { api: join(folder, "docker.sock"), plugin: null };
  const server = createServer(({ url = "" }, answer) => {
    if (url.startsWith("/events")) answer.flushHeaders();
    else answer.end(JSON.stringify(url === "/networks" ? NETWORKS : CONTAINERS));
  });
  await once(server.listen(docker.api), "listening");
  const native = {
    startObserving,
    async stopObserving() {},
    readObserved: async () => ({ edges: [], answers: [], missedPackets: 0 }),
    links: async () => [],
    addresses: async () => [],
    wireguardPeers: async () => [],
  };
  const mirror = new DockerMirror({ ...dockerdAt(docker.api, () => process.pid), isRunning: () => !isRootless });
  const observer = new Observer({ machine, mirror, isOn: true, docker, native, engine: NO_ENGINE, recorder: null, log: { info() {} } });
  const api = await serveApi(undefined, observer);
  onTestFinished(async () => {
    await api.close();
    await Promise.all([observer.end(), mirror.end()]);
    server.close().closeAllConnections();
    rmSync(folder, { recursive: true });
  });
  const services = Object.keys(DRIVERS).map((name) => service(`shop/${name}`));
  const addressing = { ipv6: false, pools: [], ipamDriver: "default" };
  const networks = [
    { name: "shop_default", key: "default", driver: "bridge", internal: false, shared: false, project: "shop", options: {}, ...addressing },
  ];
  api.controller.engines.addPlugin({ hostWarnings: () => [], layoutOfProject: async () => ({ services, networks, hostAddresses: [] }) });
  for (const { name } of services) api.history.present(name, true);
  return { observer, weft: (argv) => cli(argv.split(" "), { socketPath: api.socketPath }) };
}

test("containers with another cgroup parent are named by --since, on Weft's networks too, and get no list", LONG, async () => {
  const { weft } = await start(false, async () => {});
  await expect
    .poll(async () => (await weft("connections --since 1d shop")).stderr, POLL)
    .toMatch(/can't record the traffic of shop-db-1(,| and) shop-worker-1, because .*remove `cgroup_parent`/);
  const { Services, Skipped, Warnings } = JSON.parse((await weft("policy suggest shop --format json")).stdout);
  expect(Services).toMatchObject([{ Name: "shop/app", Egress: ["none"] }]);
  expect(Skipped).toEqual(["db", "worker"].map((name) => `${name} gets no list, because Weft can't see its traffic`));
  expect(Warnings).toContainEqual(expect.stringContaining("remove `cgroup_parent`"));
});

test.each([
  ["a kernel without BPF", false, "the kernel doesn't accept the BPF programs that observe containers (bpf: ENOSYS)"],
  ["a rootless daemon", true, "the daemon runs without root, and only root can observe containers"],
])("with %s, the commands say why they can't see", LONG, async (_, isRootless, reason) => {
  const { weft, observer } = await start(isRootless, () =>
    Promise.reject(Object.assign(new Error("failed"), { syscall: "bpf", code: "ENOSYS" })),
  );
  await expect.poll(async () => (await weft("connections --since 1d")).stderr, POLL).toContain(`shop-worker-1, because ${reason}`);
  expect(observer.unseen().join()).toContain(`shop-db-1 on Docker's own networks, because ${reason}`);
  const { code, stdout, stderr } = await weft("policy suggest shop");
  expect({ code, stdout }).toEqual({ code: 1, stdout: "" });
  expect(stderr).toContain(reason);
});
