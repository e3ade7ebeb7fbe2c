// Says why a sandbox on a host that may not deploy gets no visitors (cluster/deploy.ts). Its own host and the managers show that.
import { someOf } from "../../base/text.ts";
import { restrictedAmong } from "../../cluster/deploy.ts";
import type { EndpointRow } from "../../cluster/rows.ts";
import type { ServiceRecord } from "../../records/records.ts";
import { untrustedLogins } from "../plan/own-logins.ts";
import type { ViewContext } from "../state/context.ts";

/** The warnings of a service about its withheld members, and about the other containers of its project. */
export function deployWarnings({ cluster, state }: Pick<ViewContext, "cluster" | "state">, service: ServiceRecord): string[] {
  if (cluster === undefined) return [];
  const { id, name, project } = service;
  const byHost = (rows: readonly EndpointRow[], say: (names: string) => string): string[] =>
    Array.from(new Set(rows.map(({ node }) => node)), (node) => {
      const names = someOf([...new Set(rows.flatMap((row) => (row.node === node ? row.name : [])))].sort());
      const host = cluster.node(node)?.name ?? node;
      return `${say(names)}, because host ${host} may not deploy: to permit it, run \`weft node update --deploy on ${host}\` on a manager`;
    });
  const rows = cluster.withheld().filter(({ node }) => cluster.self?.isManager || node === cluster.self?.id);
  const members = rows.filter(({ withheld }) => withheld!.member?.service === id);
  const others = rows.filter(({ withheld }) => project !== undefined && withheld!.project === project && withheld!.member === undefined);
  // One service speaks for its project.
  const speaks = others.length > 0 && restrictedAmong([...state.services.values()]).find((one) => one.project === project)?.id === id;
  return [
    ...byHost(members, (names) => `service ${name} sends no visitors and no clients of other hosts to ${names}`),
    ...byHost(speaks ? others : [], (names) => `other hosts don't count ${names} as part of project ${project}, which has service ${name}`),
    ...byHost(
      untrustedLogins({ state, cluster }, service),
      (names) => `service ${name} checks logins for this host, which doesn't use ${names}`,
    ),
  ];
}
