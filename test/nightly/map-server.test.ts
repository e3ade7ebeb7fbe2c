// The map's data and `weft connections --by-project` on a server with 8 Compose projects. WEFT_RECORD=1 saves what the page gets, as
// the fixture of test/support/map/recorded-server.ts.
// @needs partner:docker:newest

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { ListedProjects } from "../support/docker/listed-projects.ts";
import { Background } from "../support/hosts.ts";
import { makeCalls, startHomeServer } from "../support/map/home-server.ts";
import { RECORDING } from "../support/map/recorded-server.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { wording } from "../support/wording.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

const POLL = { timeout: 60_000, interval: 500 };

let world: DockerHosts;
let host: DockerHost;

const summary = (...words: string[]): Promise<string> => host.weft("connections", "--by-project", ...words);

beforeAll(async () => {
  world = await dockerHosts(1, [], await unpackPartner("docker", "newest"));
  host = world.hosts[0]!;
  await startHomeServer(host);
  await makeCalls(host);
});
afterAll(() => world?.end());

test("the page gets the history, the allowlists and current refusals", async () => {
  expect((await host.command("ps", "-q")).split("\n")).toHaveLength(25);
  await expect.poll(() => host.weft("connections", "--since", "1h"), POLL).toMatch(/internet +shop\/postgres/);
  const socket = `/proc/${host.machine.init}/root/run/weft/weft.sock`;
  const command = new Background([join(ROOT, "bin/weft"), "--socket", socket, "map", "--port", "0", "--no-open"]);
  try {
    const [, url, secret] = await command.until(/(http:\S+\/)#(\S+)\n/);
    const reader = new Background(["curl", "-sN", "--noproxy", "*", "-H", `Authorization: Bearer ${secret}`, `${url}connections`]);
    await reader.until(/^\{"reading".*\n/m);
    await makeCalls(host, ["proxy", "nextcloud", "shop"]);
    await reader.until(/^\{"reading".*"protocol":"lookup".*\n.*\n\{"reading".*\n/m);
    if (process.env.WEFT_RECORD) writeFileSync(RECORDING, reader.stdout.slice(0, reader.stdout.lastIndexOf("\n") + 1));
    for (const part of ['{"history":', '"allowlists":["weft.egress"]', '"audited":true']) expect(reader.stdout).toContain(part);
  } finally {
    await command.end();
  }
});

test.each([[[]], [["--since", "1h"]]])("the summary with %j has each project and its servers", async (flags) => {
  const text = await summary(...flags);
  expect(text.match(/^\S.*/gm)).toEqual(["dns", "git", "home", "media", "monitoring", "nextcloud", "proxy", "shop"]);
  expect(text).toMatch(/postgres\n +clients +shop\/web \[5432\], internet \[5432\]/);
  expect(text).toContain("backblaze.com (5 names) [443]");
  expect(text).toContain("cron (weft.egress, not enforced)");
});

test("the entry that the summary advises ends the refusal", async () => {
  const [, entry] = /add `(\S+)` to weft.egress of git\/runner/.exec(await summary("git/runner"))!;
  await new ListedProjects(host).must(`sed -i 's/weft.egress: /&${entry}, /' compose.yaml && docker compose up -d`, "git");
  await makeCalls(host, ["git"]);
  await expect.poll(() => summary("git/runner"), POLL).toMatch(/calls .*pypi\.org \[443\]/);
  expect(await summary("git/runner")).not.toContain(wording("src/cli/connections/projects.ts", "refused"));
});
