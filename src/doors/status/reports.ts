// Whether members answer the front door, across the cluster. Only a member's own host sees its sockets and lists, so it reports what it
// finds in the member's row. A door's own row says whether its host's firewall drops visitors.
import { isDeepStrictEqual } from "node:util";
import type { CnmController } from "../../controller/controller.ts";
import type { DomainPorts, ServiceMemberView } from "../../controller/types.ts";
import { domainPorts, HTTPS_PORT, reachedAmong } from "../../records/domains.ts";
import type { Id, ServiceRecord } from "../../records/records.ts";

/** The kernel doesn't report when a program starts to listen. */
const AGAIN_MS_MIN = 200;

type Controller = Pick<CnmController, "doors" | "services">;

export class Reports {
  readonly #controller: Controller;
  /** By this host's members, with the time of the last change. */
  #reports = new Map<Id, { readonly ports: DomainPorts; readonly sinceMs: number }>();

  constructor(controller: Controller) {
    this.#controller = controller;
  }

  of(member: Id): DomainPorts | undefined {
    return this.#reports.get(member)?.ports;
  }

  /** Looks at this host's members. `againMs`: when to look again, because one that fails may still be starting. */
  look(nowMs: number): { readonly hasChanged: boolean; readonly againMs: number } {
    const { doors } = this.#controller;
    const before = this.#reports;
    const reports: typeof before = new Map();
    const note = (id: Id, ports: DomainPorts | undefined): void => {
      if (ports !== undefined) reports.set(id, isDeepStrictEqual(this.of(id), ports) ? before.get(id)! : { ports, sinceMs: nowMs });
    };
    for (const service of doors.servicesWithDomains().filter(({ cluster }) => cluster)) {
      for (const { sandbox, state } of this.#membersOf(service).filter(({ isHere }) => isHere)) {
        const ask = (port: number) => ({ port, failure: doors.whyUnanswered(service, port, sandbox.id) });
        note(sandbox.id, state === "serving" || state === "asleep" ? domainPorts(service).map(ask) : this.of(sandbox.id));
      }
    }
    const failure = doors.firewall(true);
    if (failure !== null) for (const { id } of doors.sandboxes()) note(id, [{ port: HTTPS_PORT, failure }]);
    this.#reports = reports;
    const failing = [...reports.values()].filter(({ ports }) => ports.some((one) => one.failure !== null));
    return {
      hasChanged: reports.size !== before.size || [...reports].some(([id, report]) => before.get(id) !== report),
      againMs: Math.min(...failing.map(({ sinceMs }) => Math.max(AGAIN_MS_MIN, (nowMs - sinceMs) / 4))),
    };
  }

  /** Why it isn't known whether a member answers at this port. Null: it is known. */
  whyUnchecked(service: ServiceRecord, port: number): string | null {
    const members = service.cluster ? this.#reached(service) : [];
    const silent = members.find((one) => !one.isHere && failureOf(one, port) === undefined);
    const answers = (one: ServiceMemberView): boolean =>
      (one.isHere ? this.#controller.doors.whyUnanswered(service, port, one.sandbox.id) : failureOf(one, port)) === null;
    if (silent === undefined || members.some(answers)) return null;
    return `host ${silent.host} hasn't reported whether its members answer on port ${port}: check that it reaches a manager. A portable host can't check them`;
  }

  /** The warning about a firewall that drops visitors, if only other hosts have doors, and all of them report one. */
  firewallElsewhere(): string | null {
    const service = this.#controller.doors.service(true);
    const doors = service === null ? [] : this.#reached(service);
    if (doors.length === 0 || !doors.every((one) => failureOf(one, HTTPS_PORT))) return null;
    return `host ${doors[0]!.host}: ${failureOf(doors[0]!, HTTPS_PORT)}`;
  }

  #membersOf(service: ServiceRecord): readonly ServiceMemberView[] {
    return this.#controller.services.members(service);
  }

  #reached(service: ServiceRecord): ServiceMemberView[] {
    return reachedAmong(this.#membersOf(service));
  }
}

const failureOf = ({ domainPorts }: ServiceMemberView, port: number): string | null | undefined =>
  domainPorts?.find((one) => one.port === port)?.failure;
