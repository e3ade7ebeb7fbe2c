// Which replacements of a container or network from before an upgrade keep its rules. test/nightly/installed-old-rules.test.ts reboots.
import { beforeEach, expect, it } from "vitest";
import type { Listed, NetworkAnswer } from "../../../src/docker/mirror/answers.ts";
import { DockerRecords } from "../../../src/docker/records.ts";
import {
  Departures,
  notePredecessors,
  noteReplacement,
  originOfInspected,
  originOfListed,
  originOfNetwork,
} from "../../../src/docker/successions.ts";
import { MemoryStore } from "../../../src/store/memory.ts";
import { UPGRADED } from "../../support/fakes/controller.ts";

const [OLD, NEW] = ["2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z"];
const LIST = { "weft.egress": "none" };

let store: MemoryStore;
let records: DockerRecords;

const composeLabels = (hash: string, number = "1"): Record<string, string> => ({
  "com.docker.compose.project": "shop",
  "com.docker.compose.service": "web",
  "com.docker.compose.config-hash": hash,
  "com.docker.compose.container-number": number,
});
const container = (Id: string, created: string, Labels: object = composeLabels("same"), name = Id): Listed =>
  ({ Id, Names: [`/${name}`], State: "running", Created: Date.parse(created) / 1000, Labels }) as Listed;
const network = (Id: string, Created: string, more: object = {}): NetworkAnswer => ({
  ...{ Id, Name: "shop_default", Driver: "weft", Created, Labels: LIST },
  ...more,
});

const list = (containers: Listed[], networks: NetworkAnswer[] = []): Promise<void> =>
  notePredecessors(records, UPGRADED, { installation: "", containers, networks });
const isOld = (one: Listed): boolean => UPGRADED.predates("0.8.0", originOfListed(records, one));
const isOldNetwork = (one: NetworkAnswer): boolean => UPGRADED.predates("0.8.0", originOfNetwork(records, one));

async function startDaemon(boot: string): Promise<void> {
  records = await DockerRecords.open(store, boot);
}

beforeEach(async () => {
  store = new MemoryStore();
  await startDaemon("first");
  await list([container("old", OLD), container("plain", OLD, LIST, "vpn")], [network("old-network", OLD)]);
  await list([]);
});

it("passes the rules on through each reboot, and through restarts of the daemon", async () => {
  for (const boot of ["second", "third"]) {
    await startDaemon(boot);
    const [web, vpn, shop] = [container(boot, NEW), container(`vpn-${boot}`, NEW, LIST, "vpn"), network(`network-${boot}`, NEW)];
    // A container asks for its network before Docker lists it.
    const inspected = { Name: "/shop-web-1", Created: NEW, Config: { Labels: web.Labels! } };
    expect(UPGRADED.predates("0.8.0", originOfInspected(records, web.Id, inspected))).toBe(true);
    await list([web, vpn], [shop]);
    await startDaemon(boot);
    expect([isOld(web), isOld(vpn), isOldNetwork(shop)]).toEqual([true, true, true]);
  }
});

it("ends the rules with a deploy, for good", async () => {
  await list([container("deployed", NEW)], [network("deployed-network", NEW)]);
  expect([isOld(container("deployed", NEW)), isOldNetwork(network("deployed-network", NEW))]).toEqual([false, false]);
  await startDaemon("second");
  expect([isOld(container("booted", NEW)), isOldNetwork(network("booted-network", NEW))]).toEqual([false, false]);
});

it("ends them with a deploy after a reboot that the container has survived", async () => {
  await startDaemon("second");
  await list([container("old", OLD)]);
  expect(isOld(container("deployed", NEW))).toBe(false);
});

it("gives them to nothing that has changed, and to no further container", async () => {
  await startDaemon("second");
  const others = [
    container("changed", NEW, composeLabels("other")),
    container("replica", NEW, composeLabels("same", "2")),
    container("run", NEW, { ...composeLabels("same"), "com.docker.compose.oneoff": "True" }),
    container("wider", NEW, { "weft.egress": "internet" }, "vpn"),
  ];
  expect(others.filter(isOld)).toEqual([]);
  expect([{ Driver: "bridge" }, { Labels: {}, Options: LIST }].filter((more) => isOldNetwork(network("changed", NEW, more)))).toEqual([]);
  expect([isOld(container("first", NEW)), isOld(container("second", NEW))]).toEqual([true, false]);
});

it("passes them on to all that the command line creates until it is done, also on the way back from other settings", async () => {
  const replacement = { project: "shop", services: ["web"], networks: ["shop_default"], done: false };
  await noteReplacement(records, { ...replacement, services: ["db"], networks: [] });
  expect(isOld(container("unannounced", NEW))).toBe(false);
  await noteReplacement(records, replacement);
  await list([container("changed", NEW, composeLabels("other"))]);
  // To restore a subnet, it creates everything twice.
  for (const id of ["first", "second"]) expect([isOld(container(id, NEW)), isOldNetwork(network(id, NEW))]).toEqual([true, true]);
  await noteReplacement(records, { ...replacement, done: true });
  expect([isOld(container("second", NEW)), isOld(container("deployed", NEW))]).toEqual([true, false]);
});

it.each([
  ["first", 9, true],
  ["first", 10, false],
  ["second", 23 * 60, true],
  ["second", 24 * 60, false],
])("in the %s boot, after %i minutes without a successor, still has the rules: %s", async (boot, minutes, isKept) => {
  await startDaemon(boot);
  const departures = new Departures();
  const snapshot = { installation: "", containers: [container("plain", OLD, LIST, "vpn")], networks: [] };
  for (const nowMs of [0, minutes * 60_000]) await departures.review(records, snapshot, nowMs);
  await startDaemon("third");
  expect(isOld(container("late", NEW))).toBe(isKept);
  expect(isOld(container("vpn", NEW, LIST))).toBe(true);
});
