// How a second host's copy becomes a part of host a's project: from before joining, as a clone from git, and after failures. Each database
// answers with the name of its host.
// @needs partner:docker26:newest
import { dirname } from "node:path";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { inTerminal } from "../support/converting/terminal.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { SOON } from "../support/docker/docker-outage.ts";
import { projectOn, visit } from "../support/docker/docker-user.ts";
import { unpackPartner } from "../support/packages/partners.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

type Shell = (script: string) => Promise<string>;

const DOCKER = await unpackPartner("docker26", "newest");
const SPANNING = "networks: { default: { driver: weft, ipam: { driver: weft } } }\n";
/** The app is only healthy with its own host's database. */
const PICKY = `healthcheck: { test: [CMD, /bin/busybox, sh, -c, "/bin/busybox wget -qO- http://db/hostname | /bin/busybox grep on-b"], interval: 1s, retries: 1 },`;
const fileOn = (host: string, ofApp = ""): string => `services:
  app: { image: server, init: true, ${ofApp} depends_on: [db] }
  db: { image: server, init: true, hostname: db-on-${host}, volumes: ["data:/data"] }
volumes: { data: }
`;

let world: DockerHosts;
let a: DockerHost;
let b: DockerHost;
let early: Shell;
let picky: Shell;

const expectDatabase = (project: string, host: string): Promise<void> =>
  expect.poll(() => visit(b, `${project}-app-1`, "db"), SOON).toBe(`db-on-${host}`);
const fingerprint = (sh: Shell): Promise<string> => sh("docker compose ps -aq; cat *.yaml");

/** Like `projectOn`, with `weft` among the commands. */
async function folderOn(host: DockerHost, project: string, text: string): Promise<Shell> {
  const sh = await projectOn(host, project, text);
  return (script) => sh(`PATH=${dirname(host.program)}:$PATH; ${script}`);
}

async function startOnA(project: string): Promise<void> {
  await (await folderOn(a, project, fileOn("a")))("docker compose up -d && weft project convert --cluster --yes");
  await expect.poll(() => b.weft("project", "ls"), SOON).toMatch(new RegExp(`^${project} .* db on ${a.machine.short}`, "m"));
}

async function cloneOnB(project: string, text = fileOn("b")): Promise<Shell> {
  const sh = await folderOn(b, project, text);
  await sh("git init -q && git add compose.yaml");
  return sh;
}

async function expectRefused(sh: Shell, line: string): Promise<string> {
  const before = await fingerprint(sh);
  const said = await sh(`! ${line} 2>&1`);
  expect(await fingerprint(sh)).toBe(before);
  return said;
}

beforeAll(async () => {
  world = await dockerHosts(2, [], DOCKER);
  a = world.hosts[0]!;
  b = world.hosts[1]!;
  await Promise.all(world.hosts.flatMap((host) => [host.startWeft(), host.startDocker()]));
  await Promise.all(world.hosts.map((host) => serverImage(host, "server", 80)));
  early = await folderOn(b, "early", fileOn("b") + SPANNING);
  picky = await folderOn(b, "picky", fileOn("b", PICKY) + SPANNING);
  await early("docker compose up -d");
  await picky("docker compose up -d --wait");
  const [token] = /WEFT-1-\S+/.exec(await a.weft("cluster", "init", "--advertise-address", a.address))!;
  for (const project of ["early", "picky"]) await (await folderOn(a, project, fileOn("a") + SPANNING))("docker compose up -d");
  await b.weft("cluster", "join", "--token", token, a.address);
});
afterAll(() => world?.end());

describe("a project from before joining", () => {
  it("is neither converted nor recreated without a choice", async () => {
    await expect.poll(() => b.weft("project", "share", "early", "--dry-run").catch(String), SOON).toContain("clients use the data on");
    for (const line of ["convert --cluster", "apply --network early_default"])
      expect(await expectRefused(early, `weft project ${line} --yes`)).toMatch(/weft project share early\n.*weft project separate early/s);
    await expectDatabase("early", "b");
  });

  it("uses the cluster's data after one command, which can be repeated", async () => {
    const said = await early("weft project share early 2>&1");
    expect(said).toContain("Any data of db at /data on this host stays, but goes unused.");
    expect(await early("cat *.yaml")).toBe((fileOn("b") + SPANNING).trim());
    await expectDatabase("early", "a");
    const shared = await fingerprint(early);
    await early("weft project share early");
    expect(await fingerprint(early)).toBe(shared);
  });

  it("says that going back loses the other host's database, unless it is separate", async () => {
    const preview = (): Promise<string> => early("weft project convert --undo --dry-run");
    expect(await preview()).toContain("lose db, whose data is on");
    await early("weft project separate early");
    expect(await preview()).not.toContain("lose db, whose data is on");
  });

  it("has its own data again if it fails with the cluster's", async () => {
    const said = await picky("! weft project share picky --timeout 10s 2>&1");
    expect(said).toMatch(/is back in its previous state, and works.*This host uses its own data again/s);
    expect(await b.weft("project", "ls")).toMatch(/^picky .* separate here/m);
    await expectDatabase("picky", "b");
  });
});

