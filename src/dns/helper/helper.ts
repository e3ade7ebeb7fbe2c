// Keeps DNS working while the daemon is killed, hung or replaced. A small process, the DNS helper (native/src/programs/shim/dns), shares
// the sockets of the sandboxes' resolvers, and outlives the daemon.
//
// It reads all datagrams, and relays them to the daemon. Only the daemon decides on answers: the helper repeats local ones until any record
// changes, which makes it fast without a second resolver to keep equal. If the daemon is away, it uses a snapshot of the names.
//
// Each daemon starts its own helper, so they never differ in version:
//
//   adopt: duplicate the sockets of the previous helper, which goes on answering ─> the daemon starts
//   resume: pass all sockets and names to a new helper ─> SIGTERM for the previous one
//
// The daemon keeps the sockets too. It starts another helper if this one ends or hangs, and reads the sockets itself if that keeps
// happening.
import { closeSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { onAnyChange } from "../../base/generation.ts";
import { type Job, job } from "../../base/jobs.ts";
import { race } from "../../base/waiting.ts";
import type { Native } from "../../ports/native.ts";
import { ResolverServer, type Serving } from "../server.ts";
import { HelperLink } from "./link.ts";
import { findHelpers, forgetHelper, signalHelper, startHelper } from "./processes.ts";
import type { HelpedResolver } from "./resolver.ts";

/** The least time between two snapshots, and between two rounds of questions to Docker for them. */
const SNAPSHOT_PAUSE_MS = 20;
const LEARN_PAUSE_MS = 1000;
/** How long the previous helper goes on while Docker is asked. A busy Docker needs over a second, and each question gives up after two. */
const FIRST_LEARN_MS = 2500;
/** After this many ends within a minute, no helper is started any more. */
const ENDS_MAX = 3;
const ENDS_WINDOW_MS = 60_000;
/** A previous helper that is still there by then is hung. */
const LINGER_MS = 6000;
const CHECK_MS = 4000;

export interface DnsHelperOptions {
  readonly native: Pick<Native, "adoptLoopbackSockets" | "dropAdoptedSockets" | "openDescriptorChannel" | "sendDescriptors">;
  readonly stateDir: string;
  /** For how long the helper goes on without a daemon. 0: there is no helper. */
  readonly outageS: number;
  readonly warn: ((message: string, fields: Readonly<Record<string, unknown>>) => void) | undefined;
}

interface Served {
  readonly resolver: HelpedResolver;
  readonly wasLimited: boolean;
  /** The daemon's servers, each of which owns its socket. */
  readonly servers: { udp?: Promise<ResolverServer | null>; tcp?: Promise<ResolverServer | null> };
}

export class DnsHelper {
  readonly #options: DnsHelperOptions;
  readonly #served = new Map<number, Served>();
  readonly #snapshots: Job;
  readonly #learning: Job;
  readonly #checks: Job;
  readonly #stopListening: () => void;
  #outageS: number;
  #lastKey = 0;
  #link: HelperLink | null = null;
  /** "waiting": the previous helper still answers. "alone": the daemon reads the sockets itself. */
  #phase: "waiting" | "helped" | "alone" | "stopped";
  #previous: readonly number[] = [];
  /** What is put off until the previous helper is replaced. */
  readonly #later: (() => Promise<void>)[] = [];
  #endsMs: number[] = [];
  #isLimitCheckDue = false;

  constructor(options: DnsHelperOptions) {
    this.#options = options;
    this.#outageS = options.outageS;
    this.#phase = options.outageS > 0 ? "helped" : "alone";
    this.#snapshots = job("dns-snapshot", () => this.#link?.sendNames(), { pauseMs: SNAPSHOT_PAUSE_MS, backsOff: true });
    this.#learning = job("dns-helper-names", () => this.#learn(), { pauseMs: LEARN_PAUSE_MS });
    const check = async (): Promise<void> => {
      if (this.#link?.killIfHung()) options.warn?.("the DNS helper doesn't answer: killing it", {});
    };
    this.#checks = job("dns-helper-check", check, { everyMs: CHECK_MS });
    this.#stopListening = onAnyChange(() => this.changed());
  }

  /** Call this before the first resolver is opened. */
  async adopt(): Promise<void> {
    const { native, stateDir } = this.#options;
    this.#previous = findHelpers(stateDir);
    const outcomes = await Promise.allSettled(this.#previous.map((pid) => native.adoptLoopbackSockets(pid)));
    // Otherwise the rules will lead to new sockets, which the previous helper doesn't read.
    const hasAll = outcomes.every(({ status }) => status === "fulfilled");
    if (this.#phase === "helped" && hasAll && outcomes.length > 0) this.#phase = "waiting";
  }

  /** Reports whether the previous helper still answers. In that case, `work` is called just before it ends. It must not reject. */
  postpone(work: () => Promise<void>): boolean {
    if (this.#phase === "waiting") this.#later.push(work);
    return this.#phase === "waiting";
  }

  /** Replaces the previous helper. Call this when the daemon knows all names. `learn` asks for more, and gets a moment. */
  async resume(learn: () => Promise<void>[] = () => []): Promise<void> {
    const first = this.#phase === "waiting" ? learn() : [];
    if (first.length > 0) await race([Promise.all(first), wait(FIRST_LEARN_MS, undefined, { ref: false })]);
    if (this.#phase === "stopped") return;
    const { native, stateDir } = this.#options;
    const previous = this.#previous;
    this.#previous = [];
    if (this.#phase === "waiting") {
      this.#phase = "helped";
      this.#serveAll();
      if (this.#later.length > 0) await Promise.all(this.#later.splice(0).map((work) => work()));
      this.#link?.sendNames();
    }
    native.dropAdoptedSockets();
    for (const pid of previous) {
      signalHelper(stateDir, pid, "SIGTERM");
      setTimeout(() => signalHelper(stateDir, pid, "SIGKILL"), LINGER_MS).unref();
    }
  }

  /** Serves a resolver, and takes ownership of its UDP and TCP sockets. */
  serve(resolver: HelpedResolver): Serving {
    const [key, served] = [++this.#lastKey, { resolver, wasLimited: resolver.isLimited(), servers: {} }];
    this.#served.set(key, served);
    this.#start(key, served);
    return { close: () => this.#close(key) };
  }

  #serveAll(): void {
    for (const [key, served] of this.#served) this.#start(key, served);
  }

  #start(key: number, { resolver, servers }: Served): void {
    if (this.#phase === "waiting" || this.#phase === "stopped") return;
    const listen = (protocol: "udp" | "tcp"): void => {
      servers[protocol] ??= ResolverServer.start(resolver.answering, { [protocol]: resolver.sockets[protocol] }).catch((error: Error) => {
        this.#options.warn?.(`cannot serve DNS over ${protocol.toUpperCase()}: ${error.message}`, { namespace: resolver.namespacePath });
        return null;
      });
    };
    if (this.#phase === "helped") this.#link ??= this.#startHelper();
    if (this.#link === null) listen("udp");
    else {
      this.#link.add(key, resolver);
      this.#snapshots.cause();
      this.#learning.cause();
    }
    listen("tcp");
  }

  #close(key: number): void {
    const served = this.#served.get(key);
    if (served === undefined) return;
    this.#served.delete(key);
    this.#link?.remove(key);
    for (const protocol of ["udp", "tcp"] as const) {
      if (served.servers[protocol] === undefined) closeSync(served.resolver.sockets[protocol]);
      else void served.servers[protocol].then((server) => server?.close());
    }
  }

  #startHelper(): HelperLink | null {
    const { native, stateDir } = this.#options;
    try {
      const started = startHelper(native, stateDir, this.#outageS);
      const link = new HelperLink(native, started);
      started.child.once("exit", (code, signal) => {
        forgetHelper(stateDir, started.child.pid!);
        void link.close();
        if (this.#link === link) this.#ended(signal ?? `exit code ${code}`);
      });
      return link;
    } catch (error) {
      this.#giveUp((error as Error).message);
      return null;
    }
  }

  #ended(how: string): void {
    this.#link = null;
    const nowMs = performance.now();
    this.#endsMs = [...this.#endsMs.filter((ms) => nowMs - ms < ENDS_WINDOW_MS), nowMs];
    if (this.#endsMs.length >= ENDS_MAX) this.#giveUp(`it has ended ${ENDS_MAX} times within a minute, the last time with ${how}`);
    else this.#options.warn?.("the DNS helper has ended: starting another", { how });
    this.#serveAll();
  }

  #giveUp(reason: string): void {
    this.#phase = "alone";
    this.#options.warn?.("cannot run the DNS helper: names are resolved, but not while this daemon is down or hung", { reason });
  }

  /** Call this when names or upstream servers may have changed. Changes of records are noticed anyway. */
  changed(): void {
    if (this.#served.size === 0) return;
    this.#link?.changed();
    this.#snapshots.cause();
    this.#learning.cause();
    if (this.#isLimitCheckDue) return;
    this.#isLimitCheckDue = true;
    // A new allowlist must not wait for the next snapshot, nor for the end of the previous helper.
    setImmediate(() => {
      this.#isLimitCheckDue = false;
      this.#link?.closeLimited();
      if (this.#phase !== "waiting") return;
      if ([...this.#served.values()].some(({ resolver, wasLimited }) => !wasLimited && resolver.isLimited())) void this.resume();
    });
  }

  /** Like `changed`, for rare changes: the snapshot doesn't wait. */
  flush(): void {
    this.changed();
    this.#link?.sendNames();
  }

  allowOutages(seconds: number): void {
    this.#outageS = seconds;
    this.#link?.allowOutages(seconds);
  }

  /** Call this when Docker has listed a container's neighbours. No record changes then, so nothing else sends a snapshot. */
  learned(): void {
    if (this.#link !== null) this.#snapshots.cause();
  }

  /** One container after the other, to leave Docker time for other work. */
  async #learn(): Promise<void> {
    for (const { resolver } of [...this.#served.values()]) {
      const learning = this.#link === null ? null : resolver.learn();
      if (learning !== null) await learning;
    }
  }

  /** Lets the daemon's TCP clients finish, and leaves new ones to the helper. glibc doesn't repeat a lookup whose connection is closed. */
  async drain(): Promise<void> {
    await Promise.all(Array.from(this.#served.values(), async ({ servers }) => (await servers.tcp)?.drain()));
  }

  /** Leaves all queries to the helper. Call this before anything stops that names are computed from. */
  async stop(): Promise<void> {
    const link = this.#link;
    this.#link = null;
    this.#phase = "stopped";
    this.#stopListening();
    void this.#snapshots.end();
    void this.#learning.end();
    void this.#checks.end();
    link?.sendNames();
    for (const key of [...this.#served.keys()]) this.#close(key);
    await link?.close();
  }
}
