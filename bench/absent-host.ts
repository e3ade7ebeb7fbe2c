// Speaks to the managers for a host of a cluster whose daemon isn't running, by what that has stored.
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connectManager } from "../src/api/hosts/client.ts";
import { systemClock as clock, systemTimers as timers } from "../src/base/clock.ts";
import { createLogger } from "../src/base/log.ts";
import { Manager } from "../src/cluster/manager/manager.ts";
import { type Membership, readMembership } from "../src/cluster/member/identity.ts";
import { type AgentOptions, managerOptions } from "../src/cluster/member/options.ts";
import { OwnKeys } from "../src/cluster/member/own-keys.ts";
import { connectOwn } from "../src/cluster/member/own-manager.ts";
import type { ManagerLink } from "../src/cluster/protocol.ts";
import { PROTOCOL_WORDS } from "../src/cluster/protocol-number.ts";
import { CLUSTER_KEY, readCluster } from "../src/cluster/rows.ts";
import { withSealedRing } from "../src/cluster/sealed-store.ts";
import type { EtcdClient } from "../src/store/etcd/client.ts";
import { openEtcdStore } from "../src/store/etcd/etcd.ts";
import { CLUSTER_ROWS_PREFIX } from "../src/store/keys.ts";
import { openLmdbStore } from "../src/store/lmdb.ts";
import type { Store } from "../src/store/store.ts";

export interface AbsentHost {
  readonly id: string;
  readonly link: ManagerLink;
  end(): Promise<void>;
}

async function membershipIn(store: Store): Promise<Membership> {
  const membership = await readMembership(store);
  if (membership === null) throw new Error(`${store.description} is of a host without a cluster`);
  return membership;
}

/**
 * Connects to the manager through which the host joined, or to the one at `place`.
 * @param folder the host's state directory
 */
export async function absentHost(folder: string, place?: string): Promise<AbsentHost> {
  const store = await openLmdbStore(join(folder, "store.lmdb"));
  const { self, secrets } = await membershipIn(store);
  await store.close();
  const identity = () => ({ authority: self.authorities.join("\n"), certificate: self.certificate, key: secrets.key });
  const link = connectManager(place ?? self.managers[0]!, identity, "absent");
  const over = new AbortController();
  const request = { store: "", revision: 0, isWhole: false, life: self.life, starts: self.starts ?? [] };
  const facts = { addresses: self.addresses, vxlanPort: 4789, clusterPort: 7946, version: "absent", features: [...PROTOCOL_WORDS] };
  const batches = link.follow({ ...request, ...facts }, over.signal);
  await batches[Symbol.asyncIterator]().next(); // the manager only accepts requests from hosts that follow
  const end = async () => {
    over.abort();
    link.close();
  };
  return { id: self.id, link, end };
}

/**
 * How a host with a member of the managers' etcd connects to it.
 * @param folder of etcd, in the host's state directory
 */
export function ownEtcd(folder: string): ConstructorParameters<typeof EtcdClient>[0] {
  const pem = (name: string) => readFileSync(join(folder, name));
  const tls = () => ({ authority: pem("authority.pem"), certificate: pem("member.pem"), key: pem("member.key") });
  return { endpoints: ["https://127.0.0.1:7948"], tls };
}

/**
 * Acts as the manager on a host with a member of etcd, in place of its daemon, and connects the host to it.
 * @param folder the host's state directory
 */
export async function absentManager(folder: string): Promise<AbsentHost> {
  const file = await openLmdbStore(join(folder, "store.lmdb"));
  const membership = await membershipIn(file);
  const cluster = readCluster((await file.get(CLUSTER_ROWS_PREFIX + CLUSTER_KEY))?.value ?? null);
  const { self, secrets } = membership;
  const etcd = await openEtcdStore({ ...ownEtcd(join(folder, "etcd")), prefix: cluster.store!.prefix, owner: self.id });
  const log = createLogger({ level: "warn", format: "text", to: { write: (line) => void process.stderr.write(line) } });
  // A manager only takes these of a member's options. This one connects to no other host, so it needs no wire.
  const member: Partial<AgentOptions> = { store: file, clock, timers, randomBytes, log, version: "absent" };
  const options = managerOptions(member as AgentOptions, new OwnKeys(file, membership));
  const manager = await Manager.open({ ...options, store: withSealedRing(etcd, secrets.authorityKey!), isStoreShared: true });
  const link = connectOwn({ link: manager.linkFor(self.id, "absent"), shown: "", timers });
  const end = async () => {
    await manager.close();
    await etcd.close();
    await file.close();
  };
  return { id: self.id, link, end };
}
