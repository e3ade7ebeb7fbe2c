// A host's own rows have copies of the cluster's keys. It replaces those that the cluster lists as stolen, and no others.
import { beforeEach, expect, it } from "vitest";
import { Certificates, describe, type Held } from "../../../../src/doors/certificates/rows.ts";
import { addStolen, listId, replaceStolenCopies, shortSerial, stolenIn, stolenUse } from "../../../../src/doors/certificates/stolen.ts";
import { HostRows } from "../../../../src/doors/host-rows.ts";
import type { Json } from "../../../../src/store/store.ts";
import { authorityId } from "../../../../src/trust/authority.ts";
import { createSiteAuthority, issueForSite } from "../../../../src/trust/site-authority.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const NOW_MS = Date.parse("2027-01-01T00:00:00Z");
const ROOT = createSiteAuthority(NOW_MS);
const USED = new Set(["copied.example.com", "mine.example.com", "nas.internal"]);

let own: HostRows;
let cluster: HostRows;
const local = (): Certificates => new Certificates(own);
const follow = (): Promise<void> => replaceStolenCopies(own, cluster, () => USED);

async function listAsStolen(): Promise<void> {
  const certificates = local().held.filter(({ id }) => ["copied.example.com", "unused.example.com"].includes(id));
  await cluster.change([addStolen(cluster, { accounts: ["old"], roots: [authorityId(ROOT.certificate)], certificates }, NOW_MS)]);
}

beforeEach(async () => {
  own = await HostRows.open(new MemoryStore());
  cluster = await HostRows.open(new MemoryStore());
  await own.change([...local().putSingle("account", "old", "old key"), ...local().putSingle("authority", ROOT.certificate, ROOT.key)]);
  for (const name of [...USED, "unused.example.com"]) {
    const pair = issueForSite(ROOT, name, NOW_MS);
    const source = name.endsWith(".internal") ? "private" : "https://acme.example/dir";
    await own.change(local().put(describe(name, source, pair.certificate, ""), pair));
  }
});

it("changes nothing while other keys are stolen", async () => {
  const before = own.list("");
  await cluster.change([addStolen(cluster, { accounts: ["other"], roots: ["other"] }, NOW_MS)]);
  await follow();
  expect(own.list("")).toEqual(before);
});

it("takes the cluster's new account and root on a manager, and keeps the certificates in use until they are renewed", async () => {
  const shared = new Certificates(cluster);
  const root = createSiteAuthority(NOW_MS);
  await cluster.change([...shared.putSingle("account", "new", "new key"), ...shared.putSingle("authority", root.certificate, root.key)]);
  await listAsStolen();
  await follow();
  expect(local().keyOf("account")).toBe("new key");
  expect(local().keyOf("authority")).toBe(root.key);
  expect(new Set(local().held.map(({ id }) => id))).toEqual(USED);
  expect(local().orderedNames).toEqual(["copied.example.com", "nas.internal"]);
  const after = own.list("");
  await follow();
  expect(own.list("")).toEqual(after);
});

it("drops the account and the root on a former manager, which can't read the new ones", async () => {
  await listAsStolen();
  await follow();
  for (const which of ["account", "authority"] as const) {
    expect(local().publicPart(which)).toBeNull();
    expect(local().keyOf(which)).toBeNull();
  }
});

it("reports the stolen certificates that its doors show or that it holds, and nothing while it doesn't know what they show", async () => {
  const copied = local().forName("copied.example.com")!;
  const [shown, idle] = ["AAAA000000000001", "AAAA000000000002"].map((serial) => ({ ...copied, serial })) as [Held, Held];
  await cluster.change([addStolen(cluster, { certificates: [copied, shown, idle] }, NOW_MS)]);
  expect(stolenUse(own, cluster, () => [])).toBeUndefined();
  await cluster.change([{ key: `certificate/earlier/${idle.serial}`, before: null, after: idle as Json }]);
  expect(stolenUse(own, cluster, () => null)).toBeUndefined();
  const used = [copied.serial, shown.serial].map(shortSerial);
  expect(stolenUse(own, cluster, () => [shown.serial, "BBBB"])).toEqual({ list: listId(stolenIn(cluster)), used });
});
