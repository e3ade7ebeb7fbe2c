// Publishes endpoints of a host whose daemon isn't running, as its daemon would. When that starts again, it publishes what it really has,
// and the endpoints are gone.
//
//   node absent.ts STATE-FOLDER NETWORK-ID COUNT
import { absentHost } from "./absent-host.ts";

const [folder = "", networkId = "", count = "0"] = process.argv.slice(2);
const AT_A_TIME = 1000;

const { id: node, link, end } = await absentHost(folder);
const hex = (n: number, digits: number) => n.toString(16).padStart(digits, "0");
const endpoints = Array.from({ length: Number(count) }, (_, n) => ({
  id: hex(n, 64),
  networkId,
  node,
  name: `absent-${n}`,
  sandboxId: hex(n, 64),
  hostname: hex(n, 12),
  aliases: [],
  mac: `02:42:ab:00:${hex(n >> 8, 2)}:${hex(n & 255, 2)}`,
  ipv4: `10.221.${128 + (n >> 8)}.${n & 255}/16`,
  ipv6: null,
  linkLocal: [],
  serves: [],
}));
for (let at = 0; at < endpoints.length; at += AT_A_TIME) {
  await link.publish({ endpoints: endpoints.slice(at, at + AT_A_TIME), removed: [], complete: false, addresses: [] });
}
await end();
console.log("published");
process.exit(0);
