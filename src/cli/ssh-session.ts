// weft ssh-session: what `weft forward` starts on the host. Creates the laptop's sandbox, runs the forwarder in it with this process's
// input and output, and removes the sandbox afterwards. With --as, it is the command of a grant, and the client's request comes from sshd.
import { readFileSync } from "node:fs";
import { Socket } from "node:net";
import { constants, hostname } from "node:os";
import { resolve } from "node:path";
import type { Command } from "commander";
import type { ApiClient } from "../api/client.ts";
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import { FORWARDER_PATH } from "../base/paths.ts";
import { IS_ROOTLESS } from "../base/platform.ts";
import { grantedRequest, isUserName, type SessionRequest, TRIAL } from "../forward/grant.ts";
import { answerForwarder } from "../forward/host/answers.ts";
import { Diversions } from "../forward/host/diversions.ts";
import { isLoginEnded } from "../forward/host/endings.ts";
import {
  isTaken,
  nameFor,
  namesOn,
  openSandbox,
  otherNetworks,
  reachable,
  removeSession,
  takenError,
  usableNetwork,
} from "../forward/host/sandbox.ts";
import { leftElsewhere, leftUdp, type Served, servedByOther, servedHere, servingFacts, usableService } from "../forward/host/served.ts";
import { whenPossible } from "../forward/host/waiting.ts";
import { END_SIGNAL, type Hello, type Name, SESSION_COMMAND, WAIT_OPTION } from "../forward/protocol.ts";
import { parseTarget, visibleNames } from "../forward/targets.ts";
import { openChannel, processOf, runProcess } from "../netns/process.ts";
import { SshError } from "../remote/errors.ts";
import { EXIT_REFUSED } from "../remote/exit-codes.ts";
import { lendStreams } from "../remote/session-streams.ts";
import { isClosed, rerunAsRoot } from "../remote/sudo.ts";
import { addCommand, collect } from "./command.ts";
import { sandboxEnvironment } from "./environment.ts";
import { UsageError } from "./errors.ts";
import { identity } from "./process.ts";
import { requireWholeWeft } from "./remote.ts";
import type { CliRun, CliSession } from "./session.ts";

interface Flags {
  readonly as?: string;
  readonly network?: readonly string[];
  readonly serve?: readonly string[];
  readonly to?: readonly string[];
  readonly wait?: boolean;
  readonly origin?: string;
}

/** An id that Debian reserves and no account has. As `nobody`, the forwarder could be traced by every other program of that user. */
const FORWARDER_ID = 65_533;

/** A daemon without root may have only one user. */
const hasId = (map: string): boolean =>
  readFileSync(`/proc/self/${map}`, "utf8")
    .split("\n")
    .map((line) => line.trim().split(/\s+/).map(Number))
    .some(([first = 0, , count = 0]) => first <= FORWARDER_ID && FORWARDER_ID < first + count);

/**
 * Reports whether `endSession` has ended the forwarder. Weft and Node may be installed where only root can read, so the forwarder gets its
 * code in a variable, and Node by the link in /proc.
 */
async function runForwarder(session: CliSession, sandbox: Sandbox__Output, hello: Hello, diversions: Diversions | null): Promise<boolean> {
  const { client } = session;
  const [near, far] = openChannel();
  const channel = new Socket({ fd: near }).on("error", () => {});
  // The forwarder ends when its channel does.
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.on(signal, () => channel.destroy());
  const hasOwnUser = !IS_ROOTLESS || (hasId("uid_map") && hasId("gid_map"));
  // Not the hostname: systemd allows no UTS namespace in a session that the daemon has started.
  const { files = [] } = identity(sandbox);
  try {
    const { code, signal } = await runProcess({
      ...{ namespacePath: sandbox.namespacePath, files, hidden: [resolve(session.socketPath)], input: true, channel: far },
      ...(hasOwnUser && { user: { uid: FORWARDER_ID, gid: FORWARDER_ID } }),
      argv: ["/proc/self/exe", "--use-openssl-ca", "-e", "eval(process.env.WEFT_FORWARDER)"],
      env: { ...sandboxEnvironment(sandbox), WEFT_FORWARDER: readFileSync(FORWARDER_PATH, "utf8") },
      onSpawn(pid) {
        // The daemon must know the process before the forwarder serves, or removing the sandbox wouldn't end it.
        client.call("sandbox", "Started", { sandbox: sandbox.id, process: processOf(pid), supervisor: processOf(process.pid) }).then(
          () => answerForwarder(channel, { client, hello, sandboxId: sandbox.id, diversions, host: hostname() }),
          () => channel.destroy(),
        );
      },
    });
    return code === EXIT_REFUSED || signal === constants.signals[END_SIGNAL];
  } finally {
    channel.destroy();
    await diversions?.end();
  }
}

