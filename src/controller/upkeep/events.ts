// The event log for clients: objects that were created and removed, connections, and programs that started and ended.
//
// Most events are differences between what was last reported and the present state, computed after each commit to the store. So no
// operation can forget an event, and an object that is undone before it was applied is never reported. The latest events are kept for
// clients that reconnect.
import { once } from "node:events";
import { isDeepStrictEqual } from "node:util";
import { notFound } from "../../base/errors.ts";
import { composeNamesIn, composeReference } from "../../records/compose-references.ts";
import type { PolicyRecord } from "../../records/policies.ts";
import { type ComposeNames, composeNamesOf } from "../../records/projects.ts";
import type { Id, ProcessId, ProgramRecord } from "../../records/records.ts";
import { ENDPOINT_PREFIX, NETWORK_PREFIX, PEER_PREFIX, SANDBOX_PREFIX, SERVICE_PREFIX } from "../../store/keys.ts";
import type { Context } from "../state/context.ts";
import type { ControllerEvent, EventAction, EventBatch, EventType } from "../types.ts";

const KEPT = 4096;

/** An object in its last reported state. */
interface Reported {
  readonly type: EventType;
  readonly id: Id;
  readonly attributes: Readonly<Record<string, string>>;
  /** The actions for its start and its end. */
  readonly begins: EventAction;
  readonly ends: EventAction;
  readonly record: object;
  readonly program: ProgramRecord | null;
  /** The policies of a network. */
  readonly policies?: readonly PolicyRecord[];
}

type Needs = Pick<Context, "state" | "store" | "pending" | "clock" | "programs" | "log" | "memberEvents" | "running">;

const CREATED = { begins: "create", ends: "destroy", program: null } as const;

const composeAttributes = (project?: string, displayName?: string): Reported["attributes"] =>
  project === undefined || displayName === undefined ? {} : { project, displayName };

const ofService = (names: ComposeNames | null): Reported["attributes"] =>
  composeAttributes(names?.project, names ? composeReference(names) : undefined);

const idOf = (key: string): Id => key.slice(key.indexOf("/") + 1);

/** Connections start after what they connect, and end before it. */
const byConnection = (a: { readonly key: string }, b: { readonly key: string }): number =>
  Number(a.key.startsWith(ENDPOINT_PREFIX)) - Number(b.key.startsWith(ENDPOINT_PREFIX));

/** The record without the parts that have their own events. */
const rest = (record: object): string => JSON.stringify({ ...record, name: undefined, program: undefined, host: undefined });

export class EventLog {
  readonly #context: Needs;
  readonly #reported = new Map<string, Reported>();
  /** Keys of objects that aren't reported until another object is applied, by the id of that object. */
  readonly #held = new Map<Id, Set<string>>();
  readonly #added = new EventTarget();
  #kept: ControllerEvent[] = [];
  /** The sequence of the latest event that was dropped. */
  #dropped: number;

