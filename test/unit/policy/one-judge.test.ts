// `check`, `explain`, audit mode and the engine agree on seeded zones, calls and lists, and what `suggest` writes lets the call work.
//
// A made-up program resolves a name and connects: first observed without a list, and then with the real resolver, rules and engine.
import packet, { type Answer, type RecordType } from "dns-packet";
import * as fc from "fast-check";
import { afterAll, expect, it, onTestFinished } from "vitest";
import { isIpv6 } from "../../../src/net/text.ts";
import type { OwnLists } from "../../../src/policy/audit.ts";
import { cli } from "../../support/cli.ts";
import { containerId, ObservedDocker } from "../../support/docker/observed-docker.ts";
import { connects } from "../../support/engine/engine-verdict.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { startContainer } from "../../support/fakes/compose-containers.ts";
import { resolverOf } from "../../support/fakes/dns-world.ts";
import { network, service } from "../../support/policies/layouts.ts";

const NAMES = ["api.example.org", "db.eu.example.org", "edge.example.net"];
const ADDRESSES = ["93.184.0.7", "93.184.1.8", "192.168.50.1", "198.51.100.7", "169.254.7.7", "2606:2800::7"];
const TARGETS = [
  ...NAMES,
  "*.example.org",
  "*.example.net",
  "nas.lan",
  "*.lan",
  "internet",
  "93.184.0.0/24",
  "192.168.0.0/16",
  "[2606::/16]",
];

const SEEDED = await fc.sample(
  fc.record({
    way: fc.constantFrom("plain", "CNAME", "SRV", "MX", "search", "own resolver", "address"),
    names: fc.shuffledSubarray(NAMES, { minLength: 2 }),
    address: fc.constantFrom(...ADDRESSES),
    port: fc.constantFrom(25, 443),
    protocol: fc.constantFrom("tcp", "udp"),
    list: fc.array(
      fc
        .tuple(fc.constantFrom(...TARGETS), fc.constantFrom("", "", ":25", ":443", ":443/udp", ":20-30/tcp"))
        .map((parts) => parts.join("")),
      { minLength: 1, maxLength: 8 },
    ),
  }),
  { seed: Number(process.env.WEFT_SEED ?? 1), numRuns: Number(process.env.WEFT_RUNS ?? 50) },
);
type Case = (typeof SEEDED)[number];

/** Seeds rarely combine a private address with a wildcard, or UDP with `internet`. */
const CASES = [
  ...SEEDED,
  ...(["plain", "SRV", "MX"] as const).flatMap((way) =>
    ["*.example.org", "*.example.org+private", "db.eu.example.org", "internet:443/udp"].map(
      (entry): Case => ({
        way,
        names: NAMES,
        address: entry.includes("/") ? "93.184.0.7" : "192.168.50.1",
        port: 443,
        protocol: "udp",
        list: [entry],
      }),
    ),
  ),
];
type Ask = (query: Buffer) => Promise<Uint8Array>;

const serverName = ({ way, names, address }: Case): string => (way === "address" ? address : way === "search" ? "nas" : names[0]!);

function answerTo({ way, names: [host, first], address, port }: Case, query: Uint8Array): Buffer {
  const { id, questions } = packet.decode(Buffer.from(query));
  const zone: Answer[] = [
    { name: way === "search" ? "nas.lan" : host!, type: isIpv6(address) ? "AAAA" : "A", data: address },
    { name: first!, type: "CNAME", data: host! },
    { name: first!, type: "MX", data: { exchange: host! } },
    { name: first!, type: "TXT", data: "options" },
    { name: `_db._tcp.${first}`, type: "SRV", data: { target: host!, port } },
  ];
  const answers = zone.filter(({ name, type }) => name === questions![0]!.name && type === questions![0]!.type);
  return packet.encode({ id, type: "response", questions, answers });
}

/** Reports whether the program finds its server's address. */
async function resolves(one: Case, ask: Ask): Promise<boolean> {
  const { way, names, address } = one;
  const has = async (name: string, type: RecordType = isIpv6(address) ? "AAAA" : "A"): Promise<boolean> =>
    packet.decode(Buffer.from(await ask(packet.encode({ questions: [{ name, type }] })))).answers!.length > 0;
  if (way === "search") return (await has("nas")) || (await has("nas.lan"));
  if (way === "SRV" && !((await has(`_db._tcp.${names[1]}`, "SRV")) && (await has(names[1]!, "TXT")))) return false;
  if ((way === "MX" || way === "CNAME") && !(await has(names[1]!, way))) return false;
  return way === "address" || (await has(names[0]!));
}

