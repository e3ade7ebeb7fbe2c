// weft service.
import { type Command, Option } from "commander";
import type { CreateServiceRequest } from "../api/generated/weft/v1/CreateServiceRequest.ts";
import type { HealthCheck, HealthCheck__Output } from "../api/generated/weft/v1/HealthCheck.ts";
import type { Service__Output } from "../api/generated/weft/v1/Service.ts";
import { shortId } from "../base/text.ts";
import { parseHealth } from "../records/service-texts.ts";
import { addCommand, addGroup, collect, collectList, integer } from "./command.ts";
import { composeFields } from "./documents.ts";
import { addedDomains, announceDomains, DOMAIN_FORM, domainFields, lostRestrictions, passwords, removedDomains } from "./domain-flags.ts";
import { UsageError } from "./errors.ts";
import { createServiceIfMissing } from "./if-missing.ts";
import { groupOptions, SERVICE_GROUPS } from "./option-groups.ts";
import { briefPorts, portsText } from "./ports.ts";
import { portSpecs, refuseBoth } from "./sandbox-flags.ts";
import type { CliRun, CliSession } from "./session.ts";
import { type SettingFlags, settingChanges, settingLabels, settingOptions } from "./setting-flags.ts";
import {
  type ShownMember,
  type SleepFlags,
  sleepersText,
  sleepFields,
  sleepOptions,
  sleepRequest,
  sleepText,
  sleepWarnings,
} from "./sleep-flags.ts";
import { textMap } from "./template/values.ts";
import { figure } from "./text.ts";
import { attachment, durationMs, labels, parsed } from "./values.ts";

export function register(program: Command, host: CliRun): void {
  const service = addGroup(program, "service", "Manage services: names that load-balance connections across sandboxes");
  for (const add of [registerCreate, registerList, registerInspect, registerMembers, registerUpdate, registerRemove]) add(service, host);
}

// ── values ──

const COUNT_MAX = 1000;

/** Parses "tcp:5000", "http:5000" or "http:5000/health". */
export const healthCheck = (text: string): HealthCheck => parsed(text, parseHealth);

/** Parses the time of a health check. The daemon would treat 0 as not given. */
function checkMs(option: string, text: string): number {
  const ms = durationMs(text);
  if (ms === 0) throw new UsageError(`invalid ${option} "${text}": use more than 0, such as 5s`);
  return ms;
}

interface HealthFlags {
  readonly health?: string;
  readonly healthInterval?: string;
  readonly healthTimeout?: string;
  readonly healthRetries?: number;
}

/** `before`: the service's present check, whose settings stay unless new ones are given. Returns null if none are given. */
function health(flags: HealthFlags, before: HealthCheck__Output | null = null): HealthCheck | null {
  const { health, healthInterval, healthTimeout, healthRetries } = flags;
  const settings = {
    ...(healthInterval === undefined ? {} : { intervalMs: checkMs("--health-interval", healthInterval) }),
    ...(healthTimeout === undefined ? {} : { timeoutMs: checkMs("--health-timeout", healthTimeout) }),
    ...(healthRetries === undefined ? {} : { failures: healthRetries }),
  };
  if (health === undefined && Object.keys(settings).length === 0) return null;
  if (health === undefined && before === null)
    throw new UsageError("there is no health check to change: add one with --health tcp:PORT or http:PORT/PATH");
  return { ...before, ...(health === undefined ? {} : healthCheck(health)), ...settings };
}

function healthOptions(command: Command): Command {
  return command
    .option("--health <check>", "check members with tcp:PORT or http:PORT[/PATH] (default: a member serves while its program runs)")
    .option("--health-interval <duration>", "time between checks (default: 5s)")
    .option("--health-timeout <duration>", "timeout for each check (default: 3s)")
    .option(
      "--health-retries <count>",
      "consecutive failures after which a member gets no new connections (default: 3)",
      integer("--health-retries", 1, COUNT_MAX),
    );
}

/** Parses `--network NET[,ip=ADDRESS][,ip6=ADDRESS]`. */
function network(text: string): { network: string; ipv4: string; ipv6: string } {
  const { network, ipv4 = "", ipv6 = "", ...others } = attachment(text);
  const other = Object.entries(others).find(([, value]) => !Array.isArray(value) || value.length > 0);
  if (other !== undefined) throw new UsageError(`invalid --network "${text}": a service only takes NET, ip=ADDRESS and ip6=ADDRESS`);
  return { network, ipv4, ipv6 };
}