  /** `start`: a number above all sequences of earlier daemons, such as the time. */
  constructor(context: Needs, start: number) {
    this.#context = context;
    this.#dropped = start;
    const { state, store, pending } = context;
    for (const key of this.#keys()) this.#note(key, this.#describe(key));
    for (const { id, program } of state.sandboxes.values()) {
      if (program !== null && !this.#follow(id, program)) this.#context.running.delete(id);
    }
    store.watch("", (changes) => this.#compare(changes.map(({ key }) => key)));
    context.memberEvents.report = (action, id, attributes) => {
      const names = composeNamesIn(state.services.get(attributes.serviceId ?? ""));
      this.#add("member", action, id, { ...attributes, ...(names && { serviceDisplayName: composeReference(names) }) });
    };
    pending.onApplied = (id) => {
      const keys = this.#held.get(id);
      if (keys === undefined) return;
      this.#held.delete(id);
      this.#compare([...keys]);
    };
  }

  get #last(): number {
    return this.#dropped + this.#kept.length;
  }

  /** Returns the events after this sequence, without waiting. Throws if some of them were dropped. */
  #after(sequence: number): readonly ControllerEvent[] {
    if (sequence < this.#dropped || sequence > this.#last) {
      throw notFound(
        `the events after ${sequence} are gone, because the daemon has restarted or more than ${KEPT} events followed: list the objects again, and watch from ${this.#last}`,
      );
    }
    return this.#kept.slice(sequence - this.#dropped);
  }

  /** Reports an event of something that isn't in this host's store. */
  report(type: "node" | "diagnostic" | "connection", action: EventAction, id: Id, attributes: Reported["attributes"]): void {
    this.#add(type, action, id, attributes);
  }

  /** Returns all stored events. */
  get kept(): EventBatch {
    return { events: [...this.#kept], sequence: this.#last };
  }

  /** Immediately returns what came after `sequence` (absent: nothing), and then each later event, until the signal is aborted. */
  async *follow(sequence: number | undefined, signal: AbortSignal): AsyncGenerator<EventBatch> {
    let at = sequence ?? this.#last;
    yield { events: this.#after(at), sequence: this.#last };
    at = this.#last;
    while (!signal.aborted) {
      if (at === this.#last) await once(this.#added, "event", { signal }).catch(() => {});
      const events = this.#after(at);
      at += events.length;
      if (events.length > 0) yield { events, sequence: at };
    }
  }

  #keys(): string[] {
    const { networks, sandboxes, endpoints, services, peers } = this.#context.state;
    const of = (prefix: string, ids: Iterable<Id>): string[] => [...ids].map((id) => prefix + id);
    return [
      ...of(NETWORK_PREFIX, networks.keys()),
      ...of(SANDBOX_PREFIX, sandboxes.keys()),
      ...of(ENDPOINT_PREFIX, endpoints.keys()),
      ...of(SERVICE_PREFIX, services.keys()),
      ...peers.keys(),
    ];
  }

  #note(key: string, now: Reported | null): void {
    if (now === null) this.#reported.delete(key);
    else this.#reported.set(key, now);
  }

  #add(type: EventType, action: EventAction, id: Id, attributes: Readonly<Record<string, string>>): void {
    this.#kept.push({ sequence: this.#last + 1, at: this.#context.clock.nowIso(), type, action, id, attributes });
    if (this.#kept.length > KEPT) {
      this.#dropped += this.#kept.length - KEPT / 2;
      this.#kept = this.#kept.slice(-KEPT / 2);
    }
    this.#added.dispatchEvent(new Event("event"));
  }

  #compare(keys: readonly string[]): void {
    const changes: { readonly key: string; readonly before: Reported | null; readonly now: Reported | null }[] = [];
    for (const key of new Set(keys)) {
      const before = this.#reported.get(key) ?? null;
      const awaited = before === null ? this.#awaited(key) : undefined;
      if (awaited === undefined) changes.push({ key, before, now: this.#describe(key) });
      else this.#held.getOrInsert(awaited, new Set()).add(key);
    }
    changes.sort(byConnection);
    // A short program has run before its sandbox was disconnected.
    for (const { before, now } of changes) if (before !== null && now === null) this.#unseen(before.id);
    for (const { key, before, now } of changes.toReversed()) {
      if (before === null || now !== null) continue;
      this.#ended(before.id);
      this.#note(key, null);
      this.#addPolicies(before, null);
      this.#add(before.type, before.ends, before.id, before.attributes);
    }
    for (const { key, before, now } of changes) {
      if (now === null) continue;
      this.#note(key, now);
      if (before === null) this.#add(now.type, now.begins, now.id, now.attributes);
      else this.#addChanges(before, now);
      this.#addPolicies(before, now);
      if (now.program === null || (before !== null && isSame(now.program.process, before.program?.process))) continue;
      if (now.program.process !== null) this.#add(now.type, "start", now.id, now.attributes);
      if (!this.#follow(now.id, now.program)) this.#ended(now.id);
    }
  }

  /** Returns the id of the object that must be applied before this one is reported: itself, or a connection's sandbox. */
  #awaited(key: string): Id | undefined {
    const { state, pending } = this.#context;
    const sandbox = key.startsWith(ENDPOINT_PREFIX) ? state.endpoints.get(idOf(key))?.sandboxId : null;
    return [idOf(key), sandbox].find((id) => id && pending.has(id)) ?? undefined;
  }

  #addChanges(before: Reported, { type, id, attributes, record }: Reported): void {
    const { name } = before.attributes;
    if (name !== attributes.name) this.#add(type, "rename", id, { ...attributes, oldName: name! });
    if (rest(before.record) !== rest(record)) this.#add(type, "update", id, attributes);
  }

  /** Reports which policies of a network were created, changed and removed. Null: the network didn't exist before, or doesn't exist now. */
  #addPolicies(before: Reported | null, now: Reported | null): void {
    const network = (now ?? before)!;
    const [known, current] = [before?.policies ?? [], now?.policies ?? []];
    const { displayName } = network.attributes;
    const add = (action: EventAction, { name }: PolicyRecord): void =>
      this.#add("policy", action, name, {
        name,
        network: network.attributes.name!,
        networkId: network.id,
        ...(displayName && { networkDisplayName: displayName }),
      });
    for (const policy of known) if (!current.some(({ name }) => name === policy.name)) add("remove", policy);
    for (const policy of current) {
      const former = known.find(({ name }) => name === policy.name);
      if (former === undefined) add("create", policy);
      else if (!isDeepStrictEqual(former, policy)) add("update", policy);
    }
  }

  /** Reports the end of the program. Returns false if it has already ended. */
  #follow(id: Id, program: ProgramRecord): boolean {
    const { process, supervisor } = program;
    const { programs, log } = this.#context;
    if (process !== null) this.#context.running.set(id, program);
    // The supervisor stores the exit code before it ends. If it was killed, the program may keep running.
    const last = supervisor !== null && programs?.alive(supervisor) ? supervisor : process;
    if (programs === undefined || last === null) return true;
    try {
      return programs.watch(last, () => {
        if (process === null) return this.#unseen(id);
        // Another program may have been started in the meantime.
        if (!isSame(this.#context.running.get(id)?.process, process)) return;
        if (last === process || !this.#follow(id, program)) this.#ended(id);
      });
    } catch (error) {
      log("error", "cannot watch a process, so there will be no event when it ends", { pid: last.pid, error: (error as Error).message });
      return true;
    }
  }

  /** Reports the program if it ended before its supervisor could name its process. */
  #unseen(id: Id): void {
    const { program, attributes } = this.#reported.get(SANDBOX_PREFIX + id) ?? {};
    if (!program || program.process !== null || this.#context.running.has(id) || !this.#context.programs?.exit(id)) return;
    this.#add("sandbox", "start", id, attributes!);
    this.#context.running.set(id, program);
    this.#ended(id);
  }

  #ended(id: Id): void {
    const reported = this.#reported.get(SANDBOX_PREFIX + id);
    if (reported === undefined || !this.#context.running.delete(id)) return;
    const exit = this.#context.programs?.exit(id) ?? null;
    this.#add("sandbox", "die", id, { ...reported.attributes, ...(exit === null ? {} : { exitCode: String(exit.code) }) });
  }

  /** Returns the object in the form in which it is reported. Null: it doesn't exist, or is hidden from clients. */
  #describe(key: string): Reported | null {
    const { state } = this.#context;
    const id = idOf(key);
    switch (key.slice(0, key.length - id.length)) {
      case NETWORK_PREFIX: {
        const record = state.networks.get(id);
        if (record === undefined) return null;
        const { name, driver, policies = [] } = record;
        return {
          ...CREATED,
          type: "network",
          id,
          record,
          attributes: { ...record.labels, name, type: driver, ...composeAttributes(record.project, record.composeName) },
          policies,
        };
      }
      case SANDBOX_PREFIX: {
        const record = state.sandboxes.get(id);
        if (record === undefined) return null;
        const attributes = { ...ofService(composeNamesOf(record)), ...record.labels, name: record.name };
        return { ...CREATED, type: "sandbox", id, record, program: record.program, attributes };
      }
      case ENDPOINT_PREFIX: {
        const record = state.endpoints.get(id);
        const network = record && state.networks.get(record.networkId);
        if (!network || record.sandboxId === null) return null;
        const attributes = {
          ...network.labels,
          container: record.sandboxId,
          name: network.name,
          type: network.driver,
          ...composeAttributes(network.project, network.composeName),
        };
        // Changes to the network itself aren't events, as in Docker.
        return { type: "network", id: network.id, record: {}, program: null, begins: "connect", ends: "disconnect", attributes };
      }
      case SERVICE_PREFIX: {
        const record = state.services.get(id);
        return record === undefined
          ? null
          : {
              ...CREATED,
              type: "service",
              id,
              record,
              ends: "remove",
              attributes: { ...ofService(composeNamesIn(record)), ...record.labels, name: record.name },
            };
      }
      case PEER_PREFIX: {
        const record = state.peers.get(key);
        const network = record?.networkId ? { network: state.networks.get(record.networkId)?.name ?? record.networkId } : {};
        if (record === undefined) return null;
        return { ...CREATED, type: "peer", id: record.address, record, ends: "remove", attributes: { name: record.address, ...network } };
      }
      default:
        return null;
    }
  }
}

const isSame = (a: ProcessId | null | undefined, b: ProcessId | null | undefined): boolean => a?.pid === b?.pid && a?.start === b?.start;
