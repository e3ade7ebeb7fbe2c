// The containers that stay awake so that their project survives: those with files or an attached client, and the last one on a network.
// @needs partner:docker26:newest
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { killServed } from "../support/containers/engine-hosts.ts";
import { expectRemedy, type Shown } from "../support/diagnostics.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { SOON } from "../support/docker/docker-outage.ts";
import { projectOn, statusOf, visit } from "../support/docker/docker-user.ts";
import { unpackPartner } from "../support/packages/partners.ts";

vi.setConfig({ testTimeout: 200_000 });

const DOCKER = await unpackPartner("docker26", "newest");
const ATTACHED = "a command in the foreground is attached to it";

let world: DockerHosts;
let host: DockerHost;

const status = (): Promise<Shown[]> => statusOf(host);
const texts = async (): Promise<string> => (await status()).map(({ text }) => text).join("\n");
const running = async (): Promise<string[]> => (await host.command("ps", "--format", "{{.Names}}")).split("\n").filter(Boolean).sort();
const stateOf = (name: string): Promise<string> => host.command("inspect", "-f", "{{.State.Status}}", name);

/** Writes a Compose file with a service for each name, which sleeps after this time. Empty: never. */
function project(name: string, times: Readonly<Record<string, string>>): ReturnType<typeof projectOn> {
  const services = Object.entries(times).map(([key, time]) => {
    return [key, { image: "server", container_name: key, hostname: key, labels: { "weft.sleep": time } }];
  });
  return projectOn(host, name, JSON.stringify({ services: Object.fromEntries(services), networks: { default: { driver: "weft" } } }));
}

/** Resolves when a new container has fallen asleep, which takes longer than the idle time of the others. */
async function outlastIdleTime(network: string): Promise<void> {
  const id = await host.command("run", "-d", "--network", network, "--label", "weft.sleep=3s", "server");
  await expect.poll(() => stateOf(id), SOON).toBe("exited");
  await host.command("rm", id);
}

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "server", 80);
}, 180_000);
afterEach(() => host.shell("docker ps -aq | xargs -r docker rm -f && docker network prune -f"), 60_000);
afterAll(() => world?.end());

it("keeps a container of `docker compose up` awake, also after a crash of the daemon, until it runs in the background", async () => {
  const inFolder = await project("unit", { web: "1s", db: "" });
  host.machine.serve(["sh", "-c", `cd ${host.disk}/unit && exec docker compose up --abort-on-container-exit`], "compose");
  await expect.poll(texts, SOON).toContain(ATTACHED);
  await host.killWeft();
  // Docker only remembers 256 events.
  await host.shell("for n in $(seq 130); do docker tag server other:$n && docker rmi other:$n; done");
  await host.startWeft();
  await outlastIdleTime("unit_default");
  expect(await running()).toEqual(["db", "web"]);
  await expectRemedy("sleep-prevented", status, async () => {
    await inFolder("docker compose stop");
    await expect.poll(() => host.shell("pgrep -fc 'compose up --abor[t]' || true"), SOON).toBe("0");
    await inFolder("docker compose up -d");
  });
  await expect.poll(running, SOON).toEqual(["db"]);
});

it.each([
  ["run", "exec docker run OPTIONS"],
  ["start", "docker create OPTIONS && exec docker start -a app"],
])("keeps a container of `docker %s` in the foreground awake, until that client is killed", async (name, script) => {
  await (await project(name, { db: "" }))("docker compose up -d");
  const options = `--name app --network ${name}_default --label weft.sleep=1s server`;
  const client = host.machine.serve(["sh", "-c", script.replace("OPTIONS", options)], name);
  await expect.poll(texts, SOON).toContain(ATTACHED);
  await outlastIdleTime(`${name}_default`);
  expect(await running()).toEqual(["app", "db"]);
  killServed(client);
  await expect.poll(running, SOON).toEqual(["db"]);
});

it("keeps one of the containers awake that are idle at once, so that the others wake after a prune of networks", async () => {
  const inFolder = await project("trio", { one: "1h", two: "1h", three: "1h" });
  await inFolder("docker compose up -d");
  await expect.poll(() => host.weft("service", "ls", "-q").then((ids) => ids.trim().split("\n").length), SOON).toBeGreaterThanOrEqual(3);
  await Promise.all(["one", "two", "three"].map((name) => host.weft("service", "update", "--sleep", "1s", `trio-${name}`)));
  await expect.poll(running, SOON).toHaveLength(1);
  await expectRemedy("sleep-keeps-network", status, async ({ text }) => {
    const [last = ""] = await running();
    expect(text).toContain(`member ${last} stays awake as the last running container on network trio_default`);
    await inFolder("docker network prune -f && docker run -d --name reader --network trio_default server");
  });
  await expect.poll(running, SOON).toEqual(["reader"]);
  expect(await visit(host, "reader", "two")).toBe("two");
});

