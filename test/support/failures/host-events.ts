// Every event in the life of a host, crossed with every kind of network. All kinds exist at once on the same two hosts (eventful-hosts.ts),
// and each event happens once. After it, on every path of every kind, over IPv4 and IPv6:
//
//   - the connection that was busy during the event goes on
//   - new connections work
//   - nothing has arrived, at any moment, from a sandbox that has no access
//
// While the daemon is killed, hung or stopped, the fast path keeps the paths going that the kind lists.
//
// A new kind is a row in KINDS, and a new event a row in EVENTS.
import { afterAll, beforeAll, expect, test } from "vitest";
import { eventually } from "../daemon.ts";
import { type Host, Lab } from "../hosts.ts";
import { BRIEF_S, type Failure, TALKER_PORT, Talker } from "../traffic/talker.ts";
import { addressIn, FAMILIES, type Family, LAN, type Machine, type Site, site } from "./eventful-hosts.ts";

/** A kind's sandbox here, a second one here, or one there. Or the machine on the LAN here. */
type End = "here" | "beside" | "there" | "neighbor";
/** Where a client connects to: an end's own address, the service's VIP, or a port that the host here publishes. */
type Target = End | "vip" | "port";

type Route = `${End} > ${Target}`;

interface Kind {
  readonly name: string;
  /** Of `weft network create`. Default subnets follow from the row's number. */
  readonly network: string;
  /** Of `weft sandbox create`, for the sandboxes that the kind has. */
  readonly sandboxes: Partial<Record<End, string>>;
  /** Of `weft service create`. The service has the kind's name. */
  readonly service?: string;
  /** The port that is published. */
  readonly port?: number;
  readonly paths: readonly Route[];
  /** With the fast path, while the daemon here doesn't work: the paths whose open connections go on, and those with new ones, too. */
  readonly inOutage: Readonly<Partial<Record<Route, "open" | "new">>>;
}

const onLan = (parent: string, range: number): string =>
  `-o parent=${parent} --subnet 10.${LAN}.${range}.0/24 --subnet fd${LAN}:${range}::/64 --gateway 10.${LAN}.${range}.1 --gateway fd${LAN}:${range}::1`;
const ACROSS = {
  sandboxes: { here: "", there: "" },
  paths: ["here > there", "there > here"],
  inOutage: { "here > there": "new", "there > here": "new" },
} as const;
const ON_LAN = {
  sandboxes: { here: "", beside: "" },
  paths: ["here > beside", "here > neighbor", "neighbor > here"],
  inOutage: {},
} as const;

const PLAIN_OVERLAY = "-d overlay --opt encrypted=false";

const KINDS: readonly Kind[] = [
  {
    ...{ name: "bridged", network: "-d bridge", sandboxes: { here: "-p 8001:5432", beside: "" }, port: 8001 },
    paths: ["here > beside", "here > neighbor", "neighbor > port"],
    inOutage: { "here > beside": "new", "here > neighbor": "new", "neighbor > port": "new" },
  },
  {
    ...{ name: "overlay", network: PLAIN_OVERLAY, ...ACROSS, paths: [...ACROSS.paths, "here > neighbor"] },
    inOutage: { ...ACROSS.inOutage, "here > neighbor": "new" },
  },
  {
    name: "encrypted",
    network: "-d overlay --opt encrypted",
    sandboxes: { ...ACROSS.sandboxes, beside: "" },
    paths: [...ACROSS.paths, "here > beside"],
    inOutage: { "here > beside": "new" },
  },
  { name: "routed", network: "-d routed", ...ACROSS },
  { name: "routed-in-vxlan", network: "-d routed --encapsulate always", ...ACROSS },
  { name: "routed-encrypted", network: "-d routed --opt encrypted", ...ACROSS, inOutage: {} },
  { name: "macvlan", network: `-d macvlan ${onLan("lan0", 1)}`, ...ON_LAN },
  { name: "ipvlan", network: `-d ipvlan ${onLan("lan1", 2)}`, ...ON_LAN },
  {
    ...{
      name: "service",
      network: PLAIN_OVERLAY,
      service: "-p 8002:5432",
      sandboxes: { here: "", there: "--service service" },
      port: 8002,
    },
    paths: ["here > vip", "neighbor > port"],
    inOutage: { "here > vip": "open", "neighbor > port": "open" },
  },
  {
    ...{ name: "limited", network: PLAIN_OVERLAY, sandboxes: { here: "--egress 10.0.0.0/8,fd00::/8", there: "" }, paths: ACROSS.paths },
    inOutage: { "here > there": "open", "there > here": "open" },
  },
];

