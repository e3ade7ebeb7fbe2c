// Runs on a manager, and measures how long the claim of an address takes there. Given the folder of its etcd, it also measures a
// transaction that writes as many bytes to that, in turn. Prints the medians in milliseconds as JSON.
//
//   node claims.ts STATE-FOLDER-OF-AN-ABSENT-HOST MANAGER NETWORK-ID [ETCD-FOLDER]
//
// MANAGER "self": the absent host is a manager, and asks itself.
import { EtcdClient } from "../src/store/etcd/client.ts";
import { absentHost, absentManager, ownEtcd } from "./absent-host.ts";
import { median } from "./statistics.ts";
import { durationMs } from "./time.ts";

const [folder = "", place = "", networkId = "", etcd] = process.argv.slice(2);
const COUNT = 300;
const VALUE = Buffer.alloc(100, "x");

const { link, end } = await (place === "self" ? absentManager(folder) : absentHost(folder, place));
const client = etcd === undefined ? null : new EtcdClient(ownEtcd(etcd));
const claims: number[] = [];
const transactions: number[] = [];
const claimed: { ipv4: string | null }[] = [];
for (let n = 0; n < COUNT; n++) {
  claims.push(await durationMs(async () => claimed.push(await link.claim({ networkId, ipv4: null, ipv6: null }))));
  if (client === null) continue;
  const key = Buffer.from(`bench/${n}`);
  transactions.push(await durationMs(() => client.txn({ success: [{ requestPut: { key, value: VALUE } }] })));
}
await link.release(claimed.map(({ ipv4 }) => ({ networkId, address: ipv4?.split("/")[0] ?? "" })));
if (client !== null)
  await client.txn({ success: [{ requestDeleteRange: { key: Buffer.from("bench/"), rangeEnd: Buffer.from("bench0") } }] });
await end();
console.log(JSON.stringify({ claimMs: median(claims), ...(client === null ? {} : { transactionMs: median(transactions) }) }));
process.exit(0);
