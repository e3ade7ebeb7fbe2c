// Which restricted domains the controller learns from Docker's list. test/nightly/docker-domains-access.test.ts has a real Docker and door.
import { expect, it } from "vitest";
import { announceRestricted } from "../../../../src/docker/containers/restricted-domains.ts";
import type { DockerContext } from "../../../../src/docker/host.ts";
import type { Listed } from "../../../../src/docker/mirror/answers.ts";
import { DockerMirror } from "../../../../src/docker/mirror/mirror.ts";
import { domainSpec } from "../../../../src/net/domain.ts";
import type { AwaitedPlace } from "../../../../src/projects/records.ts";

const LABEL = { "weft.domain": "shop.example.com/admin,from=lan" };
const COMPOSE = { "com.docker.compose.config-hash": "1", "com.docker.compose.project": "staff", "com.docker.compose.service": "admin" };
const NETWORKS = { bridged: { network: "n" }, overlay: { network: "", claim: {} } };

/** Returns a line for each domain. `ofImage`: the labels of the container's image. */
async function announced(container: Partial<Listed>, ofImage: object = {}): Promise<string[]> {
  const listed = { Id: "a", Names: ["/tool"], State: "created", Labels: { ...COMPOSE, ...LABEL }, ...container };
  const given = new Map<string, readonly string[]>();
  let awaited: ReadonlyMap<string, readonly AwaitedPlace[]> = new Map();
  const context = {
    host: { networks: { list: () => [] }, projects: { noteAwaited: (all: typeof awaited) => (awaited = all) } },
    docker: {
      isRunning: true,
      // Further events are waiting, as during most of an `up`.
      isCurrent: false,
      snapshot: { installation: "i", containers: [listed], networks: [] },
      networksOf: DockerMirror.prototype.networksOf,
      details: async () => ({ Name: "/tool", Image: "sha256:1", Config: { Labels: listed.Labels } }),
      api: { get: async () => ({ Config: { Labels: ofImage } }) },
    },
    records: {
      installation: { id: "i" },
      predecessors: new Map(),
      network: (id: keyof typeof NETWORKS) => NETWORKS[id],
      givenLabels: (id: string) => given.get(id),
      setGivenLabels: async (id: string, keys: readonly string[]) => void given.set(id, keys),
    },
  };
  await announceRestricted(context as unknown as DockerContext);
  return [...awaited].flatMap(([project, places]) =>
    places.map(({ composeName, domain, kinds = [], ...flags }) =>
      [`${project}/${composeName}`, domainSpec(domain), ...kinds, ...Object.keys(flags)].join(" "),
    ),
  );
}

const on = (network: string): Partial<Listed> => ({ NetworkSettings: { Networks: { [network]: {} } } });

it.each<[string, Partial<Listed>, string[]]>([
  ["that was only created", on("bridged"), ["staff/admin shop.example.com/admin from isGiven"]],
  ["whose overlay isn't claimed yet", on("overlay"), ["staff/admin shop.example.com/admin from isGiven isShared"]],
  [
    "whose failed start has cost its network",
    { HostConfig: { NetworkMode: "bridged" } },
    ["staff/admin shop.example.com/admin from isGiven"],
  ],
  ["outside of Compose", { ...on("bridged"), State: "exited", Labels: LABEL }, ["tool/tool shop.example.com/admin from isGiven"]],
  [
    "whose label can't be read",
    { ...on("bridged"), Labels: { "weft.domain": "a.example.com,form=lan" } },
    ["tool/tool a.example.com isGiven"],
  ],
  ["on another driver's network", on("other"), []],
  ["of `docker compose run`", { ...on("bridged"), Labels: { ...COMPOSE, ...LABEL, "com.docker.compose.oneoff": "True" } }, []],
])("announces the restricted domains of a container %s", async (_, container, expected) => {
  expect(await announced(container)).toEqual(expected);
});

it("doesn't take an image's label for the user's", async () => {
  expect(await announced(on("bridged"), LABEL)).toEqual(["staff/admin shop.example.com/admin from"]);
});