interface HostEvent {
  readonly name: string;
  /** Resolves when the daemon has noticed it, so the checks can't pass too early. */
  happen(site: Site): Promise<unknown>;
  /** Whether the programs of the host end, with their connections. */
  readonly endsPrograms?: true;
  /** The paths whose open connections can't survive it. */
  readonly ends?: RegExp;
  /** For an event during which the daemon doesn't work: starts that time, which `happen` ends. */
  begin?(site: Site): unknown;
}

/** Resolves when the daemon has logged the text once more after the action. */
async function logs({ daemon }: Machine, text: string, action: () => unknown): Promise<void> {
  const from = daemon.log.length;
  await action();
  await eventually(`the daemon logs "${text}"`, () => daemon.log.includes(text, from));
}

const MOVED = "overlays use this host's current address";
const LOST = "this host no longer has";

const EVENTS: readonly HostEvent[] = [
  { name: "the IPv4 address changes", happen: ({ here }) => logs(here, MOVED, () => here.renumber(4)) },
  { name: "the IPv6 address changes", happen: ({ here }) => logs(here, MOVED, () => here.renumber(6)) },
  {
    name: "the VPN restarts",
    async happen({ here, manager }) {
      // A host whose address wasn't chosen by an administrator switches to that of its default route in the meantime.
      await logs(here, here === manager ? LOST : MOVED, () => here.host.ip("link del up0"));
      await here.plugUnderlay();
    },
  },
  {
    name: "the uplinks go down and return",
    // The kernel forgets masqueraded connections when their interface goes down.
    ends: /^(bridged|overlay): here > neighbor/,
    async happen({ here }) {
      await logs(here, MOVED, () => here.disable());
      await logs(here, MOVED, () => here.configure());
    },
  },
  {
    name: "the hosts give up their neighbours",
    // As after an outage between them, which would have to last up to a minute.
    happen: ({ here, there }) => Promise.all([here.failNextHops(), there.failNextHops()]),
  },
  { name: "the daemon is killed", begin: ({ here }) => here.daemon.killWeft(), happen: ({ here }) => here.daemon.start() },
  {
    name: "the daemon hangs",
    begin: ({ here }) => here.daemon.hang(),
    async happen({ here: { daemon } }) {
      daemon.resume();
      await daemon.must("info");
    },
  },
  { name: "the daemon is restarted", begin: ({ here }) => here.daemon.sigterm(), happen: ({ here }) => here.daemon.start() },
  { name: "the daemon is replaced", happen: ({ here }) => here.daemon.replace() },
  {
    name: "the workers crash",
    happen: ({ here }) => logs(here, "worker was started again", () => process.kill(here.daemon.pid, "SIGWINCH")),
  },
  { name: "the engine traps", happen: ({ here }) => logs(here, "the engine trapped", () => here.daemon.trap()) },
  {
    name: "the firewall is flushed",
    // Twice, as by `systemctl restart nftables`. The rules are then missing for a whole second.
    async happen({ here }) {
      for (const _ of [1, 2]) await logs(here, "restoring it", () => here.host.must(["nft", "flush ruleset"]));
    },
  },
  { name: "the host reboots", happen: ({ here }) => here.reboot(), endsPrograms: true },
];

/** How long a path may take to work again. */
const RECOVERY_MS = 30_000;

/** How much of each daemon's log a failure shows. */
const LOG_BYTES = 3000;

const words = (text: string): string[] => text.split(" ").filter(Boolean);
const machineOf = ({ here, there }: Site, end: End): Machine => (end === "there" ? there : here);
const endsOf = ({ sandboxes }: Kind): End[] => Object.keys(sandboxes) as End[];

