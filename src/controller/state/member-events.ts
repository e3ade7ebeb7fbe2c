// Reports events of service members. As for other objects, events are differences between what was last reported and the present state.
import type { Id, ServiceRecord } from "../../records/records.ts";
import type { EventAction, ServiceMemberView } from "../types.ts";

export type MemberStatus = Omit<ServiceMemberView, "addresses" | "traffic">;

/** By host and sandbox, because two hosts may have sandboxes with the same id. */
type Members = ReadonlyMap<string, MemberStatus>;

export class MemberEvents {
  /** Receives each event: "join", "leave", or the member's new state. */
  report: (action: EventAction, id: Id, attributes: Readonly<Record<string, string>>) => void = () => {};
  readonly #reported = new Map<Id, Members>();

  /** The members that a service has at the first call existed before. */
  compare(service: ServiceRecord, members: readonly MemberStatus[]): void {
    const before = this.#reported.get(service.id);
    const now: Members = new Map(members.map((member) => [`${member.isHere ? "" : member.hostId} ${member.sandbox.id}`, member]));
    this.#reported.set(service.id, now);
    if (before === undefined) return;
    for (const [id, member] of before) if (!now.has(id)) this.#add("leave", service, member);
    for (const [id, member] of now) {
      const known = before.get(id)?.state;
      if (known === undefined) this.#add("join", service, member);
      if (member.state !== (known ?? "starting")) this.#add(member.state, service, member);
    }
  }

  forget(service: Id): void {
    this.#reported.delete(service);
  }

  #add(action: EventAction, service: ServiceRecord, { sandbox, host, failure, wokenBy, keptAwakeBy }: MemberStatus): void {
    const isFailure = action === "unhealthy" || action === "unreachable";
    this.report(action, sandbox.id, {
      ...{ name: sandbox.name, service: service.name, serviceId: service.id },
      ...(host === null ? {} : { node: host }),
      ...(isFailure && failure !== null ? { reason: failure } : {}),
      ...((action === "starting" || action === "serving") && wokenBy && { wokenBy }),
      ...(action === "asleep" && keptAwakeBy && { lastClient: keptAwakeBy }),
    });
  }
}
