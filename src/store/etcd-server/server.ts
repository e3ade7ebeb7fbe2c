// This host's etcd member: its program, its data, and the certificate that identifies the host to the others. Everything is in one folder.
// src/cluster/managed-etcd decides which hosts have a member.
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import type { Clock, Timers } from "../../base/clock.ts";
import { cannotWriteState, unavailable } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { replaceFileSync } from "../../base/replace-file.ts";
import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import { bracketed } from "../../net/text.ts";
import type { TlsFiles } from "../etcd/client.ts";
import { EtcdProcess, endHolders } from "./process.ts";

/** The name of the folder in the daemon's state directory. */
const ETCD_FOLDER = "etcd";

const localMember = z.object({
  /** Which store the data belong to. */
  prefix: z.string(),
  /** etcd's id of the member. Empty: it is the first member, and hasn't reported it yet. */
  id: z.string(),
  name: z.string(),
  /** Whether it starts a new etcd or joins an existing one. */
  state: z.enum(["new", "existing"]),
  /** The members at that time: "name=https://192.0.2.1:7947,..." */
  initialCluster: z.string(),
  ports: z.object({ peer: z.int(), client: z.int() }),
  /** The version of the last program that served with these data. Absent: unknown. */
  version: z.string().exactOptional(),
});
export type LocalMember = Readonly<z.infer<typeof localMember>>;
export type EtcdPorts = LocalMember["ports"];

export interface PemIdentity {
  readonly authority: string;
  readonly certificate: string;
  readonly key: string;
}

export interface ServerOptions {
  readonly stateDir: string;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly timers: Timers;
  readonly log: Logger;
}

export const urlsOf = (addresses: readonly string[], port: number): string[] =>
  addresses.map((address) => `https://${bracketed(address)}:${port}`);

const LOOPBACK = ["127.0.0.1", "::1"];
/** How many revisions are kept. Weft only reads the newest. */
const HISTORY = 10_000;
/** For the largest changes that Weft makes in one step, and less than etcd advises against. */
const CHANGE_MAX_BYTES = 8 * 1024 * 1024;

/** Ends a member that a killed daemon left behind in this state directory. Reports whether there was one. */
export const endLeftMember = async (stateDir: string): Promise<boolean> => (await endHolders(join(stateDir, ETCD_FOLDER, "data"))) > 0;

export class EtcdServer {
  /** Null: this host has no data. */
  member: LocalMember | null;
  readonly #options: ServerOptions;
  readonly #folder: string;
  readonly #process: EtcdProcess;
  #listening = "";
  /** Why the file that describes the member couldn't be read, although it may be intact. */
  #readFailure: Error | null = null;

  constructor(options: ServerOptions) {
    this.#options = options;
    this.#folder = join(options.stateDir, ETCD_FOLDER);
    this.#process = new EtcdProcess({ ...options, dataFolder: this.#path("data"), logFile: this.#path("log") });
    this.member = this.#readMember();
  }

  get lastError(): Diagnostic | null {
    return this.#process.lastError;
  }

  /** Reports whether the member has stopped, as a member does that was removed. */
  get hasEnded(): boolean {
    return this.#process.lastError !== null && !this.#process.isRunning;
  }

  /** Why the member's data can't be used, in etcd's words. Null: they can, as far as is known. */
  get damage(): string | null {
    return this.#process.damage;
  }

