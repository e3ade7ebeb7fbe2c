// The services with data that depend on one host. Commands that take a host away warn of them.
import { shellWord } from "../base/shell-word.ts";
import type { CliSession } from "./session.ts";

export interface OwnedData {
  /** "shop/db" */
  readonly name: string;
  /** The hosts that have containers of its project. */
  readonly projectHosts: readonly string[];
}

/** The host's services for which no other host's copy answers. They only cause warnings, so a failed call doesn't fail the command. */
export async function dataOwnedBy(session: CliSession, host: string): Promise<OwnedData[]> {
  const { projects } = await session.client.call("project", "List", {}).catch(() => ({ projects: [] }));
  return projects.flatMap(({ name, hosts, owners }) =>
    owners
      .filter((one) => one.host === host && one.copies.length === 0)
      .map(({ service }) => ({ name: `${name}/${service}`, projectHosts: hosts })),
  );
}

/** One warning for each service of this host whose project also runs on other hosts. */
export async function leavingWarnings(session: CliSession): Promise<string[]> {
  const { nodeName } = await session.client.call("node", "Status", {});
  return (await dataOwnedBy(session, nodeName)).flatMap(({ name, projectHosts }) => {
    const others = projectHosts.filter((one) => one !== nodeName);
    if (others.length === 0) return [];
    const loss = `${name} has its data on this host, so its project loses it on ${others.join(", ")} when this host leaves`;
    return `${loss}. Copy the data to another host, and run \`weft project move ${shellWord(name)} HOST\` on a manager`;
  });
}

/** One warning for each service that loses its owner when the host is removed. Joining again doesn't give it back. */
export async function removalWarnings(session: CliSession, host: string): Promise<string[]> {
  return (await dataOwnedBy(session, host)).map(({ name }) => {
    const move = `weft project move ${shellWord(name)}`;
    const loss = `${name} has its data on ${host}, so the cluster loses it when that host is removed`;
    const toReturn = `If ${host} joins again, restart its containers, and run \`${move} ${host}\``;
    return `${loss}. ${toReturn}. Otherwise restore a backup on another host, and run \`${move} HOST\``;
  });
}
