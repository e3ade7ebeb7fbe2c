// Which documents are accepted as backups, and what restoring one does to a cluster that still exists.

import { afterEach, describe, expect, it } from "vitest";
import { unavailable } from "../../../src/base/errors.ts";
import { type Backup, bringBack, readBackup } from "../../../src/cluster/backup.ts";
import { networkKey } from "../../../src/cluster/rows.ts";
import type { NetworkRecord } from "../../../src/records/records.ts";
import { FORMAT } from "../../../src/store/migrations/index.ts";
import { overlayRecord, TestCluster } from "../../support/fakes/cluster.ts";

const backupOf = (...networks: readonly NetworkRecord[]): Backup => ({
  kind: "weft-cluster-backup",
  format: 1,
  madeAt: "2026-01-01T00:00:00.000Z",
  madeBy: "a",
  store: "1-a",
  authorityKey: "key of the authority",
  rows: Object.fromEntries(networks.map((network) => [networkKey(network.id), network])),
});

const web = overlayRecord("web");

describe("reading", () => {
  const text = (changes: object = {}): string => JSON.stringify({ ...backupOf(web), ...changes });

  it("accepts format 1", () => {
    expect(readBackup(Buffer.from(text()))).toEqual(backupOf(web));
  });

  it.each([
    [
      "the next format",
      text({ format: FORMAT + 1 }),
      `has format ${FORMAT + 1}, but this version only reads up to ${FORMAT}: upgrade Weft`,
    ],
    ["a file that was cut short", text().slice(0, -1), "this isn't a complete backup of a cluster"],
    ["another kind of document", text({ kind: "List" }), "this isn't a backup of a cluster"],
    ["a backup without the authority's key", text({ authorityKey: undefined }), "this isn't a backup of a cluster"],
  ])("refuses %s", (_what, document, message) => {
    expect(() => readBackup(Buffer.from(document))).toThrow(message);
  });
});

describe("restoring into a cluster", () => {
  const lost = overlayRecord("lost", ["10.2.0.0/24"], 5000);
  let cluster: TestCluster;
  afterEach(() => cluster.manager.close());

  const restore = (backup: Backup) =>
    bringBack(cluster.manager.replica, (request) => request(cluster.manager.linkFor(cluster.first.id)), backup);

  it("creates the networks that it lacks with their ids, and keeps what is newer", async () => {
    const [changed, newer] = [{ ...web, labels: { since: "the backup" } }, overlayRecord("newer", ["10.3.0.0/24"], 6000)];
    cluster = await TestCluster.found([changed, newer]);
    expect(await restore(backupOf(web, lost))).toEqual({ networks: ["lost"], services: [], warnings: [] });
    expect([changed, newer, lost].map(({ id }) => cluster.manager.replica.networks.get(id))).toEqual([changed, newer, lost]);
  });

  it("warns of a network whose subnet is in use now, and restores the others", async () => {
    cluster = await TestCluster.found([overlayRecord("newer", ["10.1.0.0/24"], 6000)]);
    expect(await restore(backupOf(web, lost))).toEqual({
      networks: ["lost"],
      services: [],
      warnings: [expect.stringMatching(/^network web wasn't restored: .*newer/)],
    });
  });

  it("fails if the manager can't be reached", async () => {
    cluster = await TestCluster.found([]);
    const away = unavailable("no manager answers");
    await expect(bringBack(cluster.manager.replica, () => Promise.reject(away), backupOf(web))).rejects.toBe(away);
  });
});