  /** Reports whether there is anything to remove. */
  get exists(): boolean {
    return existsSync(this.#folder);
  }

  /** Where clients on this host reach it. */
  get loopback(): string | null {
    return this.member === null ? null : urlsOf(LOOPBACK.slice(0, 1), this.member.ports.client)[0]!;
  }

  #path(name: string): string {
    return join(this.#folder, name);
  }

  /** A missing or malformed file is left over from a crash, and the data next to it belongs to no member. */
  #readMember(): LocalMember | null {
    this.#readFailure = null;
    try {
      return localMember.parse(JSON.parse(readFileSync(this.#path("member"), "utf8")));
    } catch (error) {
      const { code = "ENOENT" } = error as NodeJS.ErrnoException;
      if (code !== "ENOENT") this.#readFailure = error as Error;
      return null;
    }
  }

  /** Throws while it is unknown whether this host has a member. Its data may be the cluster's only copy. */
  requireKnown(): void {
    if (this.member === null && this.#readFailure !== null) this.member = this.#readMember();
    if (this.member !== null || this.#readFailure === null) return;
    throw unavailable(`cannot read ${this.#path("member")} (${this.#readFailure.message}): check the daemon's state directory`);
  }

  #write(name: string, text: string): void {
    const path = this.#path(name);
    try {
      mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
      replaceFileSync(path, text, { mode: 0o600, flush: true });
    } catch (error) {
      throw cannotWriteState(path, error);
    }
  }

  /** Read for each connection, so a renewed certificate needs no restart. */
  readonly tls = (): TlsFiles => {
    try {
      const [authority, certificate, key] = ["authority.pem", "member.pem", "member.key"].map((name) => readFileSync(this.#path(name)));
      return { authority: authority!, certificate: certificate!, key: key! };
    } catch (error) {
      throw unavailable(`this host has no certificate for the cluster's etcd: ${(error as Error).message}`);
    }
  };

  /** Reports whether the certificate is from this authority, and names exactly these addresses. */
  isKnownAs(authority: string, addresses: readonly string[]): boolean {
    try {
      const { authority: own, certificate } = this.tls();
      const parsed = new X509Certificate(certificate);
      const wanted = [...addresses, ...LOOPBACK];
      const hasNoOthers = parsed.subjectAltName?.match(/IP Address:/g)?.length === wanted.length;
      return own.toString() === authority && hasNoOthers && wanted.every((address) => parsed.checkIP(address) !== undefined);
    } catch {
      return false;
    }
  }

  /** `issue` issues a certificate for this host at these addresses. */
  identify(addresses: readonly string[], issue: (addresses: readonly string[]) => PemIdentity): void {
    const { authority, certificate, key } = issue([...addresses, ...LOOPBACK]);
    this.#write("authority.pem", authority);
    this.#write("member.key", key);
    this.#write("member.pem", certificate);
  }

  /** Stores a member that starts without data, or what has become known about it. */
  remember(member: LocalMember): void {
    this.#write("member", JSON.stringify(member));
    this.member = member;
  }

  /** Starts the member. Restarts it if it has ended or the host has other addresses. `advertised`: where the others reach it. */
  async run(addresses: readonly string[], advertised: readonly string[] = addresses): Promise<void> {
    const { name, state, initialCluster, prefix, ports, version = "" } = this.member!;
    const listening = JSON.stringify([addresses, advertised]);
    if (this.#process.isRunning && this.#listening !== listening) await this.#process.stop();
    this.#listening = listening;
    const [authority, certificate, key] = ["authority.pem", "member.pem", "member.key"].map((file) => this.#path(file));
    const options = {
      name,
      "listen-peer-urls": urlsOf(addresses, ports.peer).join(),
      "initial-advertise-peer-urls": urlsOf(advertised, ports.peer).join(),
      "listen-client-urls": urlsOf([LOOPBACK[0]!, ...addresses], ports.client).join(),
      "advertise-client-urls": urlsOf(advertised, ports.client).join(),
      "initial-cluster": initialCluster,
      "initial-cluster-state": state,
      "initial-cluster-token": prefix,
      ...{ "trusted-ca-file": authority, "cert-file": certificate, "key-file": key, "client-cert-auth": true },
      ...{ "peer-trusted-ca-file": authority, "peer-cert-file": certificate, "peer-key-file": key, "peer-client-cert-auth": true },
      ...{ "auto-compaction-mode": "revision", "auto-compaction-retention": HISTORY, "max-request-bytes": CHANGE_MAX_BYTES },
      ...{ logger: "zap", "log-outputs": "stderr", "log-level": "warn" },
    };
    const args = Object.entries(options).map(([option, value]) => `--${option}=${value}`);
    await this.#process.run(args, version);
  }

  /** Call this when the member answers, with its description of itself. */
  succeeded(id: string, version: string): void {
    this.#process.succeeded();
    const { member } = this;
    if (member !== null && (member.id === "" || member.version !== version)) this.remember({ ...member, id: member.id || id, version });
  }

  async stop(): Promise<void> {
    await this.#process.stop();
  }

  /** Ends the member, and deletes its data, but not the certificate. */
  async forget(): Promise<void> {
    await this.stop();
    await endLeftMember(this.#options.stateDir);
    this.member = null;
    for (const name of ["member", "data"]) rmSync(this.#path(name), { recursive: true, force: true });
  }

  /** Ends the member, and deletes everything. */
  async remove(): Promise<void> {
    await this.forget();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
