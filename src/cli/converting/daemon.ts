// What converting asks Weft's daemon.
import type { DescribeProjectResponse__Output } from "../../api/generated/weft/v1/DescribeProjectResponse.ts";
import type { Diagnostic__Output } from "../../api/generated/weft/v1/Diagnostic.ts";
import type { Service__Output } from "../../api/generated/weft/v1/Service.ts";
import { hasCode } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import { tryParseAuth } from "../../net/access.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import type { Project } from "../compose/project.ts";
import { usesRemoteData } from "../remote-data.ts";
import type { CliSession } from "../session.ts";
import { type Conversion, isClosed, readConversion, recordConversion } from "./record.ts";
import type { Job } from "./recreate.ts";
import { findSleepers, type Sleepers } from "./sleepers.ts";

export interface DaemonFacts {
  readonly layout: DescribeProjectResponse__Output;
  readonly sleepers: Sleepers;
  readonly domains: readonly string[];
  /** The domains of other projects whose login service is in this one. */
  readonly loginFor: readonly string[];
  /** It has services that may sleep. */
  readonly maySleep: boolean;
  /** The ports that Weft balances over replicas. */
  readonly balancedPorts: readonly string[];
  readonly policies: number;
  /** The other hosts that have containers on its networks. */
  readonly hosts: readonly string[];
  /** Its services whose data this host gets from another one. */
  readonly remoteData: readonly { readonly service: string; readonly host: string }[];
  /** This host has data for which no other host's copy answers. */
  readonly ownsData: boolean;
  readonly conversion: Conversion | null;
  /** An allowlist closes one of its containers on Docker's networks. */
  readonly isClosed: boolean;
}

/** The domains of the other services that ask one of `logins`. */
function domainsBehind(logins: readonly Service__Output[], all: readonly Service__Output[]): string[] {
  const isLogin = (service: string | undefined): boolean => logins.some(({ name }) => name === service);
  const others = all.filter((one) => !logins.includes(one));
  const domains = others.flatMap((service) =>
    isLogin(tryParseAuth(service.auth)?.name) ? service.domains : service.domains.filter(({ loginService }) => isLogin(loginService)),
  );
  return [...new Set(domains.map(({ name }) => name))].sort();
}

/** Throws if the daemon is down, or doesn't follow Docker. */
export async function askDaemon(session: CliSession, project: string): Promise<DaemonFacts> {
  const { client } = session;
  const layout = await client.call("project", "Describe", { name: project });
  const { projects } = await client.call("project", "List", {});
  const all = (await client.call("service", "List", {})).services;
  const services = all.filter((one) => one.project === project);
  const { nodeName } = await client.call("node", "Status", {});
  const { policies = 0, owners = [], sharing } = projects.find(({ name }) => name === project) ?? {};
  return {
    layout,
    sleepers: await findSleepers(session),
    domains: [...new Set(services.flatMap(({ domains }) => domains.map(({ name }) => name)))],
    loginFor: domainsBehind(services, all),
    maySleep: services.some(({ sleep }) => sleep !== null),
    balancedPorts: services.flatMap(({ ports }) => ports.map(({ hostPort, protocol }) => `${hostPort}/${protocol}`)),
    policies,
    hosts: sharing === "separate" ? [] : [...new Set(Object.values(layout.elsewhere))].sort(),
    remoteData: sharing === "separate" ? [] : owners.filter((one) => usesRemoteData(one, nodeName)),
    ownsData: owners.some(({ host, copies }) => host === nodeName && copies.length === 0),
    conversion: await readConversion(session, project),
    isClosed: await isClosed(session, project),
  };
}

/** Has the daemon warn if one of a project's present Weft networks returns to the bridge. `networks`: all of this host. */
export async function watchNetworks(session: CliSession, { networks }: Pick<Project, "networks">, project: string): Promise<void> {
  const own = networks.filter(({ Driver, Labels }) => Driver === "weft" && Labels?.[PROJECT_LABEL] === project).map(({ Name }) => Name);
  if (own.length === 0) return;
  const known = await readConversion(session, project);
  await recordConversion(session, project, {
    file: "",
    edits: "",
    composeVersion: "",
    ...known,
    networks: [...new Set([...(known?.networks ?? []), ...own])],
  });
}

/** Reports whether the daemon answers no call at all. */
export function isDown({ client }: CliSession): Promise<boolean> {
  return client.call("node", "Version", {}).then(
    () => false,
    (error) => hasCode(error, "UNAVAILABLE"),
  );
}

/** The problems that `weft status` shows. They only add to a result, so a daemon that is down has none. */
export async function problems({ client }: CliSession): Promise<Diagnostic__Output[]> {
  const status = await client.call("node", "Status", {}).catch(() => null);
  return status?.diagnostics.filter(({ severity }) => severity !== "note") ?? [];
}

/** The messages of the project's problems that have appeared since. */
export async function newProblems(session: CliSession, before: readonly Diagnostic__Output[], { compose, plan }: Job): Promise<string[]> {
  const names = [compose.invocation.name, ...[...plan.containers, ...plan.networks].map(({ name }) => name)];
  // Firewall warnings name no project. One that has just appeared is probably caused by this project's new interface.
  const isOwn = ({ code, subject }: Diagnostic__Output): boolean =>
    names.includes(subject.split("/")[0]!) || code.startsWith("firewall-blocks");
  const isOld = (one: Diagnostic__Output): boolean => before.some(({ code, subject }) => code === one.code && subject === one.subject);
  return (await problems(session)).filter((one) => isOwn(one) && !isOld(one)).map(({ message }) => message);
}

/** Says what allowlists and policies have refused to the project's containers. Call this before they are removed. */
export async function refusals({ client }: CliSession, { plan }: Job): Promise<string[]> {
  const lines = plan.containers.map(async ({ name }) => {
    const answer = await client.call("sandbox", "ListRefused", { sandbox: `name:${name}` }).catch(() => null);
    const refused = answer?.destinations.filter(({ by }) => by !== "") ?? [];
    return Array.from(
      Map.groupBy(refused, ({ by }) => by),
      ([by, same]) => `${by} has kept ${name} from ${someOf(same.map(({ destination }) => destination))}: allow what it needs`,
    );
  });
  return (await Promise.all(lines)).flat();
}
