// The summary by project and service that the map and `weft connections --by-project` show.
import { expect, it, onTestFinished } from "vitest";
import { withDomains } from "../../../src/map/domains.ts";
import type { MapLine } from "../../../src/map/line.ts";
import { membersOf } from "../../../src/map/parties.ts";
import { groupOf, isExposed, isFailing, isReached, isRefused, remedyFor } from "../../../src/map/questions.ts";
import { type Call, type Summary, summarise } from "../../../src/map/summary.ts";
import { Traffic } from "../../../src/map/traffic.ts";
import { cli } from "../../support/cli.ts";
import { serveApi } from "../../support/fakes/api.ts";
import { MapScene, shop } from "../../support/map/map-scenes.ts";
import { recordedServer } from "../../support/map/recorded-server.ts";
import { call, failed, visit } from "../../support/map/sightings.ts";

function summaryOf(lines: readonly MapLine[]): Summary {
  const traffic = new Traffic();
  for (const line of lines) traffic.take(withDomains(line));
  return summarise(traffic);
}

const ofScene = (scene: MapScene): Summary => summaryOf([{ faults: scene.faults, reading: scene.next() }, { reading: scene.next() }]);
const textOf = ({ from, to, port }: Call): string => `${from.name} > ${to.name}:${port}`;

it("groups a recorded server by project, and finds what is reached, refused and failing", () => {
  const { projects, calls } = summaryOf(recordedServer());
  expect(projects).toHaveLength(8);
  expect(projects.flatMap(({ services }) => services).flatMap(membersOf)).toHaveLength(25);
  expect(calls.filter(isReached).map(textOf)).toEqual(["internet > proxy/traefik:443", "internet > shop/postgres:5432"]);
  expect(calls.filter(isExposed).map(textOf)).toEqual(["internet > shop/postgres:5432"]);
  expect(calls.filter(isRefused).map(textOf)).toEqual(["git/runner > pypi.org:0", "shop/worker > pastebin.com:0"]);
  expect(calls.filter(isFailing).map(textOf)).toEqual(["monitoring/alertmanager > smtp.fastmail.com:25"]);
});

it("names the servers of current connections after the history", () => {
  const traffic = new Traffic();
  let calls: readonly Call[] = [];
  for (const line of recordedServer()) if (traffic.take(line)) calls = summarise(traffic, calls).calls;
  const servers = calls.filter(({ from, to }) => from.name === "shop/web" && to.kind === "server");
  expect(servers.map(({ to, isActive }) => [to.name, isActive])).toEqual([["api.stripe.com", true]]);
});

it("forgets what an audit has found once the list is enforced", () => {
  const rows = recordedServer().findLast(({ history }) => history)!.history!.rows;
  const lookup = { ...rows.find(({ peer }) => peer === "pypi.org")!, peer: "_dmarc.example.org", result: "audited" };
  const history = { rows: [lookup, { ...lookup, service: "nextcloud/cron" }], limits: [], isYoung: false };
  const audited = summaryOf([...recordedServer(), { history }]).calls.filter(({ state }) => state === "audited");
  expect(audited.map(remedyFor)).toEqual(["add `_dmarc.example.org:53` to weft.egress of nextcloud/cron"]);
  expect(audited.filter(isRefused)).toEqual([]);
});

it("sums the rates of replicas, and tells refusals, failures and faults apart", () => {
  const { calls } = ofScene(shop());
  expect(calls.find((one) => textOf(one) === "shop/web > shop/api:8080")?.bytesPerS).toBe(300_000);
  expect(calls.flatMap((one) => (one.state === "ok" ? [] : `${textOf(one)} ${one.state}`))).toEqual([
    "office/notebook > shop/postgres:5432 failed",
    "shop/web > shop/postgres:5432 refused",
    "shop/worker > mail.example:25 failed",
    "shop/worker > shop/redis:6379 fault",
  ]);
});

it("groups pods, machines and sandboxes by network", () => {
  const scene = new MapScene();
  for (const name of ["api-7d9f8b6c5-x2k4q", "api-7d9f8b6c5-b8n7z"]) scene.end("pod", name, "pods");
  scene.end("machine", "vm-1", "lab");
  scene.end("sandbox", "alone");
  expect([...ofScene(scene).parties.keys()]).toEqual(["pods/api", "lab/vm-1", "no network/alone"]);
});