it("leads a copy with another id into the cluster's project", async () => {
  const withId = (host: string, id: string): string =>
    fileOn(host) + SPANNING.replace("ipam:", `labels: { weft-project-id: ${id} }, ipam:`);
  await (await folderOn(a, "named", withId("a", "live")))("docker compose up -d");
  const sh = await folderOn(b, "named", withId("b", "staging"));
  await expect.poll(() => b.weft("project", "ls"), SOON).toMatch(/^named .* db on/m);
  expect(await sh("! weft project share named 2>&1")).toContain("set weft-project-id to live in its files");
  await sh("docker compose up -d");
  await expectDatabase("named", "b");
  await folderOn(b, "named", withId("b", "live"));
  expect(await expectRefused(sh, "weft project apply --yes")).toContain("Run `weft project separate named`, and this command again");
  await sh("weft project separate named; weft project apply --yes; weft project share named");
  await expectDatabase("named", "a");
});

describe("a clone from git without the override", () => {
  it("gets the drivers before its first start", async () => {
    await startOnA("fresh");
    const sh = await cloneOnB("fresh");
    expect(await sh("weft project share fresh")).toContain("compose.override.yaml gets Weft's drivers");
    await sh("docker compose up -d");
    await expectDatabase("fresh", "a");
    expect(await sh("cat compose.yaml")).toBe(fileOn("b").trim());
  });

  it("is converted if it runs on the bridge, also after an interruption", async () => {
    await startOnA("late");
    const sh = await cloneOnB("late");
    await sh("docker compose up -d");
    expect(await expectRefused(sh, "weft project convert --cluster --yes")).toContain("  weft project share late\n");
    await sh("docker pause late-app-1");
    expect(await expectRefused(sh, "weft project share late")).toContain("docker unpause late-app-1");
    expect(await b.weft("project", "ls", "--format", "{{.Name}}={{.Sharing}}")).toMatch(/^late=$/m);
    await sh("docker unpause late-app-1");

    await sh(`set +e; weft project share late >log 2>&1 & pid=$!
      until grep -q Stopping log || ! kill -0 $pid; do sleep 0.01; done; kill -STOP $pid; for child in $(pgrep -P $pid); do kill -9 -$child; done; kill -9 $pid
      wait $pid; test -e .weft-convert-late.json`);
    const result = JSON.parse(await sh("weft project share late --format json"));
    expect(result).toMatchObject({ Project: "late", Sharing: "shared", Services: ["app", "db"] });
    await expectDatabase("late", "a");
  });

  it("is refused beforehand if its worker would idle", async () => {
    const withWorker = (host: string): string =>
      fileOn(host)
        .replace("services:\n", 'services:\n  worker: { image: server, init: true, depends_on: [db], volumes: ["jobs:/jobs"] }\n')
        .replace("{ data: }", "{ data: , jobs: }");
    await (await folderOn(a, "busy", withWorker("a") + SPANNING))("docker compose up -d");
    await expect.poll(() => b.weft("project", "ls"), SOON).toMatch(/^busy .* worker on/m);
    const sh = await cloneOnB("busy", withWorker("b"));
    await sh("docker compose up -d");
    expect(await expectRefused(sh, "weft project share busy")).toMatch(/A start would fail, because .*worker/);
    expect(await b.weft("project", "ls", "--format", "{{.Name}}={{.Sharing}}")).toMatch(/^busy=$/m);
  });

  it.each([
    ["share", "a"],
    ["separate", "b"],
  ])("takes the answer %s from a terminal", async (answer, host) => {
    await startOnA(answer);
    const sh = await folderOn(b, answer, fileOn("b"));
    await sh("docker compose up -d");
    expect(await sh(inTerminal("weft project convert --cluster", answer, "y"))).toContain("Share or separate?");
    await expectDatabase(answer, host);
  });
});
