// How long sandboxes of two hosts are without a connection, where hosts or their link drop plain packets. Each pair of hosts has its own
// trouble. WEFT_LOSS_S sets the duration: ten minutes in `npm run nightly`.
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { type ClusterHosts, clusterHosts, join } from "../support/topologies/cluster-hosts.ts";
import { RoutedBoxes } from "../support/topologies/routed-boxes.ts";

/** A trial without success slows down after 24 s, to a ping every 10 s (src/routes/trial.ts). A minute includes both rates. */
const SECONDS = Number(process.env.WEFT_LOSS_S ?? 60);
const PINGS_PER_S = 10;
vi.setConfig({ testTimeout: (SECONDS + 60) * 1000 });

const lab = new Lab();
let cluster: ClusterHosts;
let pods: RoutedBoxes;

const FOREIGN = "ip saddr 10.244.0.0/16";
/** What the link drops from one host to another. */
const drop = (from: number, to: number, what: string): string => `iifname "port${from}" oifname "port${to}" ${what} drop`;
const filter = (name: string, ...rules: readonly string[]): Promise<string> =>
  cluster.link.must(["nft", "-f", "-"], {
    input: `table bridge ${name} { chain pass { type filter hook forward priority 0; ${rules.map((rule) => `${rule}; `).join("")}}; }`,
  });

beforeAll(async () => {
  cluster = await clusterHosts(lab, 6);
  for (const host of cluster.hosts.slice(0, 3))
    await host.must(["sh", "-c", "for name in all up0; do echo 1 > /proc/sys/net/ipv4/conf/$name/rp_filter; done"]);
  const pings = `${FOREIGN} icmp type echo-request`;
  await filter("trouble", drop(0, 2, pings), drop(3, 5, pings), drop(3, 4, FOREIGN), drop(4, 3, FOREIGN));
  await join(cluster);
  pods = await RoutedBoxes.create(cluster.daemons);
}, 120_000);
afterAll(() => lab.dispose());

const PAIRS = [
  ["the link drops foreign addresses", 3, 4],
  ["rp_filter is 1 on both", 0, 1],
  ["the same, and pings of one to the other are filtered", 0, 2],
  ["the same in the other direction", 2, 0],
  ["only pings of one to the other are filtered", 3, 5],
  ["the same in the other direction", 5, 3],
  ["the link begins to drop foreign addresses", 4, 5],
] as const;

it("none where a direct route never works, and three seconds where it ends", async () => {
  const address = (to: number): string => pods.addresses[to]![0]!;
  for (const [, from, to] of PAIRS) await eventually(`${from} reaches ${to}`, () => pods.boxes[from]!.reaches(address(to), [], 1));
  const all = PAIRS.map(async ([what, from, to]) => {
    const { sent, received } = await pods.boxes[from]!.pings(address(to), SECONDS * PINGS_PER_S, 1 / PINGS_PER_S);
    return [what, (sent - received) / PINGS_PER_S] as const;
  });
  await eventually("the last pair goes directly", async () => (await pods.routes(4, 5)).startsWith("up0"));
  await filter("later", drop(4, 5, FOREIGN), drop(5, 4, FOREIGN));
  const lost = await Promise.all(all);
  expect(lost.slice(0, -1).map(([, seconds]) => seconds)).toEqual(PAIRS.slice(1).map(() => 0));
  expect(lost.at(-1)![1]).toBeGreaterThan(0);
  expect(lost.at(-1)![1]).toBeLessThan(3);
});
