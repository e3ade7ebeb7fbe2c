// Runs a case with one driver, and records what a user could notice. Each observation has a key "KIND | WHO | WHAT".

import { isIpv6 } from "../../../src/net/text.ts";
import { eventually } from "../daemon.ts";
import { ComposeProject } from "../docker/compose-project.ts";
import { HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE_ADDRESS, OUTSIDE_ADDRESS6, type Outcome } from "../oracle/machine.ts";
import { succeeded } from "../weft-host.ts";
import { type Case, composeFile, portOf } from "./corpus.ts";
import { type Container, readScene, type Scene, shortNetwork } from "./scene.ts";
import { FAR, HOST_PORT, PROJECT, type Site } from "./site.ts";

export type Observations = ReadonlyMap<string, string>;
type Observation = readonly [key: string, value: string];

export const NOTHING = "nothing";
export const keyOf = (kind: string, who: string, what: string): string => `${kind} | ${who} | ${what}`;

/** `expected`: the oracle's observations, which tell how long to wait for each answer. */
export async function observe(site: Site, one: Case, driver: string, expected?: Observations): Promise<Observations> {
  const project = new ComposeProject(site.host, PROJECT, composeFile(one, driver));
  const sh = async (script: string | undefined): Promise<string> =>
    script === undefined ? "" : await site.sh(`DRIVER=${driver}; COMPOSE='${project.command}'\n${FUNCTIONS}\n${script}`);
  await sh(one.before);
  let isWhole = false;
  try {
    await project.runWithin(120_000, "up", "-d");
    await sh(one.changes);
    if (one.restartsDocker) await site.restartDocker();
    const scene = await readScene(site);
    await site.sh(scene.containers.map(({ State, server }) => `nsenter -t ${State.Pid} -n ${site.probe} ready ${server}`).join("\n"));
    await sh(one.started);
    // A new bridge of Docker's forwards no IPv6 until it has checked its link-local address.
    const unchecked = [...scene.gateways.values()]
      .filter(isIpv6)
      .map(
        (gateway) =>
          `for link in $(ip -br address show to ${gateway} | cut -d ' ' -f 1); do ip -br address show dev $link tentative | grep : || true; done`,
      );
    const hasBridge = expected === undefined || Object.values(one.networks ?? {}).some((network) => network?.driver === "bridge");
    if (hasBridge && unchecked.length > 0)
      await eventually("the bridges have their addresses", async () => (await site.sh(unchecked.join("\n"))) === "");
    const answers = await Promise.all(clientsOf(site, one, scene).map((client) => ask(client, scene, expected)));
    const stacks = scene.containers.filter(({ isOfProject, hasStack }) => isOfProject && hasStack);
    const seen = [...answers, ...(await Promise.all([...stacks.map((each) => stackOf(site, each, scene)), composePort(project, stacks)]))];
    seen.push(stacks.flatMap(described), [[keyOf("networks", "docker", "network ls"), scene.networks.join(" ")]]);
    for (const [what, script] of Object.entries(one.steps ?? {})) seen.push([[keyOf("step", "the host", what), await sh(script)]]);
    isWhole = true;
    return new Map(seen.flat().map(([key, value]) => [key, scene.plain(value) || NOTHING]));
  } finally {
    await project.run("down", "-t", "0", "--remove-orphans");
    // It may fail because the case has, whose error says more.
    await sh(one.after).catch((error) => (isWhole ? Promise.reject(error) : undefined));
  }
}

const FUNCTIONS = `
pid_of() { docker inspect -f '{{.State.Pid}}' $(docker ps -q -f label=com.docker.compose.service=$1 | tail -1); }
inside() { pid=$(pid_of $1); shift; nsenter -t $pid -n "$@"; }
ask() { pid=$(pid_of $1); shift; nsenter -t $pid -n -m /probe ask "$@" | sort; }`;

// ── who reaches whom ─────────────────────────────────────────────────────────────────────────────────────────────────

interface Question {
  readonly kind: string;
  readonly what: string;
  readonly host: string;
  readonly port: number | string;
}

interface Client {
  readonly who: string;
  readonly questions: readonly Question[];
  run(argv: readonly string[]): Promise<Outcome>;
}

const both = (what: string, host: string, port: number): Question[] => ["tcp", "udp"].map((kind) => ({ kind, what, host, port }));

