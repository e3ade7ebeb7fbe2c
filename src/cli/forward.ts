// weft forward: lets programs and browsers on this computer reach a network, and takes a service's connections. src/forward/protocol.ts
// shows the processes.
import { isIP } from "node:net";
import type { Command } from "commander";
import { forbidden, WeftError } from "../base/errors.ts";
import { printableInLine } from "../base/text-output.ts";
import { isPlainName, type SessionRequest, userNameFor } from "../forward/grant.ts";
import { refuseAirPlay } from "../forward/laptop/airplay.ts";
import { Dialer } from "../forward/laptop/dialer.ts";
import { grantedText, notGranted, outsideText } from "../forward/laptop/failures.ts";
import { Link } from "../forward/laptop/link.ts";
import { type Login, loginWith } from "../forward/laptop/login.ts";
import { forwardPort, type Listening } from "../forward/laptop/ports.ts";
import { refuseLoops, server, withPorts } from "../forward/laptop/serving.ts";
import { findName, listSites, siteUrl } from "../forward/laptop/sites.ts";
import { checkTogether, type PortPair, parseForward, parseServe, suggestedPair, targetText } from "../forward/laptop/specs.ts";
import { serveWeb, WEB_PORT } from "../forward/laptop/web.ts";
import { refuseAmbiguous, withoutProject } from "../forward/projects.ts";
import { withoutNetwork } from "../forward/protocol.ts";
import { isGranted, portsText } from "../forward/targets.ts";
import { loginOf } from "../remote/host.ts";
import { accountName } from "../system/account.ts";
import { missingNewline } from "./appended.ts";
import { addCommand, collect, integer } from "./command.ts";
import { UsageError } from "./errors.ts";
import { requireWholeWeft } from "./remote.ts";
import type { CliRun, CliSession } from "./session.ts";

interface Flags {
  readonly serve?: readonly string[];
  readonly port?: number;
  readonly hosts?: boolean;
}

interface Wanted {
  readonly network: string;
  readonly forwarded: readonly PortPair[];
  readonly served: readonly PortPair[];
  readonly webPort: number | undefined;
}

const SITES_MAX = 20;

const hostsFile = (env: CliRun["env"]): string =>
  process.platform === "win32" ? `${env.SystemRoot}\\System32\\drivers\\etc\\hosts` : "/etc/hosts";

function loginFor({ remote, options, sshOptions, host }: CliSession, request: SessionRequest): Login {
  if (remote === null) requireWholeWeft();
  const words = options.socket ? ["--socket", options.socket] : [];
  return loginWith({ remote, ssh: sshOptions, words, request, print: (text) => void host.stderr.write(text) });
}

/** Browsers and curl resolve .localhost names themselves, and most systems don't. */
const forOtherPrograms = (pair: PortPair): string =>
  `These URLs are for browsers and curl. For Node or Python, add a port: ${pair.local === pair.port ? "" : `${pair.local}:`}${targetText(pair)}\n`;

function printSummary(session: CliSession, link: Link, { forwarded, served }: Wanted, webPort: number): void {
  const { user, sandbox, network, names, targets } = link.hello;
  const sites = listSites(names, network, webPort, forwarded);
  const proxy = `localhost:${webPort}`;
  const pair = ({ name, port, local }: PortPair) => ({ Name: name, Port: port, LocalPort: local });
  const document = {
    ...{ Network: network, Host: link.host, User: user, Sandbox: sandbox, Proxy: proxy },
    Sites: sites.map(({ name, port, url }) => ({ Name: name, Port: port, URL: url })),
    ...{ Ports: forwarded.map(pair), Served: served.map(pair) },
    ...(targets && { Targets: targets.map(portsText) }),
  };
  session.printObject(document, () => {
    const rows = [
      ...sites.slice(0, SITES_MAX).map(({ name, url }) => [name, url] as const),
      ...(sites.length > SITES_MAX ? [[`${sites.length - SITES_MAX} more`, `http://${proxy}`] as const] : []),
      ...(sites.length === 0 && targets === undefined ? [["any site", siteUrl("PORT.NAME", network, webPort)] as const] : []),
      ...forwarded.map(({ name, local }) => [name, `localhost:${local}`] as const),
    ];
    const width = Math.max(...rows.map(([name]) => name.length));
    const example = `http://${sites[0]?.name ?? "NAME"}.${network}:${sites[0]?.port ?? "PORT"}`;
    return [
      `Connected to ${network} on ${link.host} as ${user}.\n`,
      ...(targets === undefined ? [] : [`Your grant allows ${grantedText(link.hello)}.\n`]),
      ...rows.map(([name, place]) => `  ${name.padEnd(width)}  ${place}\n`),
      ...sites.slice(0, 1).map(suggestedPair).map(forOtherPrograms),
      `Proxy for names such as ${example}: ${proxy}, or http://${proxy}/proxy.pac\n`,
    ].join("");
  });
  const isListed = (name: string): boolean => findName(names, network, name.replace(/^tasks\./, "")) !== undefined || isIP(name) !== 0;
  const warningOf = (pair: PortPair): string | null =>
    outsideText(link, pair) ?? (isListed(pair.name) ? null : `no sandbox or service on network ${network} is called ${pair.name} yet`);
  session.reportWarnings([...new Set(forwarded.flatMap((pair) => warningOf(pair) ?? []))]);
}