/** The part of the hello that is about --serve. */
async function aboutServing(
  client: ApiClient,
  { served, diversions, sandbox, zone }: { served: Served; diversions: Diversions; sandbox: Sandbox__Output; zone: string },
  names: readonly Name[],
): Promise<Pick<Hello, "service" | "servedByOther" | "serving" | "warnings">> {
  // Only now does it have this session as a member.
  const service = served.isMember ? (await client.call("service", "Inspect", { service: served.service!.name })).service : null;
  const here = await servedHere(client, served, zone);
  const withheld = service?.diagnostics.filter(({ code, subject }) => code === "deploy-withheld" && subject === sandbox.name) ?? [];
  return {
    service: served.service?.name ?? served.name,
    servedByOther: (service && servedByOther(service, sandbox.id, hostname())) ?? (await diversions.takenByOther(here)),
    serving: servingFacts(served, names, here),
    warnings: [...withheld.map(({ message }) => message), ...leftUdp(served, here), ...leftElsewhere(served, names)],
  };
}

const NOT_PORTABLE =
  "a portable daemon can't serve `weft forward`, because the forwarder needs a network namespace: name a Linux host of its cluster with -H";

interface Circumstances {
  readonly isGrant: boolean;
  /** See `ORIGIN_LABEL`. */
  readonly origin: string;
  /** Only a laptop that has been connected asks for that. */
  readonly waits: boolean;
}

/** sshd sets both variables, and sudo changes them. So the login's first process passes the result on. */
const originOf = (env: CliRun["env"]): string => `${env.LOGNAME ?? process.getuid?.()}@${env.SSH_CONNECTION?.split(" ")[0] ?? "localhost"}`;

async function serve(session: CliSession, asked: SessionRequest, { isGrant, origin, waits }: Circumstances): Promise<void> {
  const { client } = session;
  const { stateDir, portable } = await client.call("node", "Info", {});
  if (portable) throw new SshError("refused", NOT_PORTABLE);
  const checkLogin = (): void => {
    if (isGrant && isLoginEnded(stateDir, asked.user))
      throw new SshError(
        "refused",
        `${asked.user}'s sessions on ${hostname()} were ended: close ssh's shared connection, and log in again`,
      );
  };
  checkLogin();
  const found = await usableNetwork(client, asked.network, isGrant);
  const [network, zone] = [nameFor(found, asked.network), found.name];
  const others = isGrant ? [] : await otherNetworks(client, found, asked.network);
  const names = await namesOn(client, zone);
  const allNames = others.length === 0 ? names : await namesOn(client, zone, ...others);
  const served = asked.service === null ? null : await usableService(client, asked.service, names, network, waits);
  const service = served?.isMember ? served.service!.name : null;
  if (isGrant && isTaken(asked.user, names)) throw takenError(asked.user, network);
  const user = isTaken(asked.user, allNames) ? `${asked.user}-laptop` : asked.user;
  const sandbox = await openSandbox(client, { ...asked, user, network: zone, others, service, serves: served?.key, origin }, isGrant);
  let isEnded = false;
  try {
    // `weft grant --end` may have listed the sessions just before this one existed.
    checkLogin();
    const diversions = served && new Diversions({ client, served, sandbox, zone, isGrant, host: hostname() });
    const { targets } = asked;
    const hello: Hello = {
      ...{ user, sandbox: sandbox.name, network, zone, service: null, servedByOther: null, takesAddresses: !isGrant },
      names: visibleNames(allNames, targets),
      otherZones: others,
      canWait: true,
      ...(!isGrant && { reachable: reachable(sandbox, [zone, ...others]) }),
      ...(served && diversions && (await aboutServing(client, { served, diversions, sandbox, zone }, names))),
      ...(targets && { targets, subnets: found.ipam.map(({ subnet }) => subnet) }),
    };
    isEnded = await runForwarder(session, sandbox, hello, diversions);
  } finally {
    // A daemon that isn't running removes the sandbox when it starts.
    await removeSession(client, sandbox).catch(() => {});
  }
  const cause = `by an administrator${served === null ? "" : " or by your next --serve"}`;
  if (isEnded) throw new SshError("refused", `session ${sandbox.name} was ended on ${hostname()}, ${cause}`);
}

