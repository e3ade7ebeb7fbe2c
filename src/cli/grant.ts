// weft grant: prints a line for authorized_keys that allows only `weft forward`, and ends the sessions of a user. Weft stores no grants and
// never writes that file, so sshd alone decides who may log in.
import { existsSync, readFileSync } from "node:fs";
import { homedir, hostname } from "node:os";
import { join, resolve } from "node:path";
import type { Command } from "commander";
import { notFound, WeftError } from "../base/errors.ts";
import { readUpTo } from "../base/limited-input.ts";
import { IS_ROOTLESS } from "../base/platform.ts";
import { DEFAULT_SOCKET } from "../config/socket.ts";
import { type Grant, grantCommand, grantLine, isPlainName, isUserName, looksLikeKey, publicKey, userNameFor } from "../forward/grant.ts";
import { noteEnd } from "../forward/host/endings.ts";
import { endSession, isTaken, namesOn, sessionsOf, takenError, usableNetwork } from "../forward/host/sandbox.ts";
import { usableService } from "../forward/host/served.ts";
import { tryGrant } from "../forward/host/trial.ts";
import { refuseAmbiguous, withoutProject } from "../forward/projects.ts";
import type { Name, PortsOf } from "../forward/protocol.ts";
import { egressWord, holderOf, parseTarget, portsText, targetsOn } from "../forward/targets.ts";
import { readEgress } from "../policy/words.ts";
import { programPath, rerunAsRoot } from "../remote/sudo.ts";
import { missingNewline } from "./appended.ts";
import { callersPath } from "./callers-files.ts";
import { addCommand, collectList } from "./command.ts";
import { UsageError } from "./errors.ts";
import { requireWholeWeft, runElsewhere } from "./remote.ts";
import type { CliRun, CliSession } from "./session.ts";
import { textIn } from "./text-file.ts";
import { userOf } from "./user.ts";

interface Flags {
  readonly network?: readonly string[];
  readonly serve?: readonly string[];
  readonly to?: readonly string[];
  readonly key?: string;
  readonly end?: boolean;
}

const KEY_BYTES_MAX = 64 * 1024;

async function readKey({ host }: CliSession, given: string): Promise<string> {
  if (looksLikeKey(given)) return publicKey(given, "--key");
  let bytes: Buffer | null;
  try {
    bytes = given === "-" ? await host.readInput(KEY_BYTES_MAX) : readUpTo(callersPath(given), KEY_BYTES_MAX);
  } catch (error) {
    throw new UsageError(
      `cannot read ${given}: ${(error as NodeJS.ErrnoException).code}: --key takes a .pub file, its text, or - for standard input`,
    );
  }
  const source = given === "-" ? "standard input" : given;
  if (bytes === null)
    throw new UsageError(`${source} has more than ${KEY_BYTES_MAX} bytes, which is too large for a key: --key takes a .pub file`);
  return publicKey(textIn(source, bytes), source);
}

/** Returns the authorized_keys of the account that has called this command, perhaps through sudo. */
function keysFile(sudoUser: string | undefined): string | null {
  try {
    return join(sudoUser === undefined ? homedir() : (userOf(sudoUser).home ?? ""), ".ssh", "authorized_keys");
  } catch {
    return null;
  }
}

/** sshd uses the first line with a key, so one that is appended would have no effect. */
function warnIfKnown(session: CliSession, key: string, path: string | null): void {
  if (path === null || !existsSync(path)) return;
  const lines = readFileSync(path, "utf8").split("\n");
  const at = lines.findIndex((line) => !line.trimStart().startsWith("#") && line.includes(key.split(" ")[1]!));
  if (at >= 0) session.reportWarnings([`line ${at + 1} of ${path} already has this key, and sshd only uses the first: delete that line`]);
}

/** Throws if a target or a network would have no effect. `names`: by network. */
function checkTargets({ networks, services, targets = [] }: Grant, names: ReadonlyMap<string, readonly Name[]>): void {
  const isOn = (network: string, target: PortsOf): boolean =>
    targetsOn(network, [target], networks).some(({ name }) => holderOf(names.get(network)!, name) !== undefined);
  const unknown = targets.find((target) => !networks.some((network) => isOn(network, target)));
  if (unknown !== undefined)
    throw notFound(
      `--to ${portsText(unknown)}: no sandbox or service on network ${networks.join(" or ")} has this name: start it first, or correct the name`,
    );
  for (const [network, all] of names) for (const { name } of targetsOn(network, targets, networks)) refuseAmbiguous(all, name);
  const isUsed = (network: string): boolean =>
    targets.some((target) => isOn(network, target)) || services.some((name) => holderOf(names.get(network)!, name.toLowerCase()));
  const unused = targets.length === 0 ? undefined : networks.find((network) => !isUsed(network));
  if (unused !== undefined) throw notFound(`no --to names anything on network ${unused}: add one, or leave out --network ${unused}`);
}

/** Throws if an allowlist can't contain the network's names, so every session would fail. */
function checkZone(zone: string, targets: readonly PortsOf[] = []): void {
  try {
    readEgress(targets.map((target) => egressWord(target, zone)));
  } catch {
    throw new UsageError(`--to needs a network whose name is valid in DNS, and ${zone} isn't: create it with a name such as shop`);
  }
}

/** A session keeps the rights with which it started. */
async function warnIfConnected(session: CliSession, user: string): Promise<void> {
  if ((await sessionsOf(session.client, user)).length > 0)
    session.reportWarnings([`${user}'s open sessions keep their rights: replace the line, and then run \`weft grant --end ${user}\``]);
}

