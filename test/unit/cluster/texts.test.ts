// What a member says of itself, as a daemon could send it that was changed: our own ones check before. Every host stores what the manager takes.
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { HostFacts, ManagerLink } from "../../../src/cluster/protocol.ts";
import type { NodeRow } from "../../../src/cluster/rows.ts";
import { nameWarnings } from "../../../src/cluster/status.ts";
import { sentences } from "../../support/diagnostics.ts";
import { endpointRow, hostRequest, overlayRecord, TestCluster } from "../../support/fakes/cluster.ts";

const LONG = "n".repeat(3_000_000);
const LINES = "a\nroot\u001b[2J; rm -rf";
const web = { ...overlayRecord("web", ["10.1.0.0/24"]), cluster: true };
let cluster: TestCluster;
let node: NodeRow;
let link: ManagerLink;

beforeEach(async () => {
  cluster = await TestCluster.found([web]);
  ({ node, link } = await cluster.join("b", 2));
});
afterEach(() => cluster.manager.close());

const row = (): NodeRow => cluster.manager.replica.nodes.get(node.id)!;
const facts = (changes: Partial<HostFacts>): HostFacts => ({ ...hostRequest("b", 2), ...changes });

describe("a member's row", () => {
  it.each([LONG, LINES, "a b", "-rf", ""])("keeps its name if the next one is %.20j", async (name) => {
    await link.describe(facts({ name }));
    expect(row().name).toBe("b");
  });

  it.each(["db-1", "db_1.example.com", "büro", "n".repeat(64)])("gets the name %s", async (name) => {
    await link.describe(facts({ name }));
    expect(row().name).toBe(name);
  });

  it("keeps what else it has if the next one is no version, port, authority or feature", async () => {
    await link.describe(facts({ version: LONG, vxlanPort: 0, clusterPort: 70_000, authority: LINES, features: [LONG, "relay", LINES] }));
    expect(row()).toMatchObject({ version: "0.1.0", vxlanPort: 4789, clusterPort: 7946, features: ["relay"] });
    expect(row()).not.toHaveProperty("authority");
    await link.describe(facts({ features: Array.from({ length: 5000 }, (_, n) => `feature${n}`) }));
    expect(row().features).toHaveLength(100);
  });

  it("has one address of each family at most", async () => {
    await expect(link.describe(facts({ addresses: ["192.0.2.2", "192.0.2.3"] }))).rejects.toThrow("at most one IPv4 and one IPv6 address");
    expect(row().addresses).toEqual(node.addresses);
  });

  it("has a short list of services that wait for others", async () => {
    await cluster.manager.updateNode(node.id, { availability: "drain" });
    const services = [LONG, LINES, ...Array.from({ length: 5000 }, (_, n) => `service${n}`)];
    await link.reportDrain({ state: "needed", members: 0, open: 0, services, more: LONG } as never);
    expect(row().drain!.services).toHaveLength(1000);
    expect(JSON.stringify(row()).length).toBeLessThan(20_000);
  });
});

it.each([LONG, LINES])("no host joins as %.20j, and it hears what helps", async (name) => {
  const { secret } = await cluster.manager.createToken({ role: "worker", ttlS: null, uses: 1 });
  const request = { ...hostRequest("c", 3, secret), name };
  const error: Error = await cluster.manager.admit(request).then(
    () => expect.unreachable(),
    (reason) => reason,
  );
  expect(error.message).toMatch(/at most 64 characters\. Rename it with `hostnamectl` or the setting nodeName/);
  expect(error.message.length).toBeLessThan(400);
});

it("a host whose name can't be used says so", () => {
  expect(sentences(nameWarnings(cluster.manager.replica, node.id, "a b"))).toEqual([
    expect.stringContaining('this host is named b in the cluster: this host can\'t be named "a b"'),
  ]);
  expect(nameWarnings(cluster.manager.replica, node.id, "b")).toEqual([]);
});

describe("an endpoint", () => {
  const good = () => endpointRow(node, web, "good", "10.1.0.8/24", null);
  const publish = (changes: object) =>
    link.publish({
      endpoints: [{ ...endpointRow(node, web, "wrong", "10.1.0.9/24", null), ...changes }, good()],
      removed: [],
      complete: false,
      addresses: [],
    });
  const stored = () => [...cluster.manager.replica.endpointsOf(web.id).values()];

  it.each([
    ["name", { name: LONG }, /more than 255 characters/],
    ["name", { name: LINES }, /spaces or control characters/],
    ["hostname", { hostname: LINES }, /spaces or control characters/],
    ["alias", { aliases: ["db", LINES] }, /spaces or control characters/],
    ["list of aliases", { aliases: Array(50_000).fill("alias") }, /at most 262144 are allowed/],
    ["label", { labels: { app: LONG } }, /at most 262144 are allowed/],
    ["field that nobody knows", { more: LONG }, /at most 262144 are allowed/],
  ])("with a wrong %s is refused, and the others are stored", async (_, changes, message) => {
    const error: Error = await publish(changes).then(
      () => expect.unreachable(),
      (reason) => reason,
    );
    expect(error.message).toMatch(message);
    expect(error.message.length).toBeLessThan(500);
    expect(stored()).toEqual([good()]);
  });

  it("loses only the reason of its failure if that has line ends", async () => {
    const member = { service: web.id, weight: 1, state: "unhealthy", reach: [4] };
    await publish({ member: { ...member, failure: LINES } });
    expect(stored().map((one) => one.member)).toEqual([member, undefined]);
  });
});
