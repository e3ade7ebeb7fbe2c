// Speaks to the managers for a host of a cluster whose daemon isn't running, by what that has stored.
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../scripts/steps.mjs";

export const load = (path: string) => import(join(ROOT, "build/dist/src", path));

/**
 * Connects to the manager through which the host joined, or to the one at `place`.
 * @param folder the host's state directory
 */
export async function absentHost(folder: string, place?: string) {
  const { openLmdbStore } = await load("store/lmdb.js");
  const { readMembership } = await load("cluster/member/identity.js");
  const { connectManager } = await load("api/hosts/client.js");
  const store = await openLmdbStore(join(folder, "store.lmdb"));
  const { self, secrets } = await readMembership(store);
  await store.close();
  const identity = () => ({ authority: self.authorities.join("\n"), certificate: self.certificate, key: secrets.key });
  const link = connectManager(place ?? self.managers[0], identity, "absent");
  const over = new AbortController();
  const request = { store: "", revision: 0, life: self.life, starts: self.starts ?? [], addresses: self.addresses };
  const batches = link.follow({ ...request, vxlanPort: 4789, clusterPort: 7946, version: "absent" }, over.signal);
  await batches[Symbol.asyncIterator]().next(); // the manager only accepts requests from hosts that follow
  const end = () => {
    over.abort();
    link.close();
  };
  return { self, link, end };
}

/**
 * How a host with a member of the managers' etcd connects to it.
 * @param folder of etcd, in the host's state directory
 */
export function ownEtcd(folder: string) {
  const pem = (name: string) => readFileSync(join(folder, name));
  const tls = () => ({ authority: pem("authority.pem"), certificate: pem("member.pem"), key: pem("member.key") });
  return { endpoints: ["https://127.0.0.1:7948"], tls };
}

/**
 * Acts as the manager on a host with a member of etcd, in place of its daemon, and connects the host to it.
 * @param folder the host's state directory
 */
export async function absentManager(folder: string) {
  const { openLmdbStore } = await load("store/lmdb.js");
  const { readMembership } = await load("cluster/member/identity.js");
  const { managerOptions } = await load("cluster/member/options.js");
  const { connectOwn } = await load("cluster/member/own-manager.js");
  const { Manager } = await load("cluster/manager/manager.js");
  const { withSealedRing } = await load("cluster/sealed-store.js");
  const { openEtcdStore } = await load("store/etcd/etcd.js");
  const { systemClock: clock, systemTimers: timers } = await load("base/clock.js");
  const file = await openLmdbStore(join(folder, "store.lmdb"));
  const membership = await readMembership(file);
  const { value } = await file.get("cluster/rows/meta/cluster");
  const { self, secrets } = membership;
  const etcd = await openEtcdStore({ ...ownEtcd(join(folder, "etcd")), prefix: value.store.prefix, owner: self.id });
  const log = { info() {}, debug() {}, warn: console.error };
  const options = managerOptions({ store: file, clock, timers, randomBytes, log }, membership);
  const manager = await Manager.open({ ...options, store: withSealedRing(etcd, secrets.authorityKey), isStoreShared: true });
  const link = connectOwn({ link: manager.linkFor(self.id, "absent"), shown: "", timers });
  const end = async () => {
    await manager.close();
    await etcd.close();
    await file.close();
  };
  return { self, link, end };
}
