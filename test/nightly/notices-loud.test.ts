// A real problem reaches its owner. Ten are planted at once, and each must be named in a notice within the released delays and limits, be
// on the map's first screen, and end by its advice. The shop's database is on a second host. Each step continues where the last one ended.
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import {
  type Advice,
  DIAGNOSED,
  type Diagnosed,
  PROBLEMS,
  type Problem,
  RECORDED,
  REFUSED,
  type Recorded,
} from "../support/notices/problems.ts";
import { lockedFile, PROJECTS, plainFile, servicesWhere } from "../support/notices/projects.ts";
import { Screen } from "../support/notices/screen.ts";
import { DOCKER, linesOf, Server, SOON, type Warning } from "../support/notices/server.ts";
import { formCluster } from "../support/weft-host.ts";

vi.setConfig({ testTimeout: 600_000, hookTimeout: 900_000 });

/** The daemon reviews its warnings every 30 s, and looks for something to post every 5 s. The rest is for a busy machine. */
const SLACK_MS = 75_000;
/** A connection is posted at once, a warning after two minutes, and its end after one. */
const DELAY_MS = { connection: SLACK_MS, warning: 120_000 + SLACK_MS, end: 60_000 + SLACK_MS };
/** Of ntfy.sh: 250 messages a day, and longer ones become attachments. */
const LIMITS = { messagesPerHour: 10, bytes: 4096 };
const WITH_DATA = servicesWhere(({ hasData = false }) => hasData);

let world: DockerHosts;
let server: Server;
let second: Server;
/** When each was planted, or why that failed. */
let planted: Map<Problem, Promise<number>>;
/** As `weft status` had them while all problems were there. */
const warnings = new Map<Problem, Warning>();
/** What the map said of refused connections at that time. */
let refusals: string[] = [];

const names = ({ words }: Problem, line: string): boolean => words.every((word) => line.includes(word));
const ownerOf = (service: string): Server => (service === "shop/db" ? second : server);
const isEnd = (line: string): boolean => line.startsWith("ended: ");
const lines = (): string[] => server.notices().flatMap(linesOf);
const warningsOf = async ({ code }: Diagnosed): Promise<Warning[]> => (await server.warnings()).filter(({ Code }) => Code === code);

function adviceOn(problem: Recorded): Advice {
  const notice = server.notices().find(({ text }) => names(problem, text));
  return { notice: notice?.text ?? "", map: refusals.find((item) => names(problem, item)) ?? "" };
}

/** Each project's turns follow each other, and all projects act at once. Returns when each turn ended. A failure only concerns its own. */
async function atOnce<One extends Problem>(
  all: readonly One[],
  act: (one: One) => Promise<unknown>,
): Promise<Map<Problem, Promise<number>>> {
  const turns = new Map<Problem, Promise<number>>();
  const inTurn = async (ofProject: readonly One[]): Promise<void> => {
    for (const one of ofProject) {
      const turn = act(one).then(Date.now);
      turns.set(one, turn);
      await Promise.allSettled([turn]);
    }
  };
  await Promise.all(Array.from(Map.groupBy(all, ({ project }) => project).values(), inTurn));
  return turns;
}

/** Waits until a notice has a line that `isMeant`, and checks that it came in time. */
async function expectLine(isMeant: (line: string) => boolean, dueMs: number): Promise<void> {
  const timeout = Math.max(1000, dueMs - Date.now());
  await expect.poll(lines, { timeout, interval: 500 }).toSatisfy((all: string[]) => all.some(isMeant));
  expect(server.notices().find((notice) => linesOf(notice).some(isMeant))!.atMs).toBeLessThan(dueMs);
}

beforeAll(async () => {
  world = await dockerHosts(2, [], DOCKER);
  const [a, b] = world.hosts as [DockerHost, DockerHost];
  server = new Server(a);
  second = new Server(b);
  await Promise.all([server.start(), second.start()]);
  await formCluster(a.address, a, b);
  await a.weft("node", "update", "--deploy", "on", b.machine.short);
  await server.addCertificate();
  await a.command("network", "create", "-d", "weft", "proxy");

  for (const one of [second, server]) {
    const shop = lockedFile("shop", one.reports);
    shop.networks.default = { driver: "weft", ipam: { driver: "weft" } };
    one.write("shop", shop);
  }
  await second.run("shop", "docker compose up -d --no-deps db");
  await server.run("shop", "weft project share shop && docker compose up -d --no-deps web");
  for (const project of Object.keys(PROJECTS).filter((name) => name !== "shop")) {
    server.write(project, (project === "monitoring" ? plainFile : lockedFile)(project, server.reports));
    await server.run(project, "docker compose up -d");
  }
  for (const service of WITH_DATA) await ownerOf(service).storeData(service);
  await server.passWeek();
});
afterAll(() => world?.end());

it("begins with a silent server", async () => {
  await expect.poll(() => server.warnings(), SOON).toEqual([]);
  expect(server.notices()).toEqual([]);
});

