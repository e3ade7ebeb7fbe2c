// The API of the simulated dockerd. It is silent while Docker restores its containers, and an inspection waits for the container's lock.
import { Readable } from "node:stream";
import type { DockerEvent } from "../../../src/docker/mirror/api.ts";
import type { Response } from "../../../src/docker/mirror/dockerd.ts";
import { described, type SimNetwork } from "./disk.ts";
import type { SimDockerd } from "./engine.ts";

const networkAnswer = ({ Id, Name, Driver, prefix, pool }: SimNetwork): object => ({
  Id,
  Name,
  Driver,
  Options: Driver === "weft" && !pool ? { "weft.driver": "bridge" } : {},
  IPAM: { Driver: pool ? "weft" : "default", Config: [{ Subnet: `${prefix}0/24` }] },
});

async function* lines(values: readonly unknown[]): AsyncIterable<string> {
  yield values.map((one) => `${JSON.stringify(one)}\n`).join("");
}

/** `arrives` reports whether the client gets the next event, or their end. */
export async function serve(
  dockerd: SimDockerd,
  version: number,
  path: string,
  arrives: (isEnd: boolean) => boolean,
  sent?: object,
): Promise<Response> {
  await dockerd.restored;
  const { pathname, searchParams } = new URL(path, "http://docker");
  const filters: Record<string, string[]> = JSON.parse(searchParams.get("filters") ?? "{}");
  if (pathname === "/events") {
    const matches = ({ Action, Actor }: DockerEvent): boolean =>
      filters.event!.includes(Action) && (filters.container?.includes(Actor.ID) ?? true);
    if (searchParams.has("until")) return { status: 200, body: lines(dockerd.events.filter(matches)) };
    const body = new Readable({ encoding: "utf8", read() {} });
    dockerd.followers.add(
      (event) => (event === null || matches(event)) && arrives(event === null) && body.push(event && `${JSON.stringify(event)}\n`),
    );
    return { status: 200, body };
  }
  const [status, answer] = await answerTo(dockerd, version, pathname, filters.id, sent).then(
    (found) => (found === undefined ? [404, { message: "not found" }] : [200, found]),
    ({ message }: Error) => [500, { message }],
  );
  // The answer may be outdated when it arrives.
  await dockerd.step();
  return { status: Number(status), body: lines([answer]) };
}

async function answerTo(
  dockerd: SimDockerd,
  version: number,
  path: string,
  ids: readonly string[] | undefined,
  sent?: object,
): Promise<unknown> {
  const { disk } = dockerd;
  const [, kind, id = "", verb] = path.split("/");
  if (kind === "_ping" || kind === "images") return {};
  if (kind === "version") return { Version: `${version}.1.0` };
  if (path === "/networks/create") return await dockerd.createBridge(true).then(() => ({}));
  if (path === "/networks") return Array.from(disk.networks.values(), networkAnswer);
  if (verb === "connect") {
    const one = disk.all.get((sent as { Container: string }).Container);
    return one && (await dockerd.connectStopped(one, id).then(() => ({})));
  }
  if (kind === "networks") {
    const network = [...disk.networks.values()].find(({ Id, Name }) => Id === id || Name === id);
    const members = network && disk.endpointsOn(network).filter(([, { mac }]) => mac !== "");
    const entries = members?.map(([one, own]) => [
      own.isJoined ? one.id : `ep-${own.id}`,
      { Name: own.name, EndpointID: own.id, IPv4Address: own.address },
    ]);
    return network && { ...networkAnswer(network), Containers: Object.fromEntries(entries!) };
  }
  const all = [...disk.all.values()].filter((one) => one.saved !== null && (ids?.includes(one.id) ?? true));
  if (id === "json")
    return all.map(({ saved }) => ({
      ...saved,
      Created: Math.floor(Date.parse(saved!.Created) / 1000),
      Names: [saved!.Name],
      State: saved!.State.Status,
      Labels: saved!.Config.Labels,
    }));
  const container = all.find((one) => one.id === id || one.name === id);
  if (container === undefined) return undefined;
  if (verb === "start") return await dockerd.start(container).then(() => ({}));
  if (verb === "json") return await dockerd.locked(container, () => described(container));
  throw new Error(`${path} isn't simulated`);
}
