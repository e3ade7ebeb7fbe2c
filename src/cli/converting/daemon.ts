// What converting asks Weft's daemon.
import type { Diagnostic__Output } from "../../api/generated/weft/v1/Diagnostic.ts";
import type { CliSession } from "../session.ts";
import type { Job } from "./recreate.ts";
import { findSleepers, type Sleepers } from "./sleepers.ts";

export interface DaemonFacts {
  /** Compose's names of the services that have data. */
  readonly withData: readonly string[];
  readonly sleepers: Sleepers;
  readonly domains: readonly string[];
  /** The ports that Weft balances over replicas. */
  readonly balancedPorts: readonly string[];
  readonly policies: number;
  /** The other hosts that have containers on its networks. */
  readonly hosts: readonly string[];
  /** Its services whose data this host gets from another one. */
  readonly remoteData: readonly { readonly service: string; readonly host: string }[];
  /** This host has data for which no other host's copy answers. */
  readonly ownsData: boolean;
}

/** Throws if the daemon is down, or doesn't follow Docker. */
export async function askDaemon(session: CliSession, project: string): Promise<DaemonFacts> {
  const { client } = session;
  const layout = await client.call("project", "Describe", { name: project });
  const { projects } = await client.call("project", "List", {});
  const services = (await client.call("service", "List", {})).services.filter((one) => one.project === project);
  const { nodeName } = await client.call("node", "Status", {});
  const { policies = 0, owners = [] } = projects.find(({ name }) => name === project) ?? {};
  const prefix = `${project}/`;
  return {
    withData: layout.services.flatMap(({ name, hasData }) => (hasData && name.startsWith(prefix) ? name.slice(prefix.length) : [])),
    sleepers: await findSleepers(session),
    domains: [...new Set(services.flatMap(({ domains }) => domains.map(({ name }) => name)))],
    balancedPorts: services.flatMap(({ ports }) => ports.map(({ hostPort, protocol }) => `${hostPort}/${protocol}`)),
    policies,
    hosts: [...new Set(Object.values(layout.elsewhere))].sort(),
    remoteData: owners.filter(({ host, copies, separate }) => host !== "" && ![host, ...copies, ...separate].includes(nodeName)),
    ownsData: owners.some(({ host, copies }) => host === nodeName && copies.length === 0),
  };
}

/** The problems that `weft status` shows. They only add to a result, so a daemon that is down has none. */
export async function problems({ client }: CliSession): Promise<Diagnostic__Output[]> {
  const status = await client.call("node", "Status", {}).catch(() => null);
  return status?.diagnostics.filter(({ severity }) => severity !== "note") ?? [];
}

/** The messages of the project's problems that have appeared since. */
export async function newProblems(session: CliSession, before: readonly Diagnostic__Output[], { compose, plan }: Job): Promise<string[]> {
  const names = [compose.invocation.name, ...[...plan.containers, ...plan.networks].map(({ name }) => name)];
  const isOwn = ({ subject }: Diagnostic__Output): boolean => names.includes(subject.split("/")[0]!);
  const isOld = (one: Diagnostic__Output): boolean => before.some(({ code, subject }) => code === one.code && subject === one.subject);
  return (await problems(session)).filter((one) => isOwn(one) && !isOld(one)).map(({ message }) => message);
}
