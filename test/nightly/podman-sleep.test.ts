// Containers that sleep, with a real podman: Debian 12's by CNI, or the newest by netavark (partners.ts).

import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { killServed } from "../support/containers/engine-hosts.ts";
import { type PodmanHost, type PodmanHosts, podmanHosts, ROOTFS } from "../support/containers/podman-hosts.ts";
import { list, WEFT } from "../support/containers/podman-steps.ts";
import { HOST_ADDRESS } from "../support/oracle/machine.ts";
import { EDITION } from "../support/packages/partners.ts";
import { diagnosed, SLEEP_TROUBLE } from "../support/status.ts";

const edition = EDITION ?? "debian12";
/** It listens only after some seconds, as real servers do, and not while /held exists. */
const SERVER = ["sh", "-c", "echo starting; sleep 2; while [ -e /held ]; do sleep 1; done; exec httpd -f -h /etc"];
const SOON = { timeout: 30_000, interval: 200 };

let world: PodmanHosts;
let host: PodmanHost;

async function member(name: string, ...options: string[]): Promise<void> {
  await host.start(name, ["--network", "shop", "--hostname", name, "--stop-signal", "KILL", ...options], SERVER);
  await host.weft("sandbox", "update", "--service", "wiki", name);
}

beforeAll(async () => {
  world = await podmanHosts(edition);
  [host] = world.hosts;
  await host.startWeft();
  await host.weft("network", "create", "shop");
  await host.weft("service", "create", "--network", "shop", "--sleep", "1h", "wiki");
  if (edition === "debian12") await host.write("/etc/cni/net.d/shop.conflist", list("shop", WEFT));
  else await host.podman("network", "create", "-d", "weft", "shop");
  await member("app");
}, 900_000);
afterAll(() => world?.end());

const status = async (): Promise<string> => (await host.podman("inspect", "--format", "{{.State.Status}}", "app")).trim();
const members = async (): Promise<string> => (await host.weft("service", "ps", "--format", "{{.Name}} {{.State}}", "wiki")).trim();
const sleepAfter = (time: string): Promise<string> => host.weft("service", "update", "--sleep", time, "wiki");
const warnings = (): Promise<string> => host.weft("service", "inspect", "--format", "{{.Warnings}}", "wiki");

/** One attempt from a sandbox. Returns the container's host name, or the error. */
async function visit(): Promise<string> {
  const curl = ["curl", "-sS", "-m", "30", "--noproxy", "*", "http://wiki/hostname"];
  const { stdout, stderr } = await host.machine.do([join(ROOT, "bin/weft"), "run", "--rm", "--network", "shop", "--", ...curl]);
  return (stdout || stderr).trim();
}

/** Lets the container fall asleep once. */
async function asleep(mode = ""): Promise<void> {
  await sleepAfter(`1s${mode}`);
  await expect.poll(status, SOON).toBe(mode === "" ? "exited" : "paused");
  await sleepAfter(`1h${mode}`);
  await expect.poll(members, SOON).toBe(mode === "" ? "app-asleep asleep" : "app asleep");
}

it("says that it needs podman's API", async () => {
  expect(await warnings()).toContain("member app stays awake: Weft needs podman's API at /run/podman/podman.sock");
  // The machine has no systemd. This is the socket of the unit that the warning names, and the command of its service.
  const [, unit] = /`systemctl enable --now (\S+)`/.exec(await warnings())!;
  expect(await host.shell(`cat /usr/lib/systemd/system/${unit}`)).toContain("ListenStream=%t/podman/podman.sock");
  await host.shell("mkdir -p /run/podman");
  host.machine.serve(["podman", "system", "service", "--time", "0"], "podman-api");
  await expect.poll(() => diagnosed(host, "sleep-prevented", "sleep-failed"), SOON).toEqual([]);
});

it("stops a container, and starts it for a client, also after a crash of the daemon", async () => {
  await expect.poll(visit, SOON).toBe("app");
  for (const crashes of [false, true]) {
    await asleep();
    if (crashes) {
      await host.killWeft();
      await host.startWeft();
    }
    expect(await visit()).toBe("app");
    await expect.poll(members, SOON).toBe("app serving");
  }
  expect(await diagnosed(host, ...SLEEP_TROUBLE)).toEqual([]);
});

it("pauses it, and lets it continue for a client", async () => {
  await asleep(",pause");
  expect(await visit()).toBe("app");
  expect([await status(), await members()]).toEqual(["running", "app serving"]);
});

it("says where to look if it doesn't listen in time", async () => {
  await asleep();
  await host.write(`${ROOTFS}/held`, "");
  await host.weft("service", "update", "--wake-timeout", "1s", "wiki");
  expect(await visit()).not.toBe("app");
  const advice = async (): Promise<string> => /didn't listen on 80\/tcp.*`podman (.*)` shows/.exec(await host.weft("status"))?.[1] ?? "";
  await expect.poll(advice, SOON).toBe("logs app");
  expect(await host.podman(...(await advice()).split(" "))).toContain("starting");
  await host.weft("service", "update", "--wake-timeout", "30s", "wiki");
  await host.shell(`rm ${ROOTFS}/held`);
  await expect.poll(visit, SOON).toBe("app");
});

it("follows a user who starts or removes it while it sleeps", async () => {
  await asleep();
  await host.podman("start", "app");
  await expect.poll(members, SOON).toBe("app serving");
  await asleep();
  await host.podman("rm", "app");
  await expect.poll(members, { timeout: 70_000, interval: 1000 }).toBe("");
});