/** Returns the session's exit code, or null if this process is root. Whoever may open the socket needs no sudo. */
async function runAsRoot({ client, socketPath }: CliSession, words: readonly string[], waits: boolean): Promise<number | null> {
  if (process.getuid?.() === 0) return null;
  if (!isClosed(socketPath)) {
    // Without a daemon, sudo wouldn't help.
    const reach = async (): Promise<void> => void (await client.call("node", "Version", {}));
    await (waits ? whenPossible(reach, undefined) : reach());
    try {
      return await lendStreams((path) => client.call("node", "StartSession", { socketPath: path, words: [...words] }));
    } catch {
      if ((await client.call("node", "Info", {})).portable) throw new SshError("refused", NOT_PORTABLE);
      // The running daemon may not see this login's /tmp.
    }
  }
  return await rerunAsRoot(socketPath, [SESSION_COMMAND, ...words]);
}

function requestOf([user, network, service]: readonly string[], flags: Flags, env: CliRun["env"]): SessionRequest {
  if (flags.as !== undefined) {
    const targets = flags.to?.map(parseTarget);
    const grant = { user: flags.as, networks: flags.network ?? [], services: flags.serve ?? [], ...(targets && { targets }) };
    if (!isUserName(grant.user) || grant.networks.length === 0)
      throw new UsageError("invalid grant: print its line again with `weft grant`");
    const request = grantedRequest(grant, env.SSH_ORIGINAL_COMMAND, hostname());
    if (typeof request === "string") throw new SshError("refused", request);
    return request;
  }
  if (user === undefined || network === undefined || !isUserName(user) || (flags.network ?? flags.serve ?? flags.to) !== undefined)
    throw new UsageError(`weft ${SESSION_COMMAND} is started by other commands: use \`weft forward\` or \`weft grant\``);
  return { user, network, service: service ?? null };
}

export function register(program: Command, host: CliRun): void {
  addCommand<Flags>(program, host, {
    usage: `${SESSION_COMMAND} [user] [network] [service]`,
    summary: "Serve a laptop over standard input and output; `weft forward` runs this on the host",
    examples: [`weft ${SESSION_COMMAND} anna shop`],
    remote: "ignored",
    async run(session, args, flags) {
      requireWholeWeft();
      if (flags.as !== undefined && host.env.SSH_ORIGINAL_COMMAND === TRIAL) return;
      const request = requestOf(args, flags, host.env);
      const waits = flags.as === undefined ? flags.wait : host.env.SSH_ORIGINAL_COMMAND?.endsWith(` ${WAIT_OPTION}`);
      const isGrant = flags.as !== undefined;
      const origin = isGrant ? "grant" : (flags.origin ?? originOf(host.env));
      const words = [...args, `--origin=${origin}`, ...(waits ? [WAIT_OPTION] : [])];
      // A grant's line has its own sudo, which keeps the client's request.
      const code = flags.as === undefined ? await runAsRoot(session, words, waits === true) : null;
      const start = (): Promise<void> => serve(session, request, { isGrant, origin, waits: waits === true });
      if (code === null) await (waits ? whenPossible(start, flags.as) : start());
      else host.exitCode = code;
    },
  })
    .option(WAIT_OPTION, "wait for the daemon, the network and the service")
    .option("--origin <account@address>", "where the login comes from (default: as sshd says)")
    .option("--as <name>", "the user of a grant")
    .option("--network <name>", "a network of the grant", collect)
    .option("--serve <service>", "a service of the grant", collect)
    .option("--to <name:port>", "a target of the grant", collect);
}