function clientsOf({ host: { machine }, probe }: Site, { services, names = [] }: Case, scene: Scene): Client[] {
  const portsAt = (where: string, host: string): Question[] =>
    scene.ports.map(({ role, protocol, hostPorts }) => ({
      ...{ kind: protocol, what: `${role} at ${where}`, host },
      port: hostPorts[isIpv6(host) ? 6 : 4],
    }));
  const ofAll = [
    ...[...scene.addresses].flatMap(([role, address]) => both(role, address, 80)),
    ...[...portsAt("uplink", HOST_ADDRESS), ...portsAt("uplink/6", HOST_ADDRESS6)],
  ];
  const ofHost = [...ofAll, ...portsAt("loopback", "127.0.0.1"), ...portsAt("loopback/6", "::1")];
  const lookups = [...Object.keys(services), "stranger", "outside.zone.example", ...names].map((name): Question => {
    const [host, port] = name.split(":") as [string, string?];
    return { kind: port === undefined ? "name" : "tcp", what: name, host, port: port ?? 0 };
  });
  const ofContainers = [
    ...[...ofAll, ...lookups, ...[...scene.gateways].flatMap(([role, address]) => both(`the host at ${role}`, address, HOST_PORT))],
    ...[...both("the host at uplink", HOST_ADDRESS, HOST_PORT), ...both("the host at uplink/6", HOST_ADDRESS6, HOST_PORT)],
    ...[...both("router", OUTSIDE_ADDRESS, 80), ...both("router/6", OUTSIDE_ADDRESS6, 80), ...both("far", FAR, 80)],
    ...Object.entries(services)
      .filter(([, service]) => service.network_mode === "host")
      .flatMap(([name, service]) => both(`${name} at uplink`, HOST_ADDRESS, portOf(service))),
    { kind: "all", what: "multicast", host: "239.1.2.3", port: 80 },
    { kind: "all", what: "broadcast", host: "255.255.255.255", port: 80 },
  ];
  const onEth0 = ({ Networks }: Container["NetworkSettings"]): Question[] =>
    Object.keys(Networks).length === 1 ? [{ kind: "all", what: "multicast/6", host: "ff02::1%eth0", port: 80 }] : [];
  return [
    { who: "the host", questions: ofHost, run: (argv) => machine.do([probe, ...argv]) },
    { who: "outside", questions: ofAll, run: (argv) => machine.outside([probe, ...argv]) },
    ...scene.containers.map(({ role, State, HostConfig, NetworkSettings, isOfProject }) => ({
      who: role,
      questions:
        HostConfig.NetworkMode === "host" ? [...ofHost, ...lookups] : isOfProject ? [...ofContainers, ...onEth0(NetworkSettings)] : ofAll,
      run: (argv: readonly string[]) => machine.do(["nsenter", "-t", String(State.Pid), "-n", "-m", "-u", "/probe", ...argv]),
    })),
  ];
}

async function ask({ who, questions, run }: Client, scene: Scene, expected: Observations | undefined): Promise<Observation[]> {
  const keyFor = ({ kind, what }: Question): string => (kind === "name" ? keyOf(kind, who, what) : keyOf("reach", who, `${kind} ${what}`));
  const argv = questions.map((question) => {
    const answers = expected?.get(keyFor(question)) ?? NOTHING;
    return [question.kind, question.host, question.port, answers === NOTHING ? 0 : answers.split(", ").length].join(",");
  });
  const lines = succeeded("probe", [who], await run(["ask", ...argv])).split("\n");
  const list = (words: readonly string[]): string => words.map(scene.plain).sort().join(", ");
  return questions.flatMap((question, number): Observation[] => {
    const answers = lines.map((line) => line.split(" ")).filter(([first]) => first === String(number));
    const reached: Observation = [keyFor(question), list([...new Set(answers.map((words) => words[1]!))])];
    // The source of link-local multicast depends on which address the kernel has checked first.
    if (answers.length === 0 || question.kind === "name" || question.host.includes("%")) return [reached];
    return [reached, [keyOf("source", who, `${question.kind} ${question.what}`), list([...new Set(answers.map((words) => words[2]!))])]];
  });
}

// ── what containers have ─────────────────────────────────────────────────────────────────────────────────────────────

