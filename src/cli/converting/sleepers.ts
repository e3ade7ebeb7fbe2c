// The containers that Weft has put to sleep. They count as running, because nothing would wake their successors.
import { PLACEHOLDER_LABEL } from "../../records/traits.ts";
import { type Container, type Docker, nameOf } from "../compose/docker.ts";
import type { CliSession } from "../session.ts";

/** On this host, by the container's id if it is stopped, and by its name if it is paused. The values are the ids of their sandboxes. */
export type Sleepers = ReadonlyMap<string, string>;

export async function findSleepers({ client }: CliSession): Promise<Sleepers> {
  const { sandboxes } = await client.call("sandbox", "List", {});
  const { services } = await client.call("service", "List", {});
  const asleep = services.flatMap(({ members }) => members).flatMap(({ state, sandboxId }) => (state === "asleep" ? sandboxId : []));
  const found = sandboxes.filter(({ id, labels }) => PLACEHOLDER_LABEL in labels || asleep.includes(id));
  return new Map(found.map(({ id, name, labels }) => [labels[PLACEHOLDER_LABEL] ?? name, id]));
}

export const isAsleep = (sleepers: Sleepers, container: Container): boolean =>
  sleepers.has(container.Id) || (container.State.Status === "paused" && sleepers.has(nameOf(container)));

/** Keeps clients from waking these containers, which would then hold their network. Paused ones run again, so that they stop cleanly. */
export async function endSleep(session: CliSession, docker: Docker, containers: readonly Container[]): Promise<void> {
  const sleepers = await findSleepers(session);
  for (const one of containers.filter((container) => isAsleep(sleepers, container))) {
    const placeholder = sleepers.get(one.Id);
    if (placeholder === undefined) await docker.call("POST", `/containers/${one.Id}/unpause`);
    else await session.client.call("sandbox", "Stop", { sandbox: placeholder });
  }
}