/** Without it, Docker's commands wait for members. Here there is nothing to wait for. */
const detach = (): Option => new Option("-d, --detach", "accepted for users of Docker").hideHelp();

// ── output ──

/** A check as written on the command line. */
const healthText = ({ protocol, port, path }: HealthCheck__Output): string => `${protocol}:${port}${path}`;

const countServing = ({ members }: Service__Output): number => members.filter(({ state }) => state === "serving").length;

/** A row of `service ls`. */
function serviceRow(service: Service__Output) {
  const addresses = service.networks.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].filter(Boolean));
  return {
    ID: shortId(service.id),
    Name: service.name,
    ...composeFields(service),
    Mode: service.endpointMode,
    Members: `${countServing(service)}/${service.members.length}`,
    Sleep: sleepersText(service, Date.now()),
    Networks: service.networks.map(({ network }) => network!.name).join(", "),
    DisplayNetworks: service.networks.map(({ network }) => network!.displayName).join(", "),
    Addresses: addresses.join(", "),
    Ports: briefPorts(service),
    CreatedAt: service.createdAt,
  };
}

/** A row of `service ps`. */
function memberRow(member: ShownMember) {
  return {
    ID: shortId(member.sandboxId),
    Name: member.sandboxName,
    Host: member.host,
    Addresses: member.addresses.join(", "),
    State: member.state,
    Weight: member.weight,
    Open: member.open,
    Connections: figure(member.connections),
    Error: member.failure,
    Sleep: sleepText(member, Date.now()),
  };
}

/** The field names are Docker's where Docker has the field. */
export function serviceDocument(service: Service__Output) {
  const ports = service.ports.flatMap(({ protocol, port, hostAddress, hostPort, count, hostMode }) =>
    Array.from({ length: count }, (_, n) => ({
      ...{ Protocol: protocol, TargetPort: port + n, PublishedPort: hostPort === 0 ? 0 : hostPort + n, HostIp: hostAddress },
      // The ports of a service outside the cluster are only on this host.
      PublishMode: hostMode || !service.cluster ? "host" : "ingress",
    })),
  );
  const endpoint = { Mode: service.endpointMode, Ports: ports };
  return {
    ID: service.id,
    Name: service.name,
    ...composeFields(service),
    CreatedAt: service.createdAt,
    Spec: { Name: service.name, Labels: textMap(service.labels), EndpointSpec: endpoint },
    Cluster: service.cluster,
    Labels: textMap(service.labels),
    Aliases: service.aliases,
    Affinity: service.affinity,
    Prefer: service.prefer,
    Health:
      service.health === null
        ? null
        : {
            Test: healthText(service.health),
            IntervalMs: service.health.intervalMs,
            TimeoutMs: service.health.timeoutMs,
            Retries: service.health.failures,
            Successes: service.health.successes,
          },
    DrainMs: service.drainMs,
    ...domainFields(service),
    ...sleepFields(service),
    Endpoint: {
      Spec: endpoint,
      Ports: ports,
      VirtualIPs: service.networks.map(({ network, ipv4, ipv6 }) => ({
        NetworkID: network!.id,
        Network: network!.name,
        Addr: ipv4,
        Addr6: ipv6,
      })),
    },
    Members: service.members.map((member) => ({
      ...{
        SandboxID: member.sandboxId,
        Name: member.sandboxName,
        Host: member.host,
        State: member.state,
        Weight: member.weight,
        Addresses: member.addresses,
      },
      ...{ Open: member.open, Connections: figure(member.connections), Error: member.failure },
      ...{ AsleepSince: member.asleepSince, WokenBy: member.wokenBy, KeptAwakeBy: member.keptAwakeBy },
      ...(member.wokenFor !== "" && { WokenFor: member.wokenFor }),
    })),
    Warnings: service.warnings,
  };
}

// ── commands ──

interface CreateFlags extends HealthFlags, SleepFlags, SettingFlags {
  readonly name?: string;
  readonly network?: readonly string[];
  readonly endpointMode?: string;
  readonly affinity?: string;
  readonly prefer?: string;
  readonly alias?: readonly string[];
  readonly drain?: string;
  readonly publish?: readonly string[];
  readonly label?: readonly string[];
  readonly domain?: readonly string[];
  readonly password?: readonly string[];
  readonly auth?: string;
  readonly ifMissing?: boolean;
}