async function create(all: Site, kind: Kind, row: number): Promise<void> {
  const { name, network, service, sandboxes } = kind;
  const creator = ("there" in sandboxes ? all.manager : all.here).daemon;
  const [length4, length6] = network.includes("routed") ? [16, 56] : [24, 64];
  const subnets = network.includes("--subnet") ? "" : `--subnet 10.${80 + row}.0.0/${length4} --subnet fd${80 + row}::/${length6}`;
  await creator.must("network", "create", "--ipv6", ...words(`${network} ${subnets}`), name);
  if (service !== undefined) {
    await creator.must("network", "create", "--ipv6", "--ingress", ...words(PLAIN_OVERLAY), "ingress");
    await creator.must("service", "create", "--network", name, ...words(service), name);
  }
  for (const end of endsOf(kind)) {
    const { daemon } = machineOf(all, end);
    const inspect = [service === undefined ? "network" : "service", "inspect", name];
    await eventually(`${end} knows ${name}`, async () => (await daemon.cli(inspect)).code === 0);
    await daemon.must("sandbox", "create", "--network", name, ...words(sandboxes[end]!), `${name}-${end}`);
  }
}

/** The neighbour is the router of the networks on its LAN. */
async function routeLan({ here }: Site): Promise<void> {
  const commands = KINDS.flatMap(({ network }) =>
    [...network.matchAll(/--gateway (\S+)/g)].map(
      ([, one]) => `address replace ${one}/${one!.includes(":") ? 64 : 24} dev ${/parent=(\S+)/.exec(network)![1]} nodad`,
    ),
  );
  await here.neighbor.ip(commands.join("\n"));
}

const hostOf = async (all: Site, { name }: Kind, end: End): Promise<Host> =>
  end === "neighbor" ? all.here.neighbor : await machineOf(all, end).daemon.enter(`${name}-${end}`);

async function addressOf(all: Site, { name }: Kind, target: Target, family: Family): Promise<string> {
  if (target === "neighbor" || target === "port") return addressIn(LAN, family, target === "port" ? 2 : 1);
  if (target === "vip") {
    const [{ Endpoint }] = await all.here.daemon.json("service", "inspect", name);
    const vips = Endpoint.VirtualIPs.find(({ Network }: { Network: string }) => Network === name);
    return vips[family === 4 ? "Addr" : "Addr6"].split("/")[0];
  }
  const [{ NetworkSettings }] = await machineOf(all, target).daemon.json("sandbox", "inspect", `${name}-${target}`);
  return NetworkSettings.Networks[name][family === 4 ? "IPAddress" : "GlobalIPv6Address"];
}

interface Path {
  readonly name: string;
  readonly from: Host;
  readonly address: string;
  readonly port: number;
  readonly inOutage?: "open" | "new" | undefined;
}

async function pathsOf(all: Site, kind: Kind): Promise<Path[]> {
  const paths = kind.paths.flatMap((path) =>
    FAMILIES.map(async (family): Promise<Path> => {
      const [from, to] = path.split(" > ") as [End, Target];
      return {
        ...{ name: `${kind.name}: ${path}, IPv${family}`, port: to === "port" ? kind.port! : TALKER_PORT, inOutage: kind.inOutage[path] },
        ...{ from: await hostOf(all, kind, from), address: await addressOf(all, kind, to, family) },
      };
    }),
  );
  return await Promise.all(paths);
}

/** From a sandbox on the default network here to the first sandbox of each kind. */
async function closedPathsOf(all: Site, kind: Kind): Promise<Path[]> {
  const from = await all.here.daemon.enter("stranger");
  const paths = FAMILIES.map(async (family): Promise<Path> => {
    const address = await addressOf(all, kind, "here", family);
    return { name: `${kind.name}: stranger > here, IPv${family}`, from, address, port: TALKER_PORT };
  });
  return await Promise.all(paths);
}

/** Repeats the attempt until it works, and returns the last failure if it doesn't. */
async function patiently(attempt: () => Promise<Failure>): Promise<Failure> {
  let failure: Failure = null;
  const isOver = async (): Promise<boolean> => {
    failure = await attempt();
    return failure === null;
  };
  await eventually("it works", isOver, RECOVERY_MS).catch(() => {});
  return failure;
}

/** Returns the paths on which the check fails. */
async function failing(paths: readonly Path[], what: string, check: (path: Path) => Promise<Failure>): Promise<string[]> {
  const errors = await Promise.all(paths.map(check));
  return paths.flatMap(({ name }, at) => (errors[at] === null ? [] : `${name}, ${what}: ${errors[at]}`));
}