interface Link {
  readonly ifname: string;
  readonly mtu: number;
  readonly address: string;
  readonly flags: readonly string[];
  readonly addr_info: readonly { readonly local: string; readonly prefixlen: number; readonly scope: string }[];
}

interface Route {
  readonly gateway?: string;
  readonly metric?: number;
}

async function stackOf(site: Site, { role, State, NetworkSettings }: Container, scene: Scene): Promise<Observation[]> {
  const text = await site.sh(`
    nsenter -t ${State.Pid} -n sh -c 'ip -j address; ip -j route show default; ip -j -6 route show default'
    cd /proc/${State.Pid}/root/etc; grep -v '^#' resolv.conf | xargs; xargs < hosts`);
  const [addresses = "", ipv4 = "", ipv6 = "", resolver = "", hosts = ""] = text.split("\n");
  const others = new Set(JSON.parse(addresses) as Link[]);
  // Docker numbers the interfaces of several networks in no fixed order.
  const names: string[] = [];
  const interfaces = Object.entries(NetworkSettings.Networks).flatMap(([network, endpoint]): Observation[] => {
    const link = [...others].find(({ address }) => address === endpoint.MacAddress);
    if (link === undefined) return [];
    others.delete(link);
    names.push(link.ifname);
    // Docker's pools have subnets of several sizes, and hands them out in turn.
    const own = link.addr_info
      .filter(({ local }) => !local.startsWith("fe80:"))
      .map(({ local, prefixlen }) => (prefixlen === endpoint.IPPrefixLen ? local : `${local} /${prefixlen}`));
    return Object.entries({ mtu: String(link.mtu), addresses: own.map(scene.plain).sort().join(", ") }).map(([kind, value]) => [
      keyOf(kind, role, shortNetwork(network)),
      value,
    ]);
  });
  const routes = Object.entries({ IPv4: ipv4, IPv6: ipv6 }).flatMap(([family, json]): Observation[] => {
    const [first] = JSON.parse(json) as Route[];
    const route: Observation = [keyOf("route", role, family), first?.gateway ?? ""];
    return first === undefined ? [route] : [route, [keyOf("metric", role, family), String(first.metric ?? 0)]];
  });
  const state = ({ flags, addr_info }: Link): string =>
    flags.includes("UP") ? "live" : addr_info.length > 0 ? "dead with an address" : "dead";
  const extra = [...others].filter(({ ifname }) => ifname.startsWith("eth") || ifname.startsWith("weft")).map(state);
  return [
    ...[...interfaces, ...routes],
    [keyOf("interfaces", role, "on its networks"), names.sort().join(" ")],
    [keyOf("interfaces", role, "others"), extra.join(", ")],
    [keyOf("file", role, "resolv.conf"), resolver],
    [keyOf("file", role, "hosts"), scene.plain(hosts).split(" ").sort().join(" ")],
  ];
}

function described({ role, listedPorts, NetworkSettings: { Ports, Networks } }: Container): Observation[] {
  const ports = Object.entries(Ports ?? {}).flatMap(
    ([port, bindings]) => bindings?.map((to) => `${to.HostIp} :${to.HostPort}->${port}`) ?? port,
  );
  return [
    [keyOf("ports", role, "docker ps"), listedPorts],
    [keyOf("ports", role, "inspect"), ports.sort().join(", ")],
    ...Object.entries(Networks).flatMap(([network, endpoint]): Observation[] => [
      ...(["IPAddress", "GlobalIPv6Address", "Gateway", "IPv6Gateway"] as const).map(
        (field): Observation => [keyOf("inspect", role, `${field} on ${shortNetwork(network)}`), endpoint[field]],
      ),
      [
        keyOf("inspect", role, `Aliases on ${shortNetwork(network)}`),
        (endpoint.Aliases ?? [])
          .filter((one) => !/^[\da-f]{12}$/.test(one))
          .sort()
          .join(" "),
      ],
    ]),
  ];
}

/** Compose takes long to start, so it is only asked about one service. */
async function composePort(project: ComposeProject, containers: readonly Container[]): Promise<Observation[]> {
  const [server] = containers.flatMap((one) => (one.HostConfig.PortBindings?.["80/tcp"] ? one.server : [])).sort();
  return server === undefined ? [] : [[keyOf("ports", server, "compose port"), await project.run("port", server, "80").catch(() => "")]];
}
