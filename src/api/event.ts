// EventService.

import { invalidArgument } from "../base/errors.ts";
import { exactName, refersTo } from "../base/references.ts";
import { linkedController } from "../base/waiting.ts";
import type { Controller } from "../controller/controller.ts";
import { type ControllerEvent, EVENT_ACTIONS, type EventAction, type EventBatch } from "../controller/types.ts";
import { withComposeFilters } from "./compose-filters.ts";
import type { Event } from "./generated/weft/v1/Event.ts";
import { filtered, hasLabel, type Matchers, pointInTime } from "./lists.ts";
import type { AllHandlers } from "./server.ts";

const TYPES = ["network", "sandbox", "service", "member", "peer", "node", "policy", "diagnostic", "connection"];
/** The longest time of a timer. A later `until` would only take effect after the daemon was replaced. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Events of objects with this name, or whose id starts with it. Connections are events of their network, as in Docker. */
const named = (type: string) => (value: string) => (event: ControllerEvent) =>
  event.type === type && refersTo(value, event.id, [event.attributes.name, event.attributes.displayName]);

const MATCHERS: Matchers<ControllerEvent> = {
  type(value) {
    const type = value === "container" ? "sandbox" : value;
    if (!TYPES.includes(type)) throw invalidArgument(`invalid filter 'type=${value}': the types are ${TYPES.join(", ")}`);
    return (event) => event.type === type;
  },
  event(value) {
    if (!EVENT_ACTIONS.includes(value as EventAction))
      throw invalidArgument(`invalid filter 'event=${value}': the events are ${EVENT_ACTIONS.join(", ")}`);
    return (event) => event.action === value;
  },
  container: named("sandbox"),
  sandbox: named("sandbox"),
  // Events of policies are also events of their network.
  network: (value) => (event) =>
    named("network")(value)(event) ||
    (event.type === "policy" &&
      refersTo(value, event.attributes.networkId!, [event.attributes.network, event.attributes.networkDisplayName])),
  // Events of members are also events of their service.
  service: (value) => (event) =>
    named("service")(value)(event) ||
    (event.type === "connection" && event.id === (exactName(value) ?? value)) ||
    (event.type === "member" &&
      refersTo(value, event.attributes.serviceId!, [event.attributes.service, event.attributes.serviceDisplayName])),
  member: named("member"),
  peer: named("peer"),
  node: named("node"),
  policy: named("policy"),
  label: (value) => (event) => hasLabel(event.attributes, value),
};

const eventMessage = ({ sequence, attributes, ...event }: ControllerEvent): Event => ({
  ...event,
  sequence: String(sequence),
  attributes: { ...attributes },
});

export function eventHandlers(controller: Controller): AllHandlers["event"] {
  return {
    async *Watch({ after, filters: given, since, until }, { signal }) {
      const filters = withComposeFilters(controller, given);
      const select = ({ events, sequence }: EventBatch) => ({
        events: filtered(events, filters, MATCHERS).map(eventMessage),
        sequence: String(sequence),
      });
      filtered([], filters, MATCHERS); // refuses invalid filters even where nothing is compared with them
      const nowMs = Date.now();
      const sinceMs = since === "" ? null : pointInTime(since, nowMs, "since");
      const untilMs = until === "" ? null : pointInTime(until, nowMs, "until");
      if (after !== undefined && sinceMs !== null) throw invalidArgument("after and since can't be combined: use one of them");
      const isIn = ({ at }: ControllerEvent): boolean =>
        Date.parse(at) >= (sinceMs ?? 0) && Date.parse(at) <= (untilMs ?? Number.POSITIVE_INFINITY);

      const ended = linkedController(signal);
      const timer = untilMs === null ? undefined : setTimeout(() => ended.abort(), Math.min(Math.max(untilMs - nowMs, 0), TIMER_MS_MAX));
      try {
        let position = after === undefined ? undefined : Number(after);
        if (sinceMs !== null) {
          const { events, sequence } = controller.events.kept;
          yield select({ events: events.filter(isIn), sequence });
          position = sequence;
        }
        if (untilMs !== null && untilMs <= nowMs) return;
        for await (const { events, sequence } of controller.events.follow(position, ended.signal)) {
          const batch = select({ events: events.filter(isIn), sequence });
          // The first response is always sent.
          if (batch.events.length > 0 || position === undefined) yield batch;
          position = sequence;
        }
      } finally {
        clearTimeout(timer);
        ended.abort();
      }
    },
  };
}