describe("the planted problems", () => {
  beforeAll(async () => {
    planted = await atOnce(PROBLEMS, (problem) => problem.plant(server));
  });

  it.each(RECORDED)("$name is in a notice at once", async (problem) => {
    await expectLine((line) => names(problem, line), (await planted.get(problem)!) + DELAY_MS.connection);
  });

  it.each(PROBLEMS)("$name does harm", async (problem) => {
    await planted.get(problem);
    await expect.poll(() => problem.doesHarm(server), SOON).toBe(true);
  });

  it.each(DIAGNOSED)("$name is in weft status", async (problem) => {
    await expect.poll(() => warningsOf(problem), SOON).toHaveLength(1);
    const [warning] = await warningsOf(problem);
    warnings.set(problem, warning!);
    expect(warning!.Text).toSatisfy((text: string) => names(problem, text));
  });

  it("cause no other warning", async () => {
    const others = async (): Promise<Warning[]> =>
      (await server.warnings()).filter(({ Code }) => !DIAGNOSED.some(({ code }) => code === Code));
    await expect.poll(others, SOON).toEqual([]);
  });
});

describe("weft doctor", () => {
  let text: string;

  beforeAll(async () => {
    text = (await server.host.cli(["doctor"])).stdout.replace(/\s+/g, " ");
  });

  it.each(DIAGNOSED)("spells out $name", (problem) => {
    expect(text).toContain(warnings.get(problem)!.Text);
    expect(text).toContain(warnings.get(problem)!.Remedy);
  });
});

describe("the map's first screen", () => {
  let items: string[];

  beforeAll(async () => {
    const screen = await Screen.open(server.host);
    try {
      const hasAll = async (): Promise<void> => {
        items = await screen.visibleItems();
        for (const problem of PROBLEMS) expect(items.some((item) => names(problem, item))).toBe(true);
      };
      // The tests below say which ones are missing.
      await Promise.allSettled([vi.waitFor(hasAll, { timeout: 60_000, interval: 2000 })]);
      refusals = await screen.redLines();
      if (process.env.WEFT_SCREENSHOT) await screen.page.screenshot({ path: process.env.WEFT_SCREENSHOT });
    } finally {
      await screen.close();
    }
  });

  it.each(PROBLEMS)("has $name", (problem) => {
    expect(
      items.filter((item) => names(problem, item)),
      items.join("\n"),
    ).not.toEqual([]);
  });
});

describe("the notices", () => {
  it.each(DIAGNOSED)("name $name after two minutes, with all of its advice", async (problem) => {
    await expectLine((line) => names(problem, line), (await planted.get(problem)!) + DELAY_MS.warning);
    expect(lines().find((line) => names(problem, line))).toContain(warnings.get(problem)!.Remedy);
  });
});

describe("the advice", () => {
  let followed: Map<Problem, Promise<number>>;

  beforeAll(async () => {
    followed = await atOnce(PROBLEMS, async (problem) =>
      "code" in problem ? problem.follow(server, warnings.get(problem)!) : problem.follow(server, adviceOn(problem)),
    );
  });

  it.each(PROBLEMS)("ends the harm of $name", async (problem) => {
    await followed.get(problem);
    await expect.poll(() => problem.doesHarm(server), SOON).toBe(false);
  });

  it("leaves no warning", async () => {
    await expect.poll(() => server.warnings(), SOON).toEqual([]);
  });

  it("leaves all services working", async () => {
    await server.expectWorking();
    await server.expectVisitors();
  });

  it.each(WITH_DATA)("leaves the data of %s", (service) => ownerOf(service).expectData(service));

  it("clears the map", async () => {
    const screen = await Screen.open(server.host);
    const left = async (): Promise<string[]> => (await screen.visibleItems()).filter((item) => DIAGNOSED.some((one) => names(one, item)));
    try {
      await expect.poll(left, SOON).toEqual([]);
      await expect.poll(async () => (await screen.redLines()).filter((item) => names(REFUSED, item)), SOON).toEqual([]);
    } finally {
      await screen.close();
    }
  });

  it.each(DIAGNOSED)("is followed by a notice that $name has ended", async (problem) => {
    await expectLine((line) => isEnd(line) && names(problem, line), (await followed.get(problem)!) + DELAY_MS.end);
  });
});

describe("in the end, the phone", () => {
  it.each(PROBLEMS)("has been told once of $name", (problem) => {
    expect(lines().filter((line) => !isEnd(line) && names(problem, line))).toHaveLength(1);
  });

  it("has got no more than ntfy accepts", () => {
    const notices = server.notices();
    expect(notices.length).toBeLessThanOrEqual(LIMITS.messagesPerHour);
    expect(notices.filter(({ text }) => Buffer.byteLength(text) > LIMITS.bytes)).toEqual([]);
  });

  it("has got no false alarm", () => {
    const isTrue = (line: string): boolean => PROBLEMS.some((one) => names(one, line) || one.news?.some((start) => line.startsWith(start)));
    expect(lines().filter((line) => !isTrue(line))).toEqual([]);
  });
});