async function forward(session: CliSession, wanted: Wanted): Promise<void> {
  const { network, forwarded } = wanted;
  const signal = session.host.interrupted();
  const say = (text: string): void => {
    if (!session.quiet) session.host.stderr.write(`${new Date().toTimeString().slice(0, 8)} ${printableInLine(text)}\n`);
  };
  const account = session.host.env.SUDO_USER || (accountName() ?? "");
  const request = { user: userNameFor(account), network, service: wanted.served[0]?.name ?? null };
  const place = { host: session.remote?.name ?? "this host", sshLogin: session.remote && loginOf(session.remote) };
  const link = new Link({ ...place, login: loginFor(session, request), say, signal });
  const dialer = new Dialer(link, say);
  const listening: Listening[] = [];
  try {
    // Before the login, which may ask for a password.
    for (const pair of forwarded) listening.push(await forwardPort(dialer, pair));
    const web = await serveWeb(link, dialer, wanted.webPort);
    listening.push(web);
    await link.open();
    if (link.hello.servedByOther !== null) throw forbidden(link.hello.servedByOther);
    const served = withPorts(wanted.served, link.hello);
    const bound = forwarded.map((pair, at) => ({ ...pair, local: listening[at]!.port }));
    checkTogether(bound, served, web.port);
    if (session.remote === null) refuseLoops(served, link.hello);
    session.reportWarnings(link.hello.warnings ?? []);
    const { names, targets } = link.hello;
    for (const { name } of forwarded) refuseAmbiguous(names, withoutNetwork(name, network));
    const refused = targets && forwarded.find(({ name, port }) => !isGranted(targets, withoutNetwork(name, network), port));
    if (refused !== undefined) throw forbidden(notGranted(link.hello, refused));
    await refuseAirPlay(served);
    printSummary(session, link, { ...wanted, forwarded: bound, served }, web.port);
    if (served.length > 0) link.on("session", server(link, served, say));
    await link.keep();
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    for (const one of listening) one.close();
    await link.close();
  }
}

function printHosts(session: CliSession, { network, forwarded }: Wanted): void {
  const named = forwarded.filter(({ name }) => !isIP(name)).map((pair) => ({ ...pair, name: withoutNetwork(pair.name, network) }));
  if (named.length === 0) throw new UsageError("--hosts prints a line for each forwarded name: add one, as in db:5432");
  // All names get the same address, so a client of such a name would reach whatever has its usual port here.
  const moved = named.filter(({ port, local }) => port !== local);
  const names = new Set(named.map(({ name }) => name).filter((name) => !moved.some((pair) => pair.name === name)));
  const lines = [...names].map((name) => `127.0.0.1 ${name}.${network} ${name}`);
  session.printObject({ Lines: lines }, () => missingNewline(hostsFile(session.host.env)) + lines.map((line) => `${line}\n`).join(""));
  session.reportWarnings(
    moved.map(
      ({ name, port }) => `${name} gets no hosts entry, because it isn't forwarded to local port ${port}: use localhost and its local port`,
    ),
  );
}

function wantedOf([network = "", ...ports]: readonly string[], { serve: serves = [], port }: Flags): Wanted {
  if (!isPlainName(network))
    throw new UsageError(
      `invalid network ${JSON.stringify(network)}: its name comes before the ports, as in \`weft forward shop db:5432\``,
    );
  const plain = (words: readonly string[]): string[] => words.map((word) => withoutProject(word, [network]));
  try {
    const wanted = { network, forwarded: plain(ports).map(parseForward), served: plain(serves).map(parseServe), webPort: port };
    checkTogether(wanted.forwarded, wanted.served, port);
    return wanted;
  } catch (error) {
    throw error instanceof WeftError ? new UsageError(error.message) : error;
  }
}

export function register(program: Command, host: CliRun): void {
  addCommand<Flags>(program, host, {
    usage: "forward <network> [[local:]name:port...]",
    summary: "Reach a network's services from this computer, or redirect a service to it",
    examples: [
      "weft forward -H db-1 shop                         # sites at http://web.shop.localhost:9480, until ctrl-c",
      "weft forward -H db-1 shop db:5432                 # and the database at localhost:5432",
      "weft forward shop 15432:db:5432 0:cache:6379      # on a different local port, and on any free one",
      "weft forward -H db-1 shop --serve api             # redirects api to the same port on this computer",
      "weft forward -H db-1 shop --serve api:3000:4000   # redirects api:3000 to localhost:4000",
      "weft forward shop db:5432 --hosts                 # lines for the hosts file, for psql -h db.shop",
    ],
    isLocal: true,
    remote: "own",
    async run(session, args, flags) {
      const wanted = wantedOf(args, flags);
      if (flags.hosts) printHosts(session, wanted);
      else await forward(session, wanted);
    },
  })
    .option("--serve <service[:port[:local]]>", "redirect the service's new connections to a program on this computer; repeatable", collect)
    .option("--port <port>", `port for browsers and proxy clients (default: ${WEB_PORT}; 0: any free port)`, integer("--port", 0, 65535))
    .option("--hosts", "only print hosts file entries that point the forwarded names to this computer");
}
