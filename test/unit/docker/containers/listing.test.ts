// Which containers count as left behind by the restart of the one whose network they share.
import { expect, it } from "vitest";
import { DockerListing } from "../../../../src/docker/containers/listing.ts";
import type { Listed } from "../../../../src/docker/mirror/answers.ts";
import type { DockerApi } from "../../../../src/docker/mirror/api.ts";
import type { DockerRecords } from "../../../../src/docker/records.ts";
import { sentences } from "../../../support/diagnostics.ts";

/** Without `StartedAt`, Docker doesn't answer for it. */
type Container = Listed & { readonly StartedAt?: string };

const BEFORE = "2026-03-01T12:00:00.9Z";
const RESTART = "2026-03-01T12:00:00.912345678Z";
const AFTER = "2026-03-01T12:00:01Z";

const on = (NetworkID: string): Pick<Listed, "NetworkSettings"> => ({ NetworkSettings: { Networks: { home: { NetworkID } } } });
const UNANSWERED: Container = { Id: "vpn", State: "running", ...on("weft") };
const VPN: Container = { ...UNANSWERED, StartedAt: RESTART };
const sidecar = (Id: string, StartedAt?: string, State = "running"): Container => ({
  ...{ Id, State, HostConfig: { NetworkMode: "container:vpn" } },
  ...(StartedAt && { StartedAt }),
});

async function listingOf(containers: readonly Container[]): Promise<DockerListing> {
  const get = async (path: string): Promise<unknown> => {
    if (path === "/containers/json") return containers;
    const { StartedAt } = containers.find(({ Id }) => path === `/containers/${Id}/json`)!;
    return StartedAt === undefined ? await Promise.reject(new Error("no answer")) : { State: { StartedAt } };
  };
  const records = { network: (id: string) => (id === "weft" ? {} : undefined) };
  const listing = new DockerListing({ get } as DockerApi, records as DockerRecords);
  await listing.readWithOptions();
  return listing;
}

const warningsOf = async (containers: readonly Container[]): Promise<string[]> => sentences((await listingOf(containers)).warnings());

it("names the sidecars that started before their owner, in one command", async () => {
  expect(await warningsOf([VPN, sidecar("sonarr", BEFORE), sidecar("new", AFTER), sidecar("qb", BEFORE)])).toEqual([
    expect.stringMatching(/^containers qb\b.* sonarr lost the network of container vpn when it restarted: run `docker restart qb sonarr`$/),
  ]);
});

it("stops naming a sidecar that restarts, before the next list", async () => {
  const listing = await listingOf([VPN, sidecar("qb", BEFORE), sidecar("sonarr", BEFORE)]);
  listing.forget("qb");
  expect(sentences(listing.warnings())).toEqual([expect.stringMatching(/^container sonarr lost .*`docker restart sonarr`$/)]);
});

it.each<[string, Container[]]>([
  ["started in the same millisecond", [VPN, sidecar("qb", RESTART)]],
  ["Docker is about to restart", [VPN, sidecar("qb", BEFORE, "restarting")]],
  ["Docker doesn't answer for", [VPN, sidecar("qb")]],
  ["has an owner that Docker doesn't answer for", [UNANSWERED, sidecar("qb", BEFORE)]],
  ["has an owner on another driver's network", [{ ...VPN, ...on("bridge") }, sidecar("qb", BEFORE)]],
  ["has no running owner", [sidecar("qb", BEFORE)]],
])("doesn't warn about a sidecar that %s", async (_, containers) => {
  expect(await warningsOf(containers)).toEqual([]);
});

it("doesn't warn of labels when `down` has removed a listed container's network", async () => {
  const networks = new Set(["weft"]);
  const labelled = (Id: string, network: string): Listed => ({ Id, State: "running", Labels: { "weft.health": "tcp:80" }, ...on(network) });
  const get = async (): Promise<unknown> => [labelled("web", "weft"), labelled("old", "bridge")];
  const records = { network: (id: string) => (networks.has(id) ? {} : undefined) };
  const listing = new DockerListing({ get } as unknown as DockerApi, records as DockerRecords);
  await listing.read();
  networks.clear();
  expect(sentences(listing.warnings())).toEqual([expect.stringContaining("container old ")]);
});