function registerCreate(parent: Command, host: CliRun): void {
  const command = addCommand<CreateFlags>(parent, host, {
    usage: "create [name]",
    summary: "Create a service; `weft run --service NAME` adds members",
    examples: [
      "weft service create --network shop web",
      "weft service create --network shop --health http:5000/health -p 8000:5000 web",
      "weft service create --network shop --health http:5000/ --domain shop.example.com web",
      "weft run -d --service web -- ./server                                  # adds a member; repeat it for more",
      "weft service create --network shop,ip=10.1.0.100 --affinity client --drain 30s cart",
      "weft service create --network shop --endpoint-mode dnsrr workers       # the name resolves to the members' addresses",
    ],
    async run(session, [given], flags) {
      const name = given ?? flags.name;
      if (name === undefined) throw new UsageError("the service needs a name: weft service create NAME");
      if (given !== undefined && flags.name !== undefined && given !== flags.name) {
        throw new UsageError(
          `the service is named twice, ${given} and ${flags.name}: use one of them. A service has no image: add members with ` +
            `\`weft run -d --service ${flags.name} -- PROGRAM\``,
        );
      }
      if (flags.auth === "") throw new UsageError("--auth is empty: write http://SERVICE[:PORT][/PATH]");
      const added = addedDomains(session, flags.domain);
      const request: CreateServiceRequest = {
        name,
        networks: (flags.network ?? []).map(network),
        endpointMode: flags.endpointMode ?? "",
        affinity: flags.affinity ?? "",
        prefer: flags.prefer ?? "",
        aliases: [...(flags.alias ?? [])],
        health: health(flags),
        ...(flags.drain === undefined ? {} : { drainMs: durationMs(flags.drain) }),
        publish: portSpecs(flags.publish),
        labels: { ...labels(flags.label), ...settingLabels(flags) },
        domains: added,
        passwords: await passwords(session, "--password", flags.password),
        auth: flags.auth ?? "",
        sleep: sleepRequest(flags),
      };
      const { service } = await (flags.ifMissing
        ? createServiceIfMissing(session, request)
        : session.client.call("service", "Create", request));
      session.reportWarnings([...service!.warnings, ...sleepWarnings(service!, flags, false)]);
      session.print(`${service!.id}\n`);
      announceDomains(session, added);
    },
  })
    .addOption(new Option("--name <name>", "same as the argument"))
    .addOption(detach())
    .option("--if-missing", "succeed if a service of this name already has these settings, and print its id")
    .option("--network <network>", "connect to a network: NET[,ip=ADDRESS][,ip6=ADDRESS]; repeatable (default: bridge)", collect)
    .option(
      "--endpoint-mode <mode>",
      "vip: the name resolves to one virtual address; dnsrr: to the addresses of all members (default: vip)",
    )
    .option("--affinity <affinity>", "client: send all connections of a client to the same member (default: none)")
    .option("--prefer <members>", "near: prefer members on the client's own host (default: none)")
    .option("--alias <name>", "additional name for the service; repeatable", collectList)
    .option("--drain <duration>", "how long a stopped member may take to finish its connections (default: 10s)")
    .option("-p, --publish <spec>", "publish a port or range of the members: [IP:][HOST_PORT:]PORT[/tcp|udp|sctp]; repeatable", collect)
    .option("--domain <domain>", `serve this domain over HTTPS: ${DOMAIN_FORM}; repeatable`, collect)
    .option("--password <user=@file>", "require basic auth for the domains; the file contains the user's password; repeatable", collect)
    .option("--auth <url>", "forward auth service that authorises each request to the domains: http://SERVICE[:PORT][/PATH]")
    .option("-l, --label <key=value>", "set a label; repeatable", collect);
  healthOptions(sleepOptions(settingOptions(command)));
  groupOptions(command, SERVICE_GROUPS);
}

function registerList(parent: Command, host: CliRun): void {
  addCommand<{ filter?: string[]; trunc: boolean }>(parent, host, {
    usage: "ls",
    summary: "List services, with the number of serving members",
    examples: ["weft service ls", "weft service ls --filter network=shop --format '{{.Name}} {{.Members}}'"],
    async run(session, _, flags) {
      const { services } = await session.client.call("service", "List", { filters: flags.filter ?? [], brief: true });
      session.printList(
        services.map((one) => (flags.trunc ? serviceRow(one) : { ...serviceRow(one), ID: one.id, Ports: portsText(one) })),
        {
          header: ["SERVICE ID", "NAME", "MODE", "MEMBERS", "NETWORKS", "ADDRESSES", "PORTS"],
          cells: (row) => [
            row.ID,
            row.DisplayName,
            row.Mode,
            [row.Members, row.Sleep].filter(Boolean).join(", "),
            row.DisplayNetworks,
            row.Addresses,
            row.Ports,
          ],
          id: (row) => row.ID,
          whole: [0, 1],
        },
      );
    },
  })
    .alias("list")
    .option("-f, --filter <key=value>", "filter by name, id, network, mode or label; repeatable", collect)
    .option("--no-trunc", "don't truncate ids, and list ports with all addresses");
}