async function observe({ history }: ServedApi, one: Case): Promise<void> {
  const docker = new ObservedDocker(undefined, history);
  await docker.mirror.current();
  docker.edges.follow({ added: [{ id: 1, container: containerId(1) }], gone: [] }, true, docker.nowMs);
  docker.start(1, "app", "172.18.0.2");
  await docker.mirror.current();
  const isResolver = one.way !== "own resolver";
  await resolves(one, async (query) => {
    const answer = { cgroup: 1, message: answerTo(one, query), isStream: false, isLocal: isResolver, isResolver };
    docker.edges.take({ edges: [], answers: [answer], missedPackets: 0 }, docker.nowMs);
    return answer.message;
  });
  const ends = { cgroup: 1, local: "172.18.0.2", localPort: 40_000, peer: one.address, port: one.port, isInbound: false, isPrivate: false };
  const counts = { attempts: 1, connections: 1, resets: 0, sentBytes: 10, receivedBytes: 20 };
  docker.edges.take(
    { edges: [{ ...ends, ...counts, protocol: one.protocol === "tcp" ? 6 : 17 }], answers: [], missedPackets: 0 },
    docker.nowMs,
  );
}

const weft = (api: ServedApi, line: string, typed = "") => cli(["policy", ...line.split(" ")], { socketPath: api.socketPath, typed });

/** Runs the program in a new container with these lists. */
async function run(api: ServedApi, one: Case, lists: OwnLists) {
  const { allowlists, containers, sandboxes } = api.controller;
  const { id } = await startContainer(api, "shop/app", "lab");
  await containers.changeLists(id, () => lists);
  const upstream = async ({ bytes }: { bytes: Uint8Array }): Promise<Uint8Array> => answerTo(one, bytes);
  const world = { networks: [], endpoints: [], sandboxes: [] };
  const { resolver } = resolverOf(world, sandboxes.inspect(id).sandbox, upstream, undefined, { limits: () => allowlists.lookup(id) });
  const isFound = one.way === "own resolver" || (await resolves(one, async (query) => (await resolver.answer(query, false))!));
  const works = isFound && connects(api, one.address, one.port, one.protocol);
  // `explain` is about one name. A program that gets no further than its first one needs that.
  const to = !isFound && ["SRV", "MX", "CNAME"].includes(one.way) ? one.names[1]! : serverName(one);
  const { stdout } = await weft(api, `explain shop/app ${isIpv6(to) ? `[${to}]` : to}:${one.port}/${one.protocol}`);
  const isQuiet = allowlists.refused(id).wanted.length === 0;
  await containers.end(id);
  return { works, isQuiet, isExplained: stdout.startsWith("allowed") };
}

const verdicts = new Set<boolean>();
afterAll(() => expect(verdicts.size).toBe(2));

it.each(CASES)("%#: by $way to $address", async (one) => {
  const api = await serveApi();
  onTestFinished(() => api.close());
  const layout = { services: [service("shop/app")], networks: [network("shop_default", "default", { driver: "weft" })], hostAddresses: [] };
  api.controller.engines.addPlugin({ hostWarnings: () => [], layoutOfProject: async () => layout });
  api.names.searchOf = () => ["lan"];
  api.names.outside = ({ name, family }) =>
    [one.names[0], "nas.lan"].includes(name) && isIpv6(one.address) === (family === 6) ? [one.address] : [];
  await api.controller.restore();
  await api.controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
  await observe(api, one);
  const check = async (list: readonly string[]): Promise<boolean> =>
    (await weft(api, "check shop -f -", `services: { app: { labels: { weft.egress: "${list}" } } }`)).stdout.startsWith("The lists allow");

  const [{ works, isExplained }, audited] = [
    await run(api, one, { egress: one.list }),
    await run(api, one, { audit: { egress: one.list } }),
  ];
  verdicts.add(works);
  const said = { check: await check(one.list), explain: isExplained, audit: audited.isQuiet, passesAudit: audited.works };
  expect(said, JSON.stringify(one)).toEqual({ check: works, explain: works, audit: works, passesAudit: true });

  const egress: string[] = JSON.parse((await weft(api, "suggest shop --format json")).stdout).Services[0].Egress;
  expect([await check(egress), await run(api, one, { egress })], egress.join()).toEqual([
    true,
    { works: true, isQuiet: true, isExplained: true },
  ]);
});

it.each([
  ["git.dev", ["git.dev.lan"], "uncertain"],
  ["git.dev.lan", [], "allowed"],
])("with the entry %s, a search for git.dev reports %j", async (entry, refused, verdict) => {
  const api = await serveApi();
  onTestFinished(() => api.close());
  api.names.searchOf = () => ["lan"];
  api.names.outside = ({ name, family }) => (name === "git.dev.lan" && family === 4 ? ["93.184.0.7"] : []);
  const { allowlists, containers, networks } = api.controller;
  await api.controller.restore();
  await networks.create({ name: "lab" });
  const { id } = await startContainer(api, "shop/app", "lab");
  await containers.changeLists(id, () => ({ egress: [entry] }));
  for (const name of ["git.dev", "git.dev.lan"]) allowlists.lookup(id)!.mayAsk(name, false);
  expect(allowlists.refused(id).wanted.map(({ destination }) => destination)).toEqual(refused);
  expect((await weft(api, "explain shop/app git.dev:80")).stdout).toMatch(new RegExp(`^${verdict}`));
});
