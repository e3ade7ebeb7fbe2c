// The members of an etcd, and how they are changed. Uses etcd's JSON gateway, because member ids have 64 bits, and the gateway returns them
// as strings.
import { request } from "node:https";
import { text as consumeText } from "node:stream/consumers";
import { checkServerIdentity } from "node:tls";
import { orNull, unavailable, type WeftError } from "../../base/errors.ts";
import { responseTo } from "../../base/http-response.ts";
import type { TlsFiles } from "../etcd/client.ts";
import { hasNoSpace } from "../etcd/failures.ts";

export interface EtcdMember {
  readonly id: string;
  /** Empty: it has never started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** It gets all data, but has no vote. */
  readonly isLearner: boolean;
}

export interface EtcdMembers {
  readonly members: readonly EtcdMember[];
  /** The id of the leading member. */
  readonly leader: string;
  readonly version: string;
  /** Whether it refuses changes until there is space again. */
  readonly isFull: boolean;
  /** Keys below the given prefix, without it. */
  readonly keys: readonly string[];
}

/** As the gateway writes it: fields with a default value are missing. */
interface RawMember {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs?: readonly string[];
  readonly clientURLs?: readonly string[];
  readonly isLearner?: boolean;
}

const ANSWER_MS = 3000;
/** A member copies what remains of its database, at most 2 GB. */
const COPY_MS = 60_000;

const memberOf = ({ ID, name = "", peerURLs = [], clientURLs = [], isLearner = false }: RawMember): EtcdMember => ({
  ...{ id: ID, name, isLearner },
  ...{ peerUrls: peerURLs, clientUrls: clientURLs },
});
const base64 = (text: string): string => Buffer.from(text).toString("base64");

export class MembersClient {
  readonly #tls: () => TlsFiles;

  constructor(tls: () => TlsFiles) {
    this.#tls = tls;
  }

  /** Asks one member, which must know what the majority knows. `keysBelow`: a prefix that ends with "/". */
  async survey(url: string, keysBelow: string): Promise<EtcdMembers> {
    // Only a read of keys proves that this member isn't behind, so it comes first.
    const { kvs = [] } = await this.#ask<{ kvs?: { key: string }[] }>(url, "kv/range", {
      key: base64(keysBelow),
      range_end: base64(`${keysBelow.slice(0, -1)}0`),
      keys_only: true,
    });
    const members = await this.list(url);
    const status = await this.#ask<{ leader: string; version: string; errors?: string[] }>(url, "maintenance/status", {});
    const keys = kvs.map(({ key }) => Buffer.from(key, "base64").toString().slice(keysBelow.length));
    return { members, leader: status.leader, version: status.version, isFull: hasNoSpace(status.errors ?? []), keys };
  }

  /** The member's own list, which may be cut off. */
  async list(url: string): Promise<readonly EtcdMember[]> {
    return (await this.#ask<{ members: RawMember[] }>(url, "cluster/member/list", {})).members.map(memberOf);
  }

  /** The id and the version of the member itself, even if it is alone. */
  async identityOf(url: string): Promise<{ readonly id: string; readonly version: string }> {
    const { header, version } = await this.#ask<{ header: { member_id: string }; version: string }>(url, "maintenance/status", {});
    return { id: header.member_id, version };
  }

  async put(url: string, key: string): Promise<void> {
    await this.#ask(url, "kv/put", { key: base64(key) });
  }

  async delete(url: string, key: string): Promise<void> {
    await this.#ask(url, "kv/deleterange", { key: base64(key) });
  }

  /** Returns the new member and the full list. */
  async addLearner(url: string, peerUrls: readonly string[]): Promise<{ readonly added: EtcdMember; readonly all: readonly EtcdMember[] }> {
    const answer = await this.#ask<{ member: RawMember; members: RawMember[] }>(url, "cluster/member/add", {
      peerURLs: peerUrls,
      isLearner: true,
    });
    return { added: memberOf(answer.member), all: answer.members.map(memberOf) };
  }

  /** Gives the learner a vote. Rejects while it lacks data. */
  async promote(url: string, id: string): Promise<void> {
    await this.#ask(url, "cluster/member/promote", { ID: id });
  }

  async remove(url: string, id: string): Promise<void> {
    await this.#ask(url, "cluster/member/remove", { ID: id });
  }

  async move(url: string, id: string, peerUrls: readonly string[]): Promise<void> {
    await this.#ask(url, "cluster/member/update", { ID: id, peerURLs: peerUrls });
  }

  /** `url`: of the leading member. */
  async moveLeader(url: string, id: string): Promise<void> {
    await this.#ask(url, "maintenance/transfer-leadership", { targetID: id });
  }

  /**
   * Makes a full etcd accept changes again: it discards its history, frees the space, and clears the alarm. `url`: of the leading member.
   * It comes last, because members don't serve in the meantime. A member that is down raises the alarm again when it comes back.
   */
  async makeRoom(url: string, leader: string): Promise<void> {
    const { header } = await this.#ask<{ header: { revision: string } }>(url, "maintenance/status", {});
    // Refused if an earlier attempt got this far.
    await this.#ask(url, "kv/compaction", { revision: header.revision, physical: true }, COPY_MS).catch(() => {});
    for (const { id, clientUrls } of await this.list(url)) {
      const [other] = clientUrls;
      if (id === leader || other === undefined) continue;
      await this.identityOf(other)
        .then(() => this.#defragment(other))
        .catch(() => {});
    }
    await this.#defragment(url);
    const { alarms = [] } = await this.#ask<{ alarms?: { memberID: string; alarm: string }[] }>(url, "maintenance/alarm", {
      action: "GET",
    });
    for (const one of alarms.filter(({ alarm }) => alarm === "NOSPACE"))
      await this.#ask(url, "maintenance/alarm", { ...one, action: "DEACTIVATE" });
  }

  async #defragment(url: string): Promise<void> {
    await this.#ask(url, "maintenance/defragment", {}, COPY_MS);
  }

  async #ask<T>(url: string, method: string, body: object, answerMs = ANSWER_MS): Promise<T> {
    const { authority, certificate, key } = this.#tls();
    const { hostname } = new URL(url);
    const host = hostname.replace(/^\[|\]$/g, "");
    const failed = (reason: string): WeftError => unavailable(`etcd at ${url} can't do ${method}: ${reason}`);
    const signal = AbortSignal.timeout(answerMs);
    const call = request(`${url}/v3/${method}`, {
      method: "POST",
      ca: authority,
      cert: certificate,
      key,
      agent: false,
      checkServerIdentity: (_name, shown) => checkServerIdentity(host, shown),
      signal,
    });
    const fail = (error: Error): never => {
      throw failed(signal.aborted ? `it didn't answer within ${answerMs} ms` : error.message);
    };
    const response = await responseTo(call, JSON.stringify(body)).catch(fail);
    const text = await consumeText(response).catch(fail);
    const answer = orNull(() => JSON.parse(text) as T & { error?: string });
    if (answer !== null && response.statusCode === 200) return answer;
    throw failed((answer?.error ?? text.trim()).replace(/^etcdserver: /, ""));
  }
}