async function printGrant(session: CliSession, grant: Grant, key: string): Promise<void> {
  const { client, socketPath, host } = session;
  const byNetwork = new Map<string, readonly Name[]>();
  for (const network of grant.networks) {
    const { id, name: zone } = await usableNetwork(client, network, true);
    const names = await namesOn(client, id);
    if (isTaken(grant.user, names)) throw takenError(grant.user, network);
    checkZone(zone, grant.targets);
    byNetwork.set(network, names);
  }
  const all = [...byNetwork.values()].flat();
  for (const service of grant.services) await usableService(client, service, all, grant.networks.join(" or "));
  checkTargets(grant, byNetwork);
  const sudoUser = host.env.SUDO_USER === "root" || IS_ROOTLESS ? undefined : host.env.SUDO_USER;
  const place = {
    program: programPath(),
    socket: socketPath === DEFAULT_SOCKET ? null : resolve(socketPath),
    needsSudo: sudoUser !== undefined,
  };
  const line = grantLine(grant, key, place);
  if (sudoUser !== undefined) session.reportWarnings(await tryGrant(grantCommand(grant, place), sudoUser, host.env));
  warnIfKnown(session, key, keysFile(sudoUser));
  if (grant.targets !== undefined) await warnIfConnected(session, grant.user);
  const document = {
    Name: grant.user,
    Networks: grant.networks,
    Services: grant.services,
    Targets: (grant.targets ?? []).map(portsText),
    Line: line,
  };
  session.printObject(document, () => `${missingNewline(keysFile(sudoUser))}${line}\n`);
  if (!session.quiet) session.report(`add this line to ${keysFile(sudoUser) ?? "your authorized_keys"} on ${hostname()}`);
}

async function endSessions(session: CliSession, user: string): Promise<void> {
  noteEnd((await session.client.call("node", "Info", {})).stateDir, user);
  const sessions = await sessionsOf(session.client, user);
  await Promise.all(sessions.map((sandbox) => endSession(session.client, sandbox)));
  const names = sessions.map(({ name }) => name);
  session.printObject({ Name: user, Ended: names }, () => names.map((name) => `${name}\n`).join(""));
  if (names.length === 0 && !session.quiet) session.report(`${user} has no session on this host`);
}

function checkedTargets(words: readonly string[]): PortsOf[] {
  try {
    // An empty variable in a script mustn't grant the whole network.
    return [...new Set(words.length === 0 ? [""] : words)].map(parseTarget);
  } catch (error) {
    throw error instanceof WeftError ? new UsageError(error.message) : error;
  }
}

function checkedGrant(user: string, { network: networks = [], serve = [], to: given }: Flags): Grant {
  if (networks.length === 0) throw new UsageError("a grant needs a network: add --network");
  const plain = (words: readonly string[]): string[] => words.map((word) => withoutProject(word, networks));
  const [services, to] = [plain(serve), given && plain(given)];
  const special = [...networks, ...services].find((name) => !isPlainName(name));
  if (special !== undefined)
    throw new UsageError(`invalid name ${JSON.stringify(special)}: --network and --serve take names, without ports`);
  return { user, networks: [...new Set(networks)], services: [...new Set(services)], ...(to && { targets: checkedTargets(to) }) };
}

/** Does the work as root on the daemon's host, where this command may have to run again with these words. */
async function onHost(session: CliSession, words: readonly string[], work: () => Promise<void>): Promise<void> {
  if (session.remote === null) requireWholeWeft();
  const asRoot = session.remote === null ? await rerunAsRoot(session.socketPath, words) : null;
  const ended = asRoot ?? (await runElsewhere(session, {}, words));
  if (ended === null) await work();
  else session.host.exitCode = ended;
}

async function run(session: CliSession, user: string, flags: Flags): Promise<void> {
  if (!isUserName(user))
    throw new UsageError(
      `invalid name ${JSON.stringify(user)}: use up to 32 lowercase letters, digits and dashes, as in ${userNameFor(user)}`,
    );
  if (flags.end) {
    if ((flags.key ?? flags.network ?? flags.serve ?? flags.to) !== undefined)
      throw new UsageError("--end ends all of a user's sessions: leave out the other options");
    return await onHost(session, session.host.words, () => endSessions(session, user));
  }
  const grant = checkedGrant(user, flags);
  if (flags.key === undefined) throw new UsageError(`a grant needs ${user}'s public key: add --key with a file such as id_ed25519.pub`);
  const key = await readKey(session, flags.key);
  // The key's file is this computer's and this user's, but the line depends on the host.
  const words = session.host.words.map((word, at, all) =>
    word.startsWith("--key=") ? `--key=${key}` : all[at - 1] === "--key" ? key : word,
  );
  await onHost(session, words, () => printGrant(session, grant, key));
}

export function register(program: Command, host: CliRun): void {
  addCommand<Flags>(program, host, {
    usage: "grant <name>",
    summary: "Let a teammate use `weft forward`, and nothing else: prints a line for authorized_keys",
    examples: [
      "weft grant anna --network shop --key anna.pub >> ~/.ssh/authorized_keys",
      "weft grant cleo --network shop --to db:5432 --key cleo.pub   # may only reach the database",
      "weft grant ben --network shop --serve web --key ben.pub      # may also redirect web to their computer",
      "weft grant --end anna                                        # after deleting the line",
    ],
    remote: "own",
    run: (session, [name], flags) => run(session, name!, flags),
  })
    .option("--network <name>", "a network that the teammate may reach; repeatable", collectList)
    .option("--to <name[:port]>", "a sandbox or service that the teammate may reach, instead of all; repeatable", collectList)
    .option("--serve <service>", "a service that the teammate may redirect to their computer; repeatable", collectList)
    .option("--key <file>", "the teammate's public ssh key: a file, its text, or - for standard input")
    .option("--end", "end the user's sessions on this host");
}
