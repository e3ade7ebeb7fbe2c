// Says why a sandbox on a host that may not deploy gets no visitors (cluster/deploy.ts). Its own host and the managers show that.
import { someOf } from "../../base/text.ts";
import { restrictedAmong } from "../../cluster/deploy.ts";
import type { EndpointRow } from "../../cluster/rows.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { Id, ServiceRecord } from "../../records/records.ts";
import { untrustedLogins } from "../plan/own-logins.ts";
import type { ViewContext } from "../state/context.ts";
import { byName } from "../state/names.ts";

/** The warnings of a service about its withheld members, and about the other containers of its project. */
export function deployWarnings({ cluster, state }: Pick<ViewContext, "cluster" | "state">, service: ServiceRecord): Diagnostic[] {
  if (cluster === undefined) return [];
  const { id, name, project } = service;
  const because = (node: Id): Phrase => {
    const host = cluster.node(node)?.name ?? node;
    return say`because host ${host} may not deploy: ${remedy`to permit it, run ${command(`weft node update --deploy on ${host}`)} on a manager`}`;
  };
  // A member has a row for each of its networks.
  const byMember = (rows: readonly EndpointRow[], effect: string): Diagnostic[] =>
    [...new Map(rows.map((row) => [`${row.node} ${row.name}`, row])).values()]
      .sort(byName)
      .map((row) => diagnostic("deploy-withheld", row.name)`service ${name} ${effect} ${row.name}, ${because(row.node)}`);
  const rows = cluster.withheld().filter(({ node }) => cluster.self?.isManager || node === cluster.self?.id);
  const members = rows.filter(({ withheld }) => withheld!.member?.service === id);
  // A host that keeps to its own data doesn't mean to be a part of the project.
  const isApart = (node: Id): boolean => {
    const found = cluster.projectRows?.claims().find((one) => one.project === project && one.claim.node === node);
    return (found?.claim.data?.membership ?? "member") !== "member";
  };
  const others = rows.filter(
    ({ node, withheld }) => project !== undefined && withheld!.project === project && withheld!.member === undefined && !isApart(node),
  );
  // One service speaks for its project.
  const speaks = others.length > 0 && restrictedAmong([...state.services.values()]).find((one) => one.project === project)?.id === id;
  const ofProject = Array.from(new Set(speaks ? others.map(({ node }) => node) : []), (node) => {
    const names = someOf([...new Set(others.flatMap((row) => (row.node === node ? row.name : [])))].sort());
    const warn = diagnostic("deploy-project-withheld", name);
    return warn`other hosts don't count ${names} as part of project ${project!}, which has service ${name}, ${because(node)}`;
  });
  return [
    ...byMember(members, "sends no visitors and no clients of other hosts to"),
    ...ofProject,
    ...byMember(untrustedLogins({ state, cluster }, service), "checks logins for this host, which doesn't use"),
  ];
}
