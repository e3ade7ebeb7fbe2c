// Hosts that can't call each other, on an encrypted network: who tells the key service what, and what its paths mean for names, services
// and users.
import { beforeEach, describe, expect, it, vi } from "vitest";
import { relayNames } from "../../../src/api/trace.ts";
import { pathNotes, pathWarnings, throughProxy } from "../../../src/cluster/host-path.ts";
import { absenceWarnings } from "../../../src/cluster/member/absence.ts";
import { TrackedRows } from "../../../src/controller/state/tracked-rows.ts";
import { diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { countingBytes } from "../../support/fakes/controller.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../support/sim/cluster-controllers.ts";
import { SimHost } from "../../support/sim/cluster-world.ts";

/** The manager, and two laptops behind NATs, which have the numbers 2 and 3. */
let cluster: ControlledCluster;
let [office, b, c]: ControlledHost[] = [];

const seenBy = ({ host }: ControlledHost, { name }: SimHost) => host.cluster!.nodes().find(({ node }) => node.name === name)!;
const atC = "240.0.0.3";

beforeEach(async () => {
  cluster = await ControlledCluster.of(1, false, true);
  await cluster.joinRoaming();
  await cluster.joinRoaming();
  [office, b, c] = cluster.hosts;
  await cluster.finish(office!.controller.networks.create({ name: "shop", driver: "overlay", options: { encrypted: "" } }));
  await cluster.settle();
});

it("are named in a trace by the host that passes the packet on", () => {
  const path = { kind: "relayed", by: "192.0.2.1", roundTripMs: 44, reason: "" } as const;
  const relay = relayNames([{ address: atC, path }], new Map([["192.0.2.1", "db-1"]]));
  const steps: [packet: number, event: string, text: string][] = [
    [1, "to-vtep", `to VTEP ${atC} with VNI 7`],
    [2, "to-vtep", "to VTEP 192.0.2.1 with VNI 7"],
    [1, "sealed", "1 datagram by security association 3"],
    [2, "sealed", "1 datagram by security association 4"],
  ];
  expect(steps.map((step) => relay(...step))).toEqual(["", "", ", and db-1 relays it", ""]);
});

it("have one sentence for each reason, with what helps", () => {
  const none = (name: string, reason: string, shut?: "here" | "there") =>
    ({ name, path: { kind: "none", reason, ...(shut === undefined ? {} : { shut }) } }) as const;
  const relayed = (name: string, by: string, reason: string) => ({ name, path: { kind: "relayed", by, roundTripMs: 1, reason } }) as const;
  const hosts = [
    ...[none("a", "no relay reaches both"), none("b", "it doesn't answer", "there"), none("c", "no relay answers", "here")],
    ...[none("d", "it doesn't answer", "there"), { name: "f", path: { kind: "direct", roundTripMs: 1 } } as const],
    ...[relayed("g", "db-2", "its NAT"), relayed("h", "db-1", "its NAT"), relayed("i", "db-1", "no traffic")],
  ];
  expect(sentences(pathWarnings(hosts))).toEqual([
    expect.stringMatching(/ reach a \(no relay reaches both\): promote a host that both can reach/),
    expect.stringMatching(/ reach b, d \(it doesn't answer\): allow UDP port 4500 there/),
    expect.stringMatching(/ reach c .*: allow UDP port 4500 through the firewall in front of this host/),
  ]);
  expect(sentences(pathNotes(hosts))).toEqual([
    "encrypted traffic with g, h is relayed by db-1 and db-2 (its NAT)",
    "encrypted traffic with i is relayed by db-1 (no traffic)",
  ]);
});

it("are ready for each other without keys, as long as they share no network", () => {
  expect([...b!.keys.stored.keys()]).toEqual([]);
  expect(seenBy(b!, c!.host)).toMatchObject({ state: "ready", path: null, warnings: [] });
});

describe("two hosts behind NATs", () => {
  beforeEach(async () => {
    for (const { controller, host } of [b!, c!])
      await cluster.finish(controller.sandboxes.create({ name: host.name, networks: [{ network: "shop" }] }));
    await cluster.settle();
  });

  it("have keys with each other, and know which host relays", () => {
    expect([...b!.keys.stored.keys()].sort()).toEqual(["192.0.2.1", atC]);
    expect([...c!.keys.stored.keys()].sort()).toEqual(["192.0.2.1", "240.0.0.2"]);
    expect(Object.fromEntries(b!.keys.abilities)).toEqual({
      "192.0.2.1": { apart: false, relays: true, nearby: [], streamMember: 1 },
      [atC]: { apart: true, relays: false, nearby: [] },
    });
  });

  it("are missing on networks without encryption, which say so when they are created", async () => {
    await cluster.finish(office!.controller.networks.create({ name: "plain", driver: "overlay", options: { encrypted: "false" } }));
    expect(sentences(office!.controller.networks.inspect("plain").warnings)).toEqual([
      expect.stringMatching(/^network plain can't reach host2, host3: .* recreate it with --opt encrypted/),
    ]);
    const { networks } = office!.controller;
    await expectRemedy(
      "encryption-needed",
      () => networks.inspect("plain").warnings,
      async ({ steps }) => {
        await cluster.finish(networks.remove("plain"));
        await cluster.finish(
          networks.create({ name: "plain", driver: "overlay", options: { [steps[0]!.text.replace("--opt ", "")]: "" } }),
        );
      },
    );
  });

  it("are unreachable for each other until their traffic finds a path", async () => {
    expect(seenBy(b!, c!.host)).toMatchObject({ state: "unreachable", path: { kind: "none" } });
    const path = { kind: "relayed", by: "192.0.2.1", roundTripMs: 44, reason: "its NAT changes ports" } as const;
    b!.keys.take(atC, path);
    expect(seenBy(b!, c!.host)).toMatchObject({ state: "ready", roundTripMs: 44, path: { ...path, by: "host1" } });
    expect(b!.host.cluster!.distances(true).get(c!.host.nodeId)).toBe(44);
    expect(b!.host.cluster!.distances().get(c!.host.nodeId)).toBe(Number.POSITIVE_INFINITY);
    b!.keys.take(atC, { kind: "none", reason: "no relay answers" });
    expect(seenBy(b!, c!.host)).toMatchObject({ state: "unreachable", path: { kind: "none", reason: "no relay answers" } });
  });

  it("have a warning when they have looked for a path for a while, and a note when a host relays", async () => {
    const status = () => b!.host.cluster!.status();
    b!.keys.take(atC, { kind: "none", reason: "no relay has answered yet" });
    expect(status()).toMatchObject({ warnings: [], notes: [] });
    await cluster.compare();
    expect(sentences(status().warnings)).toEqual([
      expect.stringMatching(/^encrypted networks can't reach host3 \(no relay .* yet\): promote /),
    ]);
    const relayed = { kind: "relayed", by: "192.0.2.1", roundTripMs: 44, reason: "its NAT changes ports" } as const;
    await expectRemedy(
      "no-encrypted-path",
      () => status().warnings,
      () => b!.keys.take(atC, relayed),
    );
    expect(sentences(status().notes)).toEqual(["encrypted traffic with host3 is relayed by host1 (its NAT changes ports)"]);
    await expectRemedy(
      "traffic-relayed",
      () => status().notes,
      () => b!.keys.take(atC, { kind: "direct", roundTripMs: 2 }),
    );
  });
});

describe("a manager that was restored at another address", () => {
  it("names the hosts behind NAT, and doesn't call them ready before they have called", async () => {
    const { document } = await cluster.finish(office!.host.cluster!.backup());
    for (const { host } of [office!, c!]) host.crash();
    await cluster.compare();
    const restore = ({ host }: ControlledHost) => cluster.finish(host.cluster!.restore({ document, advertiseAddress: "", force: false }));
    await expect(restore(b!)).rejects.toThrow("run `weft cluster leave --force` here, and then restore again");
    const next = await cluster.finish(startControlled(new SimHost(cluster.world, 9), countingBytes()));
    const { warnings } = await restore(next);
    expect(warnings).toEqual([expect.stringMatching(/behind NAT \(host2, host3\).* set cluster.managers to \["192.0.2.9:7946"\]/)]);
    await cluster.compare();
    const { node, state, warnings: ofLaptop } = seenBy(next, c!.host);
    expect({ state, ofLaptop }).toEqual({ state: "unknown", ofLaptop: [] });
    // The simulation has no NAT that a host could find by itself, so all of them have joined with --roaming.
    const { mayBeAbsent: _, ...server } = node;
    expect(sentences(absenceWarnings(server, state, 1))).toEqual([expect.stringMatching(/^host host3 is behind NAT, .* cluster.managers/)]);
  });
});

it("name the disk, and not a firewall, if a host that can't write has no keys", async () => {
  for (const { controller, host } of [office!, b!])
    await cluster.finish(controller.sandboxes.create({ name: host.name, networks: [{ network: "shop" }] }));
  Object.assign(b!.host.store, { warning: diagnostic("store-unwritable")`the disk is read-only` });
  office!.keys.take("240.0.0.2", { kind: "none", reason: "it doesn't answer", shut: "there" });
  await cluster.compare();
  expect(sentences(office!.host.cluster!.status().warnings)).toEqual([expect.stringMatching(/reach host2 \(it can't write to its disk\)/)]);
});

it("announce that a host without a path is away as soon as the two need keys", async () => {
  const distance = () => office!.host.cluster!.distances(true).get(b!.host.nodeId);
  office!.keys.take("240.0.0.2", { kind: "none", reason: "it hasn't contacted this host yet", shut: "there" });
  await cluster.settle();
  expect(distance()).toBeLessThan(Number.POSITIVE_INFINITY);
  using announce = vi.spyOn(TrackedRows.prototype, "distancesChanged");
  await cluster.finish(b!.controller.sandboxes.create({ name: "job", networks: [{ network: "shop" }] }));
  await cluster.settle();
  expect(distance()).toBe(Number.POSITIVE_INFINITY);
  const selves = announce.mock.contexts.map((rows) => (rows as TrackedRows).self?.id);
  expect(selves).toContain(office!.host.nodeId);
});

it("names the proxy of a host without a path, and no UDP port", () => {
  const path = throughProxy({ kind: "none", reason: "no relay answers this host", shut: "here" }, "http://proxy.test:3128");
  expect(sentences(pathWarnings([{ name: "db", path }]))).toEqual([
    "encrypted networks can't reach db (no relay answers this host): check that the proxy http://proxy.test:3128 connects this host to a manager, and run `weft status` on the other host",
  ]);
});