it("groups servers by their registered domains, and keeps the LAN apart from the internet", () => {
  const scene = new MapScene();
  const db = scene.end("container", "db", "lab");
  for (const name of ["ann.github.io", "api.github.com", "www.bbc.co.uk"]) scene.talk(db, scene.end("outside", name), 443, 1, 1);
  for (const address of ["192.168.1.5", "100.64.0.9", "fd00::7"]) scene.talk(scene.end("outside", "", "", { address }), db, 5432, 1, 1);
  const { calls } = ofScene(scene);
  expect(calls.flatMap(({ to }) => (to.kind === "server" ? groupOf(to) : []))).toEqual(["ann.github.io", "github.com", "bbc.co.uk"]);
  expect(calls.filter(isReached)).toEqual([]);
});

it.each([
  ["pay.example", "add `pay.example:443` to weft.egress of shop/web"],
  ["2001:db8::7", "add `[2001:db8::7]:443` to weft.egress of shop/web"],
  ["internet", "see `weft drops shop/web`"],
  ["a,0.0.0.0", "see `weft drops shop/web`"],
])("advises no wider entry than the refused server %s", (name, remedy) => {
  const scene = new MapScene();
  const web = scene.end("container", "shop-web-1", "lab", { project: "shop", composeService: "shop/web" });
  scene.drop(web, scene.end("outside", name), 443, "policy-refused", "", "weft.egress");
  expect(ofScene(scene).calls.map(remedyFor)).toEqual([remedy]);
});

it.each(["weft.egress", "policy only-api"])("names a container whose Compose labels have line ends, if %s refuses it", (rule) => {
  const scene = new MapScene();
  const web = scene.end("container", "odd-1", "lab", { project: "shop", composeService: "shop/w\neb" });
  const other = scene.end("container", "odd-2", "lab", { project: "shop", composeService: "shop/d\nb" });
  scene.drop(web, other, 443, "policy-refused", "", rule);
  expect(ofScene(scene).calls.map(remedyFor)).toEqual(["see `weft drops odd-1`"]);
});

it("quotes a network's name in the policy that it advises", () => {
  const scene = new MapScene();
  const web = scene.end("container", "web", "my net");
  scene.drop(web, scene.end("container", "db", "my net"), 5432, "policy-refused", "", "policy only-api");
  expect(ofScene(scene).calls.map(remedyFor)).toEqual(["run `weft policy allow --network 'my net' --from web --to db:5432`"]);
});

it("prints the summary with `weft connections --by-project`", async () => {
  const api = await serveApi();
  onTestFinished(() => api.close());
  const { history, clock, socketPath } = api;
  const weft = (...words: string[]): ReturnType<typeof cli> =>
    cli(["connections", "--by-project", "--since", "30d", ...words], { socketPath });
  clock.now = "2026-02-10T12:00:00.000Z";
  history.add(visit("93.184.216.34", "edge/proxy", 443));
  history.add(call("edge/proxy", "shop/app", 8000));
  clock.now = "2026-02-12T12:00:00.000Z";
  history.add(call("shop/app", "pay.example", 443));
  history.add(call("shop/app", "192.0.2.9", 22, failed("refused")));
  expect((await weft()).stdout.split("\n")).toEqual([
    "edge",
    "  proxy",
    "    clients  internet [443]",
    "    calls    shop/app [8000]",
    "shop",
    "  app",
    "    clients  edge/proxy [8000]",
    "    calls    pay.example [443]",
    "    new      pay.example [443]",
    "    refused  shop/app -> 192.0.2.9: add `192.0.2.9:22` to weft.egress of shop/app",
    "",
  ]);
  expect(JSON.parse((await weft("shop", "--format", "json")).stdout)).toMatchObject([{ Service: "app", Refused: [{ Port: 22 }] }]);
  expect((await weft("shpo")).stderr).toContain("there is no project or service shpo");
  expect((await weft("--follow")).stderr).toContain("leave out --follow");
});

it("reports the daemon's urgent problems with `weft connections --by-project`, unless they are accepted", async () => {
  const api = await serveApi();
  onTestFinished(() => api.close());
  const weft = (line: string): ReturnType<typeof cli> => cli(line.split(" "), { socketPath: api.socketPath });
  await weft("network create -d macvlan -o parent= lan");
  const problem = /problem: .*network lan/;
  expect((await weft("connections --by-project --since 1d")).stderr).toMatch(problem);
  await weft("warning accept parent-empty lan");
  expect((await weft("connections --by-project --since 1d")).stderr).not.toMatch(problem);
});
