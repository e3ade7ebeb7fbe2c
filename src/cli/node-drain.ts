// Shows how far a host has drained, and waits for the end of `weft node update --availability drain`. The drain itself continues without
// this command.

import type { ClusterNode__Output } from "../api/generated/weft/v1/ClusterNode.ts";
import type { NodeDrain__Output } from "../api/generated/weft/v1/NodeDrain.ts";
import type { Service__Output } from "../api/generated/weft/v1/Service.ts";
import { shellWord } from "../base/shell-word.ts";
import { linkedController } from "../base/waiting.ts";
import { DOOR_LABEL, HOST_DOOR } from "../records/doors.ts";
import { dataOwnedBy } from "./data-owners.ts";
import type { CliSession } from "./session.ts";

const counted = (count: number, what: string): string => `${count} ${what}${count === 1 ? "" : "s"}`;
const listed = (names: readonly string[]): string => names.join(", ").replace(/, ([^,]*)$/, " and $1");

/** The fields of `node inspect`. */
export const drainDocument = ({ state, members, open, services }: NodeDrain__Output) => ({
  State: state,
  Members: members,
  Open: open,
  Services: services,
});

/** "draining, 2 members finish 14 connections" */
export function drainText({ state, members, open, services }: NodeDrain__Output): string {
  switch (state) {
    case "pending":
      return "draining hasn't started";
    case "draining":
      return `${members === 1 ? "1 service member is" : `${members} service members are`} finishing ${counted(open, "connection")}`;
    case "needed":
      return `needed, because no other host serves ${listed(services)}`;
    default:
      return "drained";
  }
}

/** How long a host may take to report that it is draining. */
const BEGIN_MS = 10_000;
const CHECK_LATER = "`weft node ls` shows the progress";

/** Waits until the host has drained, or can't continue by itself. Prints its progress on stderr. The user may interrupt it. */
export async function awaitDrain(session: CliSession, reference: string): Promise<void> {
  const interrupted = session.host.interrupted();
  const late = new AbortController();
  using timer = setTimeout(() => late.abort(), BEGIN_MS);
  let last = "";
  const look = async (): Promise<ClusterNode__Output | null> => {
    const { node } = await session.client.call("cluster", "InspectNode", { node: reference });
    if (node!.drain === null) return node;
    const { state } = node!.drain;
    if (state !== "pending") clearTimeout(timer);
    if (state === "needed" || state === "drained") return node;
    const text = drainText(node!.drain);
    if (state === "draining" && text !== last && !session.quiet) session.report(`${node!.name}: ${text}`);
    last = text;
    return null;
  };
  const { id } = (await session.client.call("cluster", "InspectNode", { node: reference })).node!;
  // The first response comes immediately, so no change is missed between two looks.
  const changes = session.client.stream("event", "Watch", { filters: [`node=${id}`] }, linkedController(interrupted, late.signal).signal);
  for await (const _ of changes) {
    const node = await look();
    if (node !== null) return await reportEnd(session, node);
  }
  if (interrupted.aborted) session.report(`the drain continues: ${CHECK_LATER}`);
  else if (late.signal.aborted)
    session.report(`warning: ${reference} hasn't confirmed that it is draining: check that its daemon is running; ${CHECK_LATER}`);
  else session.report(`warning: the daemon on this host stopped, but ${reference} continues to drain: ${CHECK_LATER}`);
}

async function reportEnd(session: CliSession, { name, drain }: ClusterNode__Output): Promise<void> {
  if (drain === null) return session.report(`warning: ${name} is no longer draining, because its availability was changed`);
  const { state, open, services } = drain;
  if (open > 0) {
    session.report(
      `warning: ${counted(open, "connection")} to members on ${name} ${open === 1 ? "is" : "are"} still open, but the drain has timed out`,
    );
  }
  const owned = (await dataOwnedBy(session, name)).filter((one) => one.projectHosts.includes(name)).map((one) => one.name);
  // The host's own front door only serves sites that get a warning themselves.
  for (const service of services.filter((one) => one !== HOST_DOOR)) session.report(await aloneWarning(session, service, name, owned));
  if (owned.length > 0) {
    const [it, stays] = owned.length === 1 ? ["it", "stays"] : ["them", "stay"];
    session.report(
      `warning: ${listed(owned)} ${stays} on ${name} with the data, so no host can reach ${it} while ${name} is off. To avoid that, copy the data to another host, and run \`weft project move ${owned.length === 1 ? shellWord(owned[0]!) : "PROJECT/SERVICE"} HOST\``,
    );
  }
  if (state === "drained" && !session.quiet) session.report(`${name} has drained`);
}

/** For a service whose only members are on the host. It can't be inspected if only that host has it. */
async function aloneWarning(session: CliSession, service: string, host: string, owned: readonly string[]): Promise<string> {
  const answer = await session.client.call("service", "Inspect", { service }).catch(() => null);
  // The name may also be the start of another service's id.
  const found = answer?.service?.name === service ? answer.service : null;
  const members = (found?.members ?? [])
    .filter((one) => one.host === host && one.state === "serving")
    .map(({ sandboxName }) => sandboxName);
  const shown = found?.displayName || service;
  const serving = `${members.length === 0 ? "those" : listed(members)} on ${host} ${members.length === 1 ? "keeps" : "keep"} serving`;
  const advice = owned.includes(shown) ? "A copy on another host wouldn't have its data" : replacement(service, found);
  return `warning: service ${shown} has no members on other hosts, so ${serving}. ${advice}`;
}

/** Says whether and how another host can take over. */
function replacement(name: string, service: Service__Output | null): string {
  if (!service?.cluster) return "It isn't on a network of the cluster, so no other host can take over";
  if (DOOR_LABEL in service.labels) return "To give another host a front door, run `weft node update --door on HOST`";
  // Without --no-deps, Compose would also start a second database there.
  const start = service.project
    ? `docker compose up -d --no-deps ${service.displayName.replace(/.*\//, "")}`
    : `weft run --service ${name} -- COMMAND`;
  return `Volumes stay on their host, so a copy elsewhere would get the visitors without the data. Only if the service stores nothing, start it on another host with \`${start}\``;
}