it("pauses the last container, which keeps its network", async () => {
  await (await project("lone", { web: "1s" }))("docker compose up -d");
  await expectRemedy("sleep-keeps-network", status, async () => (await project("lone", { web: "1s,pause" }))("docker compose up -d"));
  await expect.poll(() => stateOf("web"), SOON).toBe("paused");
  expect(await host.command("network", "prune", "-f")).toBe("");
});

it("wakes a container whose last neighbour was removed", async () => {
  await (await project("left", { web: "1s", db: "" }))("docker compose up -d");
  await expect.poll(running, SOON).toEqual(["db"]);
  await host.command("rm", "-f", "db");
  await expect.poll(running, { ...SOON, timeout: 90_000 }).toEqual(["web"]);
});

it("says how to get a container back whose network was pruned while its project was stopped", async () => {
  const inFolder = await project("gone", { web: "1s", db: "" });
  await inFolder("docker compose up -d");
  await expect.poll(running, SOON).toEqual(["db"]);
  await inFolder("docker compose stop && docker network prune -f");
  await expectRemedy("container-not-wakeable", status, async ({ text, steps }) => {
    expect(text).toBe("container web can't wake, because its network gone_default was removed");
    const called = host.machine.do(["sh", "-c", `${ROOT}/bin/weft run --rm --network gone_default -- curl -m 5 --noproxy '*' web`]);
    // That is the state of a member that has failed to wake.
    await expect.poll(() => host.weft("service", "ps", "--format", "{{.State}}", "gone-web"), SOON).toContain("unhealthy");
    await called;
    expect((await status()).map(({ code }) => code).filter((code) => code.includes("wake"))).toEqual(["container-not-wakeable"]);
    await inFolder(steps[0]!.text);
  });
  await expect.poll(() => visit(host, "db", "web"), SOON).toBe("web");
});

it("refuses a new container whose time has no unit", async () => {
  const inFolder = await project("bare", { web: "10" });
  await expect(inFolder("docker compose up -d")).rejects.toThrow('service bare/web: the time "10" in the label weft.sleep needs a unit');
  await (await project("bare", { web: "10s" }))("docker compose up -d");
});

/** Starts a container that sleeps when it has run the script. Its image has /app/seed.db. */
async function startWriter(name: string, script: string, ...options: string[]): Promise<void> {
  const command = ["/bin/busybox", "sh", "-ec", `${script}; exec /bin/busybox httpd -f -h /etc`];
  await host.command("run", "-d", "--name", name, "--network", "files_default", "-l", "weft.sleep=3s", ...options, "seeded", ...command);
}

// The warnings about pruned containers last for days, so this comes last.
it("keeps a container with files outside volumes awake, so that a prune leaves them, until they are gone", async () => {
  await (await project("files", { db: "" }))("docker compose up -d");
  const seed = "/bin/busybox mkdir /app; /bin/busybox ln -s /app /link; echo row > /app/seed.db; echo > /app/unused";
  await host.command("run", "--name", "seed", "--network", "none", "server", "/bin/busybox", "sh", "-ec", seed);
  await host.shell("docker commit seed seeded && docker rm seed");
  const upload = "/bin/busybox mkdir -p /uploads; echo photo > /uploads/cat.jpg";
  const noise = [
    "/bin/busybox mkdir -p /empty /tmp /run /etc/nginx /var/cache/nginx /app/__pycache__",
    "for file in /tmp/a /run/a /etc/nginx/a /var/cache/nginx/a /app/__pycache__/a /app/a.pid /app/a.log; do echo > $file; done",
    "/bin/busybox chown -R 9 /app/seed.db; /bin/busybox rm /app/unused; /bin/busybox mkfifo /app/pipe",
  ];
  await startWriter("uploads", upload);
  await startWriter("sqlite", "echo row >> /app/seed.db");
  await startWriter("paused", upload, "-l", "weft.sleep=3s,pause");
  await startWriter("mounted", upload, "-v", "uploads:/uploads");
  await startWriter("stateless", noise.join("; "), "--init", "-v", `${ROOT}/README.md:/link/read me:ro`);
  const states = (): Promise<string[]> => Promise.all(["paused", "mounted", "stateless"].map(stateOf));
  await expect.poll(states, SOON).toEqual(["paused", "exited", "exited"]);
  await expect.poll(texts, SOON).toMatch(/member uploads stays awake: .* such as "\/uploads\/cat.jpg"/);
  await expect.poll(texts, SOON).toMatch(/member sqlite stays awake: .* such as "\/app\/seed.db"/);
  await host.command("container", "prune", "-f");
  expect(await running()).toEqual(["db", "paused", "sqlite", "uploads"]);
  expect(await host.command("exec", "uploads", "/bin/busybox", "cat", "/uploads/cat.jpg")).toBe("photo");
  await host.command("exec", "uploads", "/bin/busybox", "rm", "/uploads/cat.jpg");
  await expect.poll(running, { ...SOON, timeout: 90_000 }).toEqual(["db", "paused", "sqlite"]);
});