/** Defines the tests, for events on a host with this role. */
export function hostEventTests(role: "worker" | "manager", fastPath: boolean): void {
  const lab = new Lab();
  let all: Site;
  let talker: Talker;
  let [paths, closed]: Path[][] = [[], []];

  async function startPrograms(): Promise<void> {
    await routeLan(all);
    talker = new Talker(lab, all.link);
    const sandboxes = await Promise.all(KINDS.flatMap((kind) => endsOf(kind).map((end) => hostOf(all, kind, end))));
    for (const host of [all.here.neighbor, ...sandboxes]) expect(await talker.serve(host)).toBeNull();
    paths = (await Promise.all(KINDS.map((kind) => pathsOf(all, kind)))).flat();
    closed = (await Promise.all(KINDS.map((kind) => closedPathsOf(all, kind)))).flat();
    for (const { name, from, address } of closed) await talker.pester(name, from, address);
  }

  /** Replaces the busy connections, so one event's damage isn't blamed on the next. */
  const connect = (): Promise<string[]> =>
    failing(paths!, "new connection", ({ name, from, address, port }) => patiently(() => talker.talk(name, from, address, port, BRIEF_S)));

  /** Checks the time in which the daemon doesn't work. No path may do more than its row says, as the engine judges the rest. */
  async function duringOutage(): Promise<string[]> {
    const isKernels = ({ inOutage }: Path): boolean => fastPath && inOutage !== undefined;
    const isOpen = (path: Path): boolean => isKernels(path) && path.inOutage === "new";
    const call = ({ from, address, port }: Path): Promise<Failure> => talker.call(from, address, port, BRIEF_S);
    const refused = await failing(paths!.filter(isOpen), "new connection in the outage", (path) => patiently(() => call(path)));
    const accepted = await failing(
      paths!.filter((path) => !isOpen(path)),
      "new connection in the outage",
      async (path) => ((await call(path)) === null ? "it works" : null),
    );
    // By now, and after two more rounds, flows to other hosts have outlasted their leases.
    const stalled = await failing(paths!.filter(isKernels), "open connection in the outage", ({ name }) =>
      patiently(async () => (await talker.goesOn(name, BRIEF_S)) ?? (await talker.goesOn(name, BRIEF_S))),
    );
    return [...refused, ...accepted, ...stalled];
  }

  beforeAll(async () => {
    all = await site(lab, role, fastPath ? [] : ["--set", "datapath.kernel=false"]);
    for (const [row, kind] of KINDS.entries()) await create(all, kind, row);
    await all.here.daemon.must("network", "create", "--ipv6", "strangers");
    await all.here.daemon.must("sandbox", "create", "--network", "strangers", "stranger");
    await startPrograms();
    expect(await connect()).toEqual([]);
  });
  afterAll(() => lab.dispose());

  test("the fast path is as the settings say", async () => {
    const isUsed = async (): Promise<boolean> => (await all.here.daemon.figures()).counters["kernel-forwarded"]! > 0n;
    if (fastPath) await eventually("the kernel forwards packets", isUsed);
    else expect(await isUsed()).toBe(false);
  });

  test.each(EVENTS.map((event) => [event.name, event] as const))("%s", async (_, { begin, happen, endsPrograms, ends }) => {
    if (endsPrograms) await talker.end();
    await begin?.(all);
    const inOutage = begin === undefined ? [] : await duringOutage();
    await happen(all);
    if (endsPrograms) await startPrograms();
    const surviving = endsPrograms ? [] : paths!.filter(({ name }) => !ends?.test(name));
    const broken = await failing(surviving, "open connection", ({ name }) => patiently(() => talker.goesOn(name, BRIEF_S)));
    const refused = await connect();
    const leaks = await failing(closed!, "isolation", ({ name }) => talker.isUnheard(name));
    const errors = [...inOutage, ...broken, ...refused, ...leaks];
    if (errors.length > 0) for (const { name, daemon } of [all.here, all.there]) console.error(name, daemon.log.slice(-LOG_BYTES));
    expect(errors).toEqual([]);
  });
}