const inspect = async (session: CliSession, service: string, memberFilters: string[] = []): Promise<Service__Output> =>
  (await session.client.call("service", "Inspect", { service, memberFilters })).service!;

function registerInspect(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "inspect <service...>",
    summary: "Show details of services as JSON",
    examples: ["weft service inspect web", "weft service inspect -f '{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}' web"],
    run: (session, references) => session.inspect(references, async (reference) => serviceDocument(await inspect(session, reference))),
  }).option("-f <format>", "same as --format");
}

function registerMembers(parent: Command, host: CliRun): void {
  addCommand<{ filter?: string[]; trunc: boolean }>(parent, host, {
    usage: "ps <service...>",
    summary: "List the members of services, with their state and connections",
    examples: [
      "weft service ps web",
      "weft service ps --filter node=self --filter desired-state=running web",
      "weft service ps --format '{{.Name}}: {{.State}}' web",
    ],
    async run(session, references, flags) {
      const members: ShownMember[] = [];
      const warnings = new Set<string>();
      await session.forEach(references, async (reference) => {
        const { members: found, refusedClient, lastVisitor, ingressWarnings } = await inspect(session, reference, flags.filter);
        for (const text of ingressWarnings) warnings.add(text);
        members.push(...found.map((one) => ({ ...one, refusedClient, lastVisitor })));
      });
      const hasHosts = members.some(({ host }) => host !== "");
      const sleeps = members.some((one) => sleepText(one, 0) !== "");
      session.printList(
        members.map((one) => (flags.trunc ? memberRow(one) : { ...memberRow(one), ID: one.sandboxId })),
        {
          header: [
            "SANDBOX ID",
            "NAME",
            ...(hasHosts ? ["HOST"] : []),
            "ADDRESSES",
            "STATE",
            "WEIGHT",
            "OPEN",
            "CONNECTIONS",
            ...(sleeps ? ["SLEEP"] : []),
            "ERROR",
          ],
          cells: (row) => [
            row.ID,
            row.Name,
            ...(hasHosts ? [row.Host] : []),
            row.Addresses,
            row.State,
            String(row.Weight),
            String(row.Open),
            String(row.Connections),
            ...(sleeps ? [row.Sleep] : []),
            row.Error,
          ],
          id: (row) => row.ID,
          right: hasHosts ? [5, 6, 7] : [4, 5, 6],
          whole: [0, 1],
        },
      );
      session.reportWarnings([...warnings]);
    },
  })
    .option("-f, --filter <key=value>", "filter by id, name, node, state or desired-state (running, shutdown); repeatable", collect)
    .option("--no-trunc", "don't truncate ids");
}

interface UpdateFlags extends Omit<HealthFlags, "health">, SleepFlags, SettingFlags {
  readonly health?: string | false;
  readonly networkAdd?: readonly string[];
  readonly networkRm?: readonly string[];
  readonly publishAdd?: readonly string[];
  readonly publishRm?: readonly string[];
  readonly affinity?: string;
  readonly prefer?: string;
  readonly aliasAdd?: readonly string[];
  readonly aliasRm?: readonly string[];
  readonly drain?: string;
  readonly labelAdd?: readonly string[];
  readonly labelRm?: readonly string[];
  readonly domainAdd?: readonly string[];
  readonly domainRm?: readonly string[];
  readonly passwordAdd?: readonly string[];
  readonly passwordRm?: readonly string[];
  readonly auth?: string | false;
}

