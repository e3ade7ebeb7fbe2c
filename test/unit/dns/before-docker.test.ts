// Who answers in a container of Docker. Docker's resolver is a table here; test/nightly/docker-shared.test.ts has the real one.
import { expect, it } from "vitest";
import { encodeAnswer } from "../../../src/dns/answer.ts";
import { beforeDocker } from "../../../src/dns/before-docker.ts";
import { withEngineNames } from "../../../src/dns/engine-view.ts";
import { parseQuery, type Query, RCODE, TYPE } from "../../../src/dns/message.ts";
import { Resolver, type ResolverOptions } from "../../../src/dns/resolver.ts";
import { type Member, type NamedService, type NetworkNames, networkNames, seenFrom } from "../../../src/dns/zone.ts";
import type { EngineView } from "../../../src/records/engine-names.ts";
import { dataOf, decode, encodeQuery, rcode } from "../../support/fakes/dns-world.ts";

const member = (last: number, name: string, aliases: string[], more: Partial<Member> = {}, sandbox: object = {}): Member => ({
  endpoint: { name, aliases, interfaceName: null, ipv4: `10.0.0.${last}/24`, ipv6: null },
  sandbox: { id: name, hostname: name, exposed: [], ports: [], sysctls: {}, ...sandbox },
  ...more,
});
const local = (last: number, name: string, ...aliases: string[]): Member => member(last, name, aliases, {}, { engine: "docker" });
const remote = (last: number, name: string, ...aliases: string[]): Member => member(last, name, aliases, { distance: 1 });
const service = (name: string, all: string[], sleeps = false): NamedService =>
  ({
    service: { name, aliases: [], mode: "vip", ports: [], ...(sleeps && { sleep: {} }) },
    ...{ endpoint: { ipv4: "10.0.0.100/24", ipv6: null }, serving: all, all },
  }) as unknown as NamedService;

interface World {
  readonly members: readonly Member[];
  readonly services?: readonly NamedService[];
  /** Containers that Docker knows and Weft doesn't, as on a network of another driver. */
  readonly others?: readonly Member[];
  readonly hasApi?: boolean;
  readonly stopped?: readonly string[];
  readonly contested?: string;
}

/** Returns the addresses or the error, and whether Docker's resolver saw the name. The asker has 10.0.0.2. */
async function ask(
  name: string,
  { members, services = [], others = [], hasApi = true, stopped = [], contested }: World,
): Promise<[string, boolean]> {
  const known = [...members.filter(({ sandbox }) => sandbox.engine), ...others].map(({ endpoint }) => endpoint);
  const neighbours = known.map((one) => ({ ...one, id: one.name, hostname: one.name }));
  const view: EngineView = {
    networks: [{ name: "own", neighbours, links: [], stopped }],
    dns: { servers: [], search: [], options: [] },
    hasOtherEgress: false,
  };
  const networks = [seenFrom(networkNames({ name: "shop" }, members, services), { ipv4: "10.0.0.2/24", ipv6: null })];
  const resolver = (zones: readonly NetworkNames[]): Resolver =>
    new Resolver({
      view: () => ({ sandbox: view, networks: zones }),
      random: (bound) => bound - 1,
    } as Partial<ResolverOptions> as ResolverOptions);
  let isAsked = false;
  const docker = {
    async ask(bytes: Uint8Array): Promise<Uint8Array> {
      isAsked = true;
      const found = known.filter((one) => [one.name, ...one.aliases].includes(name));
      const records = found.map(({ ipv4 }) => ({ type: TYPE.A, data: Uint8Array.from(ipv4!.split("/")[0]!.split("."), Number) }));
      return encodeAnswer(parseQuery(bytes) as Query, found.length > 0 ? RCODE.NOERROR : RCODE.NXDOMAIN, 600, records, [], 512);
    },
  };
  const informed = resolver(withEngineNames(hasApi ? view : undefined, networks));
  const front = beforeDocker({
    docker,
    networks: () => networks,
    own: resolver(networks),
    informed,
    learn: async () => hasApi,
    isContested: (one) => one === contested,
  });
  const answer = decode((await front.answer(encodeQuery(name), false))!);
  return [dataOf(answer).join() || rcode(answer), isAsked];
}

const APP = local(2, "app");
const PLACEHOLDER = member(9, "db-1-asleep", ["db", "db-1"], {}, { asleep: { container: { name: "db-1" } } });

it.each<[string, string, World, string, boolean]>([
  ["an outside name", "example.com", { members: [APP] }, "NXDOMAIN", true],
  [
    "a contested name with a network that only Docker knows",
    "db.own",
    { members: [APP, local(3, "db")], contested: "db" },
    "10.0.0.3",
    false,
  ],
  [
    "a public name that starts with a contested one",
    "db.example.com",
    { members: [APP, local(3, "db")], contested: "db" },
    "NXDOMAIN",
    true,
  ],
  ["another host's container", "db", { members: [APP, remote(5, "far", "db")] }, "10.0.0.5", false],
  ["a name on both hosts", "db", { members: [APP, remote(5, "far", "db"), local(3, "near", "db")] }, "10.0.0.3", true],
  ["a name that only Docker knows here", "db", { members: [APP, remote(5, "far", "db")], others: [local(7, "db")] }, "10.0.0.7", false],
  [
    "the same without Docker's API",
    "db",
    { members: [APP, remote(5, "far", "db")], others: [local(7, "db")], hasApi: false },
    "10.0.0.7",
    true,
  ],
  ["the name of a stopped container", "db", { members: [APP, remote(5, "far", "db")], stopped: ["DB"] }, "NXDOMAIN", true],
  ["a service", "db", { members: [APP, local(3, "db")], services: [service("db", ["db"])] }, "10.0.0.100", false],
  ["a service whose name a stranger has", "db", { members: [APP, local(3, "db")], services: [service("db", [])] }, "10.0.0.3", false],
  ["the alias of a member", "db", { members: [APP, local(3, "db-1", "db")], services: [service("s", ["db-1"])] }, "10.0.0.3", true],
  [
    "the same if it may sleep",
    "db",
    { members: [APP, local(3, "db-1", "db")], services: [service("s", ["db-1"], true)] },
    "10.0.0.100",
    false,
  ],
  [
    "a sleeper",
    "db",
    { members: [APP, PLACEHOLDER, remote(5, "far", "db")], services: [service("s", ["db-1-asleep"], true)] },
    "10.0.0.100",
    false,
  ],
  ["a member's own name", "app", { members: [APP], services: [service("s", ["app"], true)] }, "10.0.0.2", true],
  [
    "one replica",
    "db-1",
    { members: [APP, local(3, "db-1"), local(4, "db-2")], services: [service("s", ["db-1", "db-2"], true)] },
    "10.0.0.3",
    true,
  ],
])("answers for %s", async (_, name, world, expected, isDockerAsked) => {
  expect(await ask(name, world)).toEqual([expected, isDockerAsked]);
});