it("lets a container that wakes serve only after its HEALTHCHECK", async () => {
  await member("app", "--health-cmd", "echo >>/checks; test ! -e /sick", "--health-interval", "disable");
  await expect.poll(visit, SOON).toBe("app");
  await asleep();
  await host.write(`${ROOTFS}/sick`, "");
  const visited = visit();
  await expect.poll(() => host.podman("exec", "app", "wget", "-qO-", "127.0.0.1/hostname").catch(String), SOON).toMatch(/^app\s*$/);
  const checks = async (): Promise<number> => Number(await host.shell(`cat ${ROOTFS}/checks | wc -l`));
  await expect.poll(checks, SOON).toBeGreaterThan((await checks()) + 2);
  expect(await members()).toBe("app starting");
  await host.shell(`rm ${ROOTFS}/sick`);
  expect(await visited).toBe("app");
  await host.podman("rm", "-f", "app");
  await expect.poll(members, SOON).toBe("");
});

it("leaves a container awake that podman would remove", async () => {
  await member("brief", "--rm");
  await sleepAfter("1s");
  await expect.poll(warnings, SOON).toContain("member brief stays awake: podman would remove it when it stops");
  expect([await members(), await visit()]).toEqual(["brief serving", "brief"]);
});

/** Starts a container with these options and a service of its own, which sleeps after a second. */
const startSleepy = (name: string, ...options: string[]): Promise<string> =>
  host.start(name, ["--network", "shop", "--stop-signal", "KILL", "--label", "weft.sleep=1s", ...options]);
const warningsOf = (service: string): Promise<string> =>
  host.weft("service", "inspect", "--format", "{{.Warnings}}", service).catch(String);
const stateOf = async (name: string): Promise<string> => (await host.podman("inspect", "--format", "{{.State.Status}}", name)).trim();

it("leaves a container with an anonymous volume awake", async () => {
  await startSleepy("rows", "--volume", "/data");
  await expect.poll(() => warningsOf("rows"), SOON).toContain("wouldn't get its anonymous volume at /data");
  await host.podman("rm", "-f", "-v", "rows");
});

it("leaves a container with a file outside volumes awake, and stops one of the same image without it", async () => {
  await host.shell(`tar -C ${ROOTFS} -c . | podman import - imported`);
  const options = ["--network", "shop", "--cgroup-parent", `/${host.machine.lab.name}`, "--stop-signal", "KILL", "-l", "weft.sleep=3s"];
  for (const [name, path] of Object.entries({ uploads: "/cat.jpg", stateless: "/tmp/cat.jpg" }))
    await host.podman("run", "-d", "--name", name, ...options, "imported", "/bin/sh", "-c", `echo photo > ${path}; exec /bin/sleep 1000`);
  await expect.poll(() => warningsOf("uploads"), SOON).toContain("/cat.jpg");
  await expect.poll(() => stateOf("stateless"), SOON).toBe("exited");
  expect(await stateOf("uploads")).toBe("running");
  await host.podman("rm", "-f", "uploads", "stateless");
});

it("leaves a container awake until its attached client has gone", async () => {
  await startSleepy("watched", "--label", "weft.sleep=1h");
  const client = host.machine.serve(["podman", "attach", "--no-stdin", "watched"], "attach");
  await expect.poll(() => warningsOf("watched"), SOON).toContain("a command in the foreground is attached to it");
  await host.weft("service", "update", "--sleep", "1s", "watched");
  killServed(client);
  await expect.poll(() => stateOf("watched"), SOON).toBe("exited");
  await host.podman("rm", "watched");
});

it("leaves a container awake whose time has no unit", async () => {
  await startSleepy("bare", "--label", "weft.sleep=1");
  await expect.poll(() => warningsOf("bare"), SOON).toContain('member bare stays awake: the time "1" in the label weft.sleep needs a unit');
  await host.podman("rm", "-f", "bare");
});

it("makes a service of a container's labels, and wakes it by its own port", async () => {
  const labels = ["--label", "weft.sleep=4s", "--label", "weft.wake-by=all"];
  await host.start("own", ["--network", "shop", "--hostname", "own", "--stop-signal", "KILL", "-p", "8080:80", ...labels], SERVER);
  await expect.poll(() => host.weft("service", "ls", "--format", "{{.Name}}"), SOON).toContain("own");
  const curl = ["curl", "-s", "-m", "20", "--noproxy", "*", `${HOST_ADDRESS}:8080/hostname`];
  await expect.poll(async () => (await host.machine.outside(curl)).stdout.trim(), SOON).toBe("own");
  for (const _ of [1, 2]) {
    await expect.poll(() => host.podman("inspect", "--format", "{{.State.Status}}", "own"), SOON).toBe("exited");
    expect((await host.machine.outside(curl)).stdout.trim()).toBe("own");
  }
});

it("takes no service from the labels of an image", async () => {
  await host.shell(`tar -C ${ROOTFS} -c . | podman import --change 'LABEL weft.publish=2222:22' - labelled`);
  const options = ["--name", "stranger", "--network", "shop", "--cgroup-parent", `/${host.machine.lab.name}`];
  await host.podman("run", "-d", ...options, "--label", "weft.sleep=1h", "labelled", "/bin/sleep", "1000");
  await expect.poll(() => host.weft("service", "ls", "--format", "{{.Name}}"), SOON).toContain("stranger");
  expect(await host.weft("status")).toMatch(/labels of container stranger can restrict it but grant it nothing.*: weft\.publish;/);
  expect(await host.weft("service", "ls")).not.toContain("2222");
});
