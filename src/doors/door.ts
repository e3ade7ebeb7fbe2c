// One of this host's doors: a sandbox with Caddy, which is a member of a service `door`. It survives the daemon, as other programs do.
//
// A Caddy that has ended starts again in the same sandbox, which needs no manager. A new version of Caddy gets a second sandbox. When that
// serves, the first one drains and stops, while its answers tell clients to open new connections.

import { X509Certificate } from "node:crypto";
import { appendFileSync, existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { systemClock, systemTimers, waitUntil } from "../base/clock.ts";
import { orNull, unavailable } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { command, remedy, say } from "../base/phrase.ts";
import { withReserve } from "../base/reserve.ts";
import { shortId } from "../base/text.ts";
import { sandboxExitPath, sandboxLogPath } from "../config/defaults.ts";
import type { CnmController } from "../controller/controller.ts";
import type { LimitedCaller } from "../controller/plan/site-callers.ts";
import { ADDRESSES_PER_DOOR } from "../controller/state/door-addresses.ts";
import { bareAddress } from "../net/text.ts";
import { isWorking, processOf, SANDBOX_ID_VARIABLE } from "../netns/process.ts";
import type { ProgramHost } from "../netns/programs.ts";
import { inScope } from "../netns/scope.ts";
import { type Detached, type ShimFailure, startShim } from "../netns/shim.ts";
import type { Native } from "../ports/native.ts";
import { HTTP_PORT, HTTPS_PORT } from "../records/domains.ts";
import { DOOR, DOOR_LABELS, isDoor } from "../records/doors.ts";
import { subnetsOverlap } from "../records/project-networks.ts";
import type { Id, NetworkRecord, SandboxRecord, ServiceRecord } from "../records/records.ts";
import { policyOf } from "../records/roles.ts";
import type { HostRows } from "./host-rows.ts";
import { type Caddy, CaddyAdmin, CaddyRefusal, ENVIRONMENT, furnish, INITIAL_CONFIG, RUN, TUNING, type User } from "./process/caddy.ts";
import { STARTED, Starts } from "./process/starts.ts";
import { AccessLogFile } from "./routes/access-log.ts";
import { doorConfig } from "./routes/config.ts";
import { HOSTS_FILE, hostsText } from "./routes/host-programs.ts";
import { keptFile } from "./routes/kept.ts";
import { admitsFewer } from "./routes/reloads.ts";
import type { DoorSettings } from "./routes/settings.ts";
import type { Sites } from "./routes/sites.ts";
import { replaceStateFile, type StateFiles, writeStateFiles } from "./routes/state-files.ts";
import { CONTAINERS_FILE, containersText } from "./routes/unnamed.ts";
import { type UpstreamState, Upstreams } from "./routes/upstreams.ts";
import { entranceFile, LIMITED_FILE, limitedText } from "./routes/visitors.ts";

const START_MS = 15_000;
const LOG_BYTES = 2 ** 20;
/** The cost of an audit grows with the number of sites, so its interval does, too. */
const auditMs = (sites: number): number => Math.max(60_000, 6000 * sites);
/** The reconciler's next round comes by then. */
const LOOK_MS_MAX = 5000;
/** How long downloads may go on at a door that was replaced. */
const LAST_REQUESTS_S = 3600;
/** From Linux 5.14 on, this moves the connections that wait at a closing listener to the next one, instead of resetting them. */
const MIGRATE = "net.ipv4.tcp_migrate_req";
/** Each POST has its own connection. Their ports would stay in TIME_WAIT for a minute, and run out at 470 requests a second. */
const REUSE_PORTS = { "net.ipv4.tcp_tw_reuse": "1" };

export interface DoorOptions {
  readonly native: Pick<Native, "preferNewerListener">;
  readonly controller: Pick<CnmController, "doors" | "sandboxes" | "services">;
  readonly programs: Pick<ProgramHost, "kill">;
  /** Whether it is a member of the cluster's service, or of this host's own. */
  readonly isShared: boolean;
  readonly own: HostRows;
  readonly stateDir: string;
  /** The daemon's socket, which Caddy mustn't see. */
  readonly socket: string;
  readonly user: User;
  /** The setting `door.private`. */
  readonly listed: readonly string[];
  /** The stand-in addresses with which containers of any host arrive here. */
  readonly standIns: () => readonly LimitedCaller[];
  /** The addresses that the programs of the hosts have. */
  readonly hostAddresses: () => readonly string[];
  /** Whether the setting `door.trust` lists any. */
  readonly hasProxies: boolean;
  readonly log: Logger;
  /** Called when a door that was replaced has ended, one was removed, or it is time to look at the members again. */
  readonly changed: () => void;
}

export interface WantedDoor extends Pick<Sites, "sites" | "networks" | "egress"> {
  readonly service: ServiceRecord;
  /** The service's. */
  readonly network: NetworkRecord;
  readonly hostName: string;
  /** Null: the host has none that will do. One that runs goes on: the package may be in the middle of its upgrade. */
  readonly caddy: Caddy | null;
  /** Those whose domains it serves. */
  readonly services: readonly ServiceRecord[];
  readonly settings: DoorSettings;
}

type DoorWithState = WantedDoor & Pick<UpstreamState, "files" | "direct">;

/** What a Caddy was given, and when. */
interface Loaded extends Pick<WantedDoor, "services" | "settings"> {
  readonly version: string;
  readonly atMs: number;
}

export class Door {
  readonly upstreams: Upstreams;
  readonly accessLog: AccessLogFile;
  readonly #options: DoorOptions;
  readonly #loaded = new Map<Id, Loaded>();
  /** The services whose members have changed since the last look. */
  readonly #doubted = new Set<string>();
  #sites: Sites["sites"] = [];
  readonly #retiring = new Set<Id>();
  readonly #starts = new Starts();
  /** The state files in each door's folder. */
  readonly #written = new Map<Id, StateFiles>();
  #cancelLook = (): void => {};
  #dueMs = 0;

  constructor(options: DoorOptions) {
    this.#options = options;
    this.upstreams = new Upstreams(options.controller);
    this.accessLog = new AccessLogFile(options.user, options.own);
  }

  /** All but the members of the other kind of door. Either removes those whose service is gone. */
  get sandboxes(): SandboxRecord[] {
    const { controller, isShared } = this.#options;
    const other = controller.doors.service(!isShared);
    return controller.doors.sandboxes().filter(({ service }) => other === null || service?.id !== other.id);
  }

  /** The networks that they are on. */
  get joined(): ReadonlySet<Id> {
    return new Set(this.sandboxes.flatMap((sandbox) => this.#networksOf(sandbox).map(({ id }) => id)));
  }

  /** Their folders. */
  get folders(): string[] {
    return this.sandboxes.map((sandbox) => this.#folderOf(sandbox));
  }

  /** Whether `keep` has work before the next round, even if nothing has changed. */
  get isDue(): boolean {
    return systemClock.monotonicMs() >= this.#dueMs || this.accessLog.warning !== null;
  }

  /** Returns the serial numbers of the certificates that new visitors get. Null: a Caddy still has what the last daemon gave it. */
  shownSerials(): string[] | null {
    const loaded = this.sandboxes.filter((one) => this.#isRunning(one) && !one.service?.draining).map(({ id }) => this.#loaded.get(id));
    if (!loaded.every((one) => one !== undefined)) return null;
    return loaded.flatMap(({ settings }) => settings.certificates.map(({ certificate }) => new X509Certificate(certificate).serialNumber));
  }

  /** Throws why the door isn't as wanted. Null: this host has no door. */
  async keep(asked: WantedDoor | null): Promise<void> {
    const accessLogPath = await this.accessLog.usable(asked?.settings.accessLogPath ?? null);
    const wanted = asked && { ...asked, settings: { ...asked.settings, accessLogPath } };
    const { files, direct, againMs } = this.upstreams.look(wanted?.sites ?? [], wanted?.caddy?.version ?? "", systemClock.monotonicMs());
    this.#cancelLook();
    this.#dueMs = systemClock.monotonicMs() + againMs - LOOK_MS_MAX;
    if (againMs < LOOK_MS_MAX) this.#cancelLook = systemTimers.after(againMs, this.#options.changed);
    this.#doubted.clear();
    this.#sites = wanted?.sites ?? [];
    await this.#keep(wanted && { ...wanted, files, direct, egress: [...wanted.egress, ...[...direct.values()].flat()].sort() });
  }

  /** Call this when a member of the service has changed. Its requests go to the VIP until the next round, which may wait for a reload. */
  doubt(service: string): void {
    this.#doubted.add(service);
    if (this.#sites.some((site) => site.service === service)) this.#rewriteState();
  }

  /** Throws if what the door knows of containers has changed, and can't be written. */
  followAllowlists(): void {
    const { controller, isShared } = this.#options;
    if (controller.doors.service(isShared) === null) return;
    const files = [...this.#callerFiles()];
    for (const sandbox of this.sandboxes) {
      const written = this.#written.get(sandbox.id);
      // The last daemon's door serves before this one's first round, which reports failures.
      if (written === undefined) for (const [name, text] of files) orNull(() => replaceStateFile(this.#folderOf(sandbox), name, text));
      else if (files.some(([name, text]) => written.get(name) !== text)) this.#writeState(sandbox, written);
    }
  }

  /** What the door knows of the containers that may call it. */
  #callerFiles(): StateFiles {
    const { controller, listed, standIns, hostAddresses, hasProxies } = this.#options;
    return new Map([
      [LIMITED_FILE, limitedText([...controller.doors.limitedCallers(listed), ...standIns()])],
      [CONTAINERS_FILE, containersText(hasProxies ? controller.doors.portCallers() : [])],
      [HOSTS_FILE, hostsText(hostAddresses())],
    ]);
  }

  /** Brings the state files up to date that can't wait for a round. Throws if they can't be written. */
  #rewriteState(): void {
    for (const sandbox of this.sandboxes) if (this.#written.has(sandbox.id)) this.#writeState(sandbox, this.#written.get(sandbox.id)!);
  }

  #writeState(sandbox: SandboxRecord, given: StateFiles): void {
    const { controller, stateDir } = this.#options;
    const files = new Map([...given, ...this.#callerFiles()]);
    for (const { service, dial } of this.#sites) if (dial !== null && this.#doubted.has(service)) files.set(keptFile(dial), "");
    for (const { network, endpoint } of controller.sandboxes.inspect(sandbox.id).endpoints)
      for (const address of isDoor(network) ? [endpoint.ipv4, endpoint.ipv6] : [])
        if (address) files.set(entranceFile(bareAddress(address)), "");
    withReserve(stateDir, () => writeStateFiles(this.#folderOf(sandbox), files, this.#written.get(sandbox.id)));
    this.#written.set(sandbox.id, files);
  }

  async #keep(wanted: DoorWithState | null): Promise<void> {
    const { controller, isShared } = this.#options;
    const serviceId = controller.doors.service(isShared)?.id;
    const members: SandboxRecord[] = [];
    for (const sandbox of this.sandboxes) {
      const isMember = serviceId !== undefined && sandbox.service?.id === serviceId;
      if (isMember && wanted !== null && !sandbox.service?.draining) members.push(sandbox);
      else await this.#retire(sandbox, isMember);
    }
    await this.#forgetRemoved();
    if (wanted === null) return;
    const { caddy } = wanted;
    const newest = members.at(-1);
    const isOutdated = (sandbox: SandboxRecord): boolean =>
      this.#isRunning(sandbox) && this.#options.own.get(STARTED + sandbox.id) !== caddy?.stamp;
    if (caddy !== null && (newest === undefined || isOutdated(newest))) {
      await this.#makeRoom(members);
      members.push(await this.#create(wanted));
    }
    // If the new one fails, the old one has to go on with the same sites.
    const outcomes = await Promise.allSettled(members.map((one) => this.#serve(one, wanted, one === members.at(-1))));
    const last = outcomes.at(-1);
    if (last?.status === "rejected") throw last.reason;
    if (members.length > 1 && (await this.#isChecked(members.at(-1)!)))
      for (const one of members.slice(0, -1)) await this.#retire(one, true);
  }

  /**
   * Apps only trust two addresses for each door, so a third sandbox ends an earlier one: one that drains, or else the one of two members
   * that hasn't got the visitors. It is removed from `members` too.
   */
  async #makeRoom(members: SandboxRecord[]): Promise<void> {
    while (this.sandboxes.length >= ADDRESSES_PER_DOOR) {
      const draining = this.sandboxes.find(({ id }) => !members.some((one) => one.id === id));
      const ended = draining ?? ((await this.#isChecked(members.at(-1)!)) ? members.shift() : members.pop());
      await this.#retire(ended!, false);
    }
  }

  #isRunning(sandbox: SandboxRecord): boolean {
    return this.#options.controller.sandboxes.programState(sandbox).state === "running";
  }

  /** Reports whether the door has passed its health check. */
  async #isChecked({ id, service }: SandboxRecord): Promise<boolean> {
    const { members } = await this.#options.controller.services.inspect(service!.id);
    return members.some(({ sandbox, state }) => sandbox.id === id && (state === "serving" || state === "draining"));
  }

  #networksOf({ id }: SandboxRecord): NetworkRecord[] {
    const networks = this.#options.controller.sandboxes.inspect(id).endpoints.map(({ network }) => network);
    return networks.filter((network) => !isDoor(network) && !policyOf(network).isAutomatic);
  }

  #folderOf({ id }: Pick<SandboxRecord, "id">): string {
    return join(this.#options.stateDir, "doors", shortId(id));
  }

  async #create({ service, network, hostName, egress }: WantedDoor): Promise<SandboxRecord> {
    const { sandboxes } = this.#options.controller;
    const taken = new Set(sandboxes.list().map(({ sandbox }) => sandbox.name));
    let name = `${service.name}-${hostName}`;
    for (let number = 2; taken.has(name); number++) name = `${service.name}-${hostName}-${number}`;
    const canMigrate = existsSync(`/proc/sys/${MIGRATE.replaceAll(".", "/")}`);
    const { sandbox } = await sandboxes.create({
      ...{ name, labels: DOOR_LABELS, service: service.id, egress: [...egress] },
      // Answers to visitors leave by the default route.
      networks: [{ network: network.id, gwPriority: 1 }],
      sysctls: { ...REUSE_PORTS, ...(canMigrate && { [MIGRATE]: "1" }) },
    });
    return sandbox;
  }

  /** A network that can't be joined doesn't keep the other sites from opening. */
  async #serve(sandbox: SandboxRecord, wanted: DoorWithState, mayStart: boolean): Promise<void> {
    const { caddy, networks, egress } = wanted;
    const { sandboxes } = this.#options.controller;
    const isUnwanted = ({ id }: NetworkRecord): boolean => !networks.some((one) => one.id === id);
    for (const old of this.#networksOf(sandbox))
      if (isUnwanted(old) && networks.some((one) => subnetsOverlap(one, old))) await sandboxes.disconnect(sandbox.id, old.id, true);
    const joined = this.#networksOf(sandbox);
    const failures: string[] = [];
    for (const network of networks.filter(({ id }) => !joined.some((one) => one.id === id))) {
      await sandboxes
        .connect(sandbox.id, { network: network.id, aliases: policyOf(network).allowsChoice ? [DOOR] : [] })
        .catch((error: Error) => failures.push(`it can't join network ${network.name}: ${error.message}`));
    }
    // Requests use the old addresses until the new configuration is in force.
    const cut = this.#narrowed(sandbox, wanted);
    const both = [...new Set([...(sandbox.egress ?? []), ...egress])].filter((word) => word !== "none" && !cut.includes(word)).sort();
    const meanwhile = both.length > 0 ? both : ["none"];
    if (!isDeepStrictEqual(meanwhile, sandbox.egress)) await sandboxes.update(sandbox.id, { egress: meanwhile });
    try {
      if (this.#isRunning(sandbox)) await this.#load(sandbox, wanted);
      else if (mayStart && caddy !== null) await this.#start(sandbox, caddy, wanted);
    } finally {
      if (!isDeepStrictEqual(meanwhile, egress)) await sandboxes.update(sandbox.id, { egress });
      for (const { id } of joined.filter(isUnwanted)) await sandboxes.disconnect(sandbox.id, id, true);
    }
    if (failures.length > 0) throw unavailable(failures.join("; "));
  }

  /** The addresses of the services that get a new restriction. The engine ends the door's connections there, and so its WebSockets. */
  #narrowed({ id }: SandboxRecord, { services, sites, direct }: DoorWithState): string[] {
    const before = new Map(this.#loaded.get(id)?.services.map((one) => [one.id, one]));
    const names = services.flatMap((one) => (admitsFewer(before.get(one.id) ?? one, one) ? one.name : []));
    return sites.flatMap(({ service, dial }) =>
      dial !== null && names.includes(service) ? [`${dial}/tcp`, ...(direct.get(dial) ?? [])] : [],
    );
  }

  /** Returns null if the sandbox is gone: its removal may be what has ended the last Caddy. */
  async #launch(sandbox: SandboxRecord, caddy: Caddy): Promise<Detached | ShimFailure | null> {
    const { controller, programs, own, stateDir, socket, user } = this.#options;
    const { id, namespacePath } = sandbox;
    const folder = this.#folderOf(sandbox);
    let started: Detached | ShimFailure | null = null;
    await controller.doors.whileHeld(id, async () => {
      this.#starts.count(sandbox, caddy, systemClock.monotonicMs());
      // A killed daemon may have started one without storing that.
      await programs.kill(id, [], sandbox.program?.supervisor ?? null);
      withReserve(stateDir, () => furnish(folder, user, { "start.json": JSON.stringify(INITIAL_CONFIG) }));
      await own.change([{ key: STARTED + id, before: own.get(STARTED + id), after: caddy.stamp }]);
      started = await startShim({
        ...{ namespacePath, argv: [caddy.path, ...RUN], cwd: folder, input: "null", hidden: [socket], ...(user && { user }) },
        wrapper: inScope("door", "Weft front door"),
        env: { ...ENVIRONMENT, ...TUNING, [SANDBOX_ID_VARIABLE]: id },
        output: { logPath: this.#outputPathOf(sandbox), logBytes: LOG_BYTES, exitPath: sandboxExitPath(stateDir, id) },
      });
    });
    return started;
  }

  /** Creates the file for Caddy's errors. Empty: that has failed, and Caddy runs without it. */
  #outputPathOf({ id, name }: SandboxRecord): string {
    const { stateDir, log } = this.#options;
    const path = sandboxLogPath(stateDir, id);
    try {
      withReserve(stateDir, () => {
        mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
        appendFileSync(path, "", { mode: 0o600 });
      });
      return path;
    } catch (error) {
      log.warn({ sandbox: name, reason: (error as Error).message }, `Caddy's errors aren't kept, because ${path} can't be written`);
      return "";
    }
  }

  async #start(sandbox: SandboxRecord, caddy: Caddy, wanted: DoorWithState): Promise<void> {
    const { controller, log } = this.#options;
    const { id, name } = sandbox;
    const admin = new CaddyAdmin(this.#folderOf(sandbox));
    const started = await this.#launch(sandbox, caddy);
    if (started === null) return this.#options.changed();
    if (!("pid" in started)) throw this.#starts.failed(whyNotStarted(caddy, started));
    this.#starts.launched();
    const process = processOf(started.pid);
    const ended = (): Error => unavailable(say`Caddy doesn't start: ${remedy`${command(`weft logs ${name}`)} shows why`}`);
    const isReady = (): Promise<boolean> => {
      if (process === null || processOf(process.pid) === null) throw ended();
      return admin.config().then(Boolean, () => false);
    };
    await waitUntil({ clock: systemClock, timers: systemTimers }, isReady, START_MS, ended);
    for (const known of [this.#loaded, this.#written]) known.delete(id);
    // The health check begins with the program's record, and then succeeds at once.
    await this.#load(sandbox, wanted).finally(() =>
      controller.sandboxes.programStarted(id, { process: process!, supervisor: processOf(started.shimPid) }),
    );
    log.info({ sandbox: name, version: caddy.version }, "the front door has started");
  }

  /** Caddy does nothing if it has this configuration. So loading it again is the audit. */
  async #load(sandbox: SandboxRecord, { settings, services, files, caddy }: DoorWithState): Promise<void> {
    const { native, own, user, log } = this.#options;
    const { id, name, namespacePath } = sandbox;
    const before = this.#loaded.get(id);
    // One that is being replaced may be older or newer than the installed one.
    const version = caddy !== null && own.get(STARTED + id) === caddy.stamp ? caddy.version : (before?.version ?? "");
    const isSame = before?.version === version && isDeepStrictEqual(before.settings, settings);
    // The old configuration may still read the state files of sites that go.
    const left = (before?.settings.sites ?? []).flatMap(({ dial }) => (isSame || dial === null ? [] : [[keptFile(dial), ""] as const]));
    this.#writeState(sandbox, new Map([...left, ...files]));
    const atMs = systemClock.monotonicMs();
    if (isSame && atMs - before.atMs < auditMs(settings.sites.length)) return;
    if (before !== undefined) this.#loaded.set(id, { ...before, atMs: Number.NEGATIVE_INFINITY });
    this.#loaded.set(id, { settings: await this.#configure(sandbox, settings, version), services, version, atMs });
    if (before !== undefined) return;
    await native
      .preferNewerListener(namespacePath, [HTTP_PORT, HTTPS_PORT], user?.uid ?? null)
      .catch((err: Error) => log.warn({ sandbox: name, err }, "the front door may lose a request when it reloads"));
  }

  /** Returns the settings that are in force. If Caddy only takes them without the access log, the next round tries again. */
  async #configure(sandbox: SandboxRecord, settings: DoorSettings, version: string): Promise<DoorSettings> {
    const admin = new CaddyAdmin(this.#folderOf(sandbox));
    const path = settings.accessLogPath;
    try {
      await admin.load(doorConfig(settings, version));
      if (path !== null) this.accessLog.loaded(path, null);
      return settings;
    } catch (error) {
      if (path === null || !(error instanceof CaddyRefusal)) throw error;
      const unlogged = { ...settings, accessLogPath: null };
      await admin.load(doorConfig(unlogged, version));
      this.accessLog.loaded(path, error);
      return unlogged;
    }
  }

  /** Kills a Caddy that doesn't answer, unless it is only waiting for the CPU or the disk. The next round starts another. */
  async killIfHung(): Promise<void> {
    for (const sandbox of this.sandboxes.filter((one) => this.#isRunning(one) && !one.service?.draining)) {
      const { pid } = sandbox.program!.process!;
      const isLate = await new CaddyAdmin(this.#folderOf(sandbox)).isSilent();
      if (!isLate || !this.#isRunning(sandbox) || isWorking(pid)) continue;
      this.#options.log.warn({ sandbox: sandbox.name }, "the front door hangs: starting it again");
      process.kill(pid, "SIGKILL");
    }
  }

  /** `hasVisitors`: their requests may end first, which this doesn't wait for. */
  async #retire(sandbox: SandboxRecord, hasVisitors: boolean): Promise<void> {
    const { controller, log, changed } = this.#options;
    const { id, name } = sandbox;
    if (!hasVisitors || !this.#isRunning(sandbox)) return void (await controller.sandboxes.remove(id, true));
    const wanted = new Set(
      controller.doors
        .servicesWithDomains()
        .flatMap((one) => controller.doors.addressesOfService(one.id))
        .map(({ network }) => network.id),
    );
    // It would keep the network from being removed.
    for (const network of this.#networksOf(sandbox))
      if (!wanted.has(network.id)) await controller.sandboxes.disconnect(id, network.id, true);
    if (this.#retiring.has(id)) return;
    // This is stored, so the next daemon continues here.
    await controller.sandboxes.update(id, { availability: "drain" });
    this.#retiring.add(id);
    void controller.sandboxes
      .stop(id, { timeoutS: LAST_REQUESTS_S })
      .catch((error: Error) => log.warn({ sandbox: name, err: error }, "cannot stop a front door"))
      .finally(() => {
        this.#retiring.delete(id);
        changed();
      });
  }

  async #forgetRemoved(): Promise<void> {
    const { controller, own, stateDir } = this.#options;
    const ids = controller.doors.sandboxes().map(({ id }) => id);
    const gone = [...own.list(STARTED).keys()].filter((key) => !ids.includes(key.slice(STARTED.length)));
    for (const known of [this.#loaded, this.#written]) for (const id of known.keys()) if (!ids.includes(id)) known.delete(id);
    if (gone.length === 0) return;
    const folder = join(stateDir, "doors");
    for (const name of existsSync(folder) ? readdirSync(folder) : [])
      if (!ids.some((id) => shortId(id) === name)) rmSync(join(folder, name), { recursive: true, force: true });
    await own.change(gone.map((key) => ({ key, before: own.get(key), after: null })));
  }
}

function whyNotStarted({ path }: Caddy, failure: { readonly errno: string } | { readonly reason: string }): string {
  if ("reason" in failure) return `Caddy can't be started: ${failure.reason}`;
  // The door doesn't see /run.
  if (failure.errno !== "EACCES" && !path.startsWith("/run/")) return `${path} can't be started: ${failure.errno}`;
  return `${path} can't be run by the front door's user: move it to a folder that all users can read, such as /usr/local/bin`;
}
