// A healthy server is silent: converting, locking down, updating, rebooting and a sleeping laptop cause no notice, no red line and no
// lasting warning. Each step continues where the last one ended.
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { Laptop } from "../support/notices/laptop.ts";
import { MONITORED_SITE, PROJECTS, PUBLIC, plainFile, servicesWhere, VPN_PORT } from "../support/notices/projects.ts";
import { Screen } from "../support/notices/screen.ts";
import { DOCKER, linesOf, Server, SOON, STRANGE_NAMES } from "../support/notices/server.ts";

vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 });

const NAMES = Object.keys(PROJECTS);
const WITH_DATA = servicesWhere(({ hasData = false }) => hasData);

let world: DockerHosts;
let server: Server;
/** So many lines of notices have already failed a test. */
let seen = 0;

function newNotices(): string[] {
  const lines = server.notices().flatMap(linesOf);
  const unseen = lines.slice(seen);
  seen = lines.length;
  return unseen;
}

/** A project's failure doesn't keep the others from their turn. */
async function inEach(step: (project: string) => Promise<unknown>): Promise<void> {
  for (const project of NAMES) await expect.soft(step(project), project).resolves.not.toThrow();
}

function itIsQuiet(): void {
  it("leaves all services working", async () => {
    await server.expectWorking();
    await server.expectVisitors();
  });

  it("leaves no warning", async () => {
    await expect.poll(() => server.warnings(), SOON).toEqual([]);
  });

  it("leaves no red line", async () => {
    const screen = await Screen.open(server.host);
    try {
      await expect.poll(() => screen.redLines(), SOON).toEqual([]);
    } finally {
      await screen.close();
    }
  });

  it("causes no notice", () => {
    expect(newNotices()).toEqual([]);
  });
}

beforeAll(async () => {
  world = await dockerHosts(1, [], DOCKER);
  server = new Server(world.hosts[0]!);
  await server.start();
  await server.addCertificate();
  await server.host.command("network", "create", "proxy");
  for (const project of NAMES) {
    server.write(project, plainFile(project, server.reports));
    await server.run(project, "docker compose up -d");
  }
  for (const service of WITH_DATA) await server.storeData(service);
  await server.passWeek();
});
afterAll(() => world?.end());

describe("converting", () => {
  it("succeeds in each project", () => inEach((project) => server.run(project, "weft project convert --yes")));

  itIsQuiet();
});

describe("locking down", () => {
  it("moves the shared network with the printed steps", async () => {
    const steps = (await server.run("git", "weft policy suggest git")).match(/(?<=^# {3})docker (compose -p|network) .*/gm);
    expect(steps).toContainEqual(expect.stringContaining("docker network create -d weft"));
    for (const step of steps!) await server.run("git", step);
    for (const project of ["git", "proxy"]) await server.run(project, "docker compose up -d --force-recreate");
  });

  it("writes lists that pass the check, and applies them with the printed command", () =>
    inEach(async (project) => {
      const said = await server.run(project, `weft policy suggest ${project} --write`);
      await server.run(project, `weft policy check ${project} -f ${/^Wrote (\S+)\. /m.exec(said)![1]}`);
      await server.run(project, `echo y | ${/^To apply it, run `(.*)`$/m.exec(said)![1]}`);
    }));

  it("gives the VPN's container only its server", async () => {
    expect(await server.run("media", "docker compose config")).toContain(`weft.egress: ${PUBLIC.vpn}:${VPN_PORT}/udp\n`);
  });

  itIsQuiet();
});

describe("updating", () => {
  it("recreates all containers from a new image", async () => {
    const containers = async (): Promise<string[]> => (await server.host.command("ps", "-q")).split("\n");
    const before = await containers();
    await serverImage(server.host, "app", 80, "LABEL version=2");
    await inEach((project) => server.run(project, "docker compose up -d"));
    const after = await containers();
    expect(after.filter((id) => !before.includes(id))).toHaveLength(before.length);
  });

  itIsQuiet();
});

describe("rebooting", () => {
  it("starts both daemons", () => server.reboot());

  itIsQuiet();
});

// `down` removes anonymous volumes, so this comes first.
describe("after all that", () => {
  it.each(WITH_DATA)("%s has its data", (service) => server.expectData(service));
});

describe("a week of updates", () => {
  let laptop: Laptop;

  it("begins when the owner's laptop joins, and goes to sleep", async () => {
    laptop = await Laptop.join(server.host);
    await laptop.sleep();
  });

  it("takes each project down and up, while the others keep calling it", async () => {
    await serverImage(server.host, "app", 80, "LABEL version=3");
    await inEach(async (project) => {
      await server.run(project, "docker compose down");
      if (project === "cloud") await server.expectFailing("monitoring/uptime", MONITORED_SITE);
      if (project === "git") await server.expectFailing("proxy/traefik", "forgejo");
      await server.run(project, "docker compose up -d");
    });
  });

  itIsQuiet();

  it("ends when the laptop wakes", () => laptop.wake());
});

describe("in the end", () => {
  it("weft doctor finds no problem", async () => {
    expect(await server.host.weft("doctor")).toMatch(/^no problems, /m);
  });

  // Whatever was still on its way arrives before this notice, or with it.
  it("the first real refusal is the only notice", async () => {
    expect(await server.reaches("shop-web-1", `${STRANGE_NAMES.pool}:3333`)).toBe(false);
    await expect.poll(() => server.notices().at(-1)?.text, SOON).toContain(STRANGE_NAMES.pool);
    expect(newNotices()).toEqual([`shop/web tried to look up ${STRANGE_NAMES.pool}: refused`]);
  });

  it("and the map has it in red", async () => {
    const screen = await Screen.open(server.host);
    try {
      await expect.poll(() => screen.redLines(), SOON).toContainEqual(expect.stringContaining(STRANGE_NAMES.pool));
    } finally {
      await screen.close();
    }
  });
});