function registerUpdate(parent: Command, host: CliRun): void {
  const command = addCommand<UpdateFlags>(parent, host, {
    usage: "update <service>",
    summary: "Change a service; open connections stay open",
    examples: [
      "weft service update --publish-add 8443:5443 web",
      "weft service update --health http:5000/health --health-interval 1s web",
      "weft service update --domain-add www.example.com,redirect=example.com web",
      "weft service update --sleep 10m web                  # idle members stop until a client connects",
      "weft service update --network-add back --network-rm shop web",
      "weft sandbox update --availability drain web-1       # one member gets no new connections",
    ],
    async run(session, [reference], flags) {
      const { health: given, ...rest } = flags;
      const before = given === undefined && (flags.healthInterval ?? flags.healthTimeout ?? flags.healthRetries) !== undefined;
      const changed =
        given === false
          ? null
          : health({ ...rest, ...(given && { health: given }) }, before ? (await inspect(session, reference!)).health : null);
      if (flags.auth === "") throw new UsageError("--auth is empty: write http://SERVICE[:PORT][/PATH], or use --no-auth");
      const added = addedDomains(session, flags.domainAdd);
      const former = added.length === 0 ? [] : (await inspect(session, reference!)).domains;
      const settings = Object.entries(settingLabels(flags));
      const { service } = await session.client.call("service", "Update", {
        service: reference!,
        networkAdd: (flags.networkAdd ?? []).map(network),
        networkRemove: [...(flags.networkRm ?? [])],
        publishAdd: portSpecs(flags.publishAdd),
        publishRemove: portSpecs(flags.publishRm),
        affinity: flags.affinity ?? "",
        prefer: flags.prefer ?? "",
        aliasAdd: [...(flags.aliasAdd ?? [])],
        aliasRemove: [...(flags.aliasRm ?? [])],
        health: changed,
        noHealth: given === false,
        ...(flags.drain === undefined ? {} : { drainMs: durationMs(flags.drain) }),
        labelAdd: { ...labels(flags.labelAdd), ...Object.fromEntries(settings.filter(([, text]) => text !== "")) },
        labelRemove: [...(flags.labelRm ?? []), ...settings.flatMap(([label, text]) => (text === "" ? [label] : []))],
        domainAdd: added,
        domainRemove: removedDomains(flags.domainRm),
        passwordAdd: await passwords(session, "--password-add", flags.passwordAdd),
        passwordRemove: [...(flags.passwordRm ?? [])],
        ...(flags.auth === undefined ? {} : { auth: flags.auth || "" }),
        sleep: sleepRequest(flags),
        noSleep: flags.sleep === false,
      });
      session.reportWarnings([...service!.warnings, ...sleepWarnings(service!, flags, flags.publishAdd !== undefined)]);
      session.reportWarnings(lostRestrictions(former, service!.domains));
      session.print(`${service!.name}\n`);
      announceDomains(session, added);
    },
  })
    .addOption(detach())
    .option("--network-add <network>", "connect to a network: NET[,ip=ADDRESS][,ip6=ADDRESS]; repeatable", collect)
    .option("--network-rm <network>", "disconnect from a network; repeatable", collect)
    .option("--publish-add <spec>", "publish a port or range: [IP:][HOST_PORT:]PORT[/tcp|udp|sctp]; repeatable", collect)
    .option("--publish-rm <spec>", "unpublish ports: PORT[/tcp|udp|sctp], a range, or the spec that published them; repeatable", collect)
    .option("--affinity <affinity>", "client: send all connections of a client to the same member; none: no affinity")
    .option("--prefer <members>", "near: prefer members on the client's own host; none: no preference")
    .option("--alias-add <name>", "additional name for the service; repeatable", collectList)
    .option("--alias-rm <name>", "name to remove; repeatable", collectList)
    .option("--drain <duration>", "how long a stopped member may take to finish its connections")
    .option("--domain-add <domain>", `serve this domain over HTTPS, or change its options: ${DOMAIN_FORM}; repeatable`, collect)
    .option("--domain-rm <domain>", "domain to remove: NAME[/PATH]; repeatable", collect)
    .option("--password-add <user=@file>", "add a basic auth user for the domains, or change a password; repeatable", collect)
    .option("--password-rm <user>", "remove a basic auth user; repeatable", collectList)
    .option("--auth <url>", "forward auth service that authorises each request to the domains: http://SERVICE[:PORT][/PATH]")
    .option("--no-auth", "turn off forward auth")
    .option("--label-add <key=value>", "label to add or change; repeatable", collect)
    .option("--label-rm <key>", "label to remove; repeatable", collect);
  sleepOptions(settingChanges(command)).option("--no-sleep", "wake the members, and keep them awake");
  refuseBoth(command, "sleep");
  healthOptions(command).option("--no-health", "remove the health check");
  refuseBoth(command, "health");
  refuseBoth(command, "auth");
  groupOptions(command, SERVICE_GROUPS);
}

function registerRemove(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "rm <service...>",
    summary: "Remove services; their members remain as ordinary sandboxes",
    examples: ["weft service rm web"],
    run: (session, references) =>
      session.forEach(references, async (reference) => {
        const { service } = await session.client.call("service", "Remove", { service: reference });
        session.print(`${service!.name}\n`);
      }),
  }).alias("remove");
}
