// FaultService: starts faults, and ends those whose call ends.

import { WeftError } from "../base/errors.ts";
import { render } from "../base/phrase.ts";
import { untilAborted } from "../base/waiting.ts";
import type { Controller } from "../controller/controller.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { Fault, Faults } from "../faults/faults.ts";
import { ANY_PORTS } from "../faults/request.ts";
import { faultRequestOf } from "./fault-request.ts";
import { effectText, originText } from "./fault-text.ts";
import type { Fault as FaultMessage } from "./generated/weft/v1/Fault.ts";
import type { AllHandlers } from "./server.ts";

const byOf = ({ by, home }: Pick<Fault, "by" | "home">): string => (home === null ? by : `${by} on host ${home}`.trimStart());

/** Describes a fault to someone who is looking for the cause of its effects. */
function described(fault: Fault): { readonly effect: string; readonly origin: string } {
  const { hits, ports, endsAtMs, durationMs } = fault;
  const ends = { endsAt: new Date(endsAtMs).toISOString(), endsWithCall: durationMs === null };
  return {
    effect: effectText({ ...fault, from: hits.from, to: hits.to, hosts: hits.hosts, ports: ports === ANY_PORTS ? null : ports }),
    origin: originText({ ...fault, ...ends, by: byOf(fault) }),
  };
}

/** For `weft status` and `weft doctor`. */
export const faultNotes = async (faults: Faults): Promise<Diagnostic[]> =>
  (await faults.list()).map((fault) => {
    const { effect, origin } = described(fault);
    return diagnostic(
      "fault-injected",
      fault.id,
    )`${effect}, because of ${origin}: ${remedy`remove it with ${command(`weft fault rm ${fault.id}`)}`}`;
  });

/**
 * What another host does to packets from the port: the text for a step that names the receiver there, or sends to `destination` through the
 * host.
 */
function atOtherHosts(all: readonly Fault[], sender: string, destination: string | undefined): (event: string, text: string) => string {
  const ends = all
    .filter(({ ports }) => ports === ANY_PORTS)
    .flatMap((fault) =>
      fault.hits.remote
        .filter(
          ({ sends, receives }) => (receives && fault.hits.sends.has(sender)) || (fault.both && sends && fault.hits.receives.has(sender)),
        )
        .map(({ place }) => ({ fault, place })),
    );
  return (event, text) => {
    const isMeant = (address: string): boolean =>
      event === "fdb-hit" ? text.startsWith(address) : event === "sent" && address === destination;
    return ends
      .filter(({ place }) => place.addresses.some(isMeant))
      .map(({ fault, place }) => {
        const { cut, loss, delayMs } = fault;
        const does = cut ? "drops it" : loss > 0 ? "may drop it" : `delivers it ${delayMs} ms later`;
        return `, and host ${place.host} ${does} (${described(fault).origin})`;
      })
      .join("");
  };
}

/**
 * Returns a function that completes the text of a trace step if faults on this or another host dropped or delayed the packet there.
 * `destination`: the packet's destination address, if known.
 */
export async function faultsOnPath(faults: Faults, sender = "", destination?: string): Promise<(event: string, text: string) => string> {
  const all = (await faults.list()).filter(({ hits, both }) => hits.sends.has(sender) || (both && hits.receives.has(sender)));
  const elsewhere = atOtherHosts(all, sender, destination);
  const named = (some: readonly Fault[]): string => some.map((fault) => described(fault).origin).join("; ");
  return (event, text) => {
    if (event === "drop") {
      const isCause = ({ cut, loss }: Fault): boolean =>
        (cut && text.startsWith("fault-cut")) || (loss > 0 && text.startsWith("fault-loss"));
      const causes = all.filter(isCause);
      return causes.length === 0 ? "" : ` (${named(causes)})`;
    }
    const far = elsewhere(event, text);
    if (event !== "sent" || far !== "") return far;
    const slow = all.filter(
      ({ hits, delayMs }) => delayMs > 0 && [...hits.receives, ...hits.sends].some((port) => port !== sender && text.includes(port)),
    );
    return slow.length === 0 ? "" : `, ${slow.reduce((sum, { delayMs }) => sum + delayMs, 0)} ms later (${named(slow)})`;
  };
}

const messageOf = ({ id, hits, ports, startedAtMs, endsAtMs, durationMs, full, notes, ...fault }: Fault): FaultMessage => ({
  ...{ id, from: [...hits.from], to: [...hits.to], hosts: { ...hits.hosts }, both: fault.both, cut: fault.cut, by: byOf(fault) },
  ...{ reject: fault.reject, loss: fault.loss, delayMs: fault.delayMs, seed: fault.seed, full: String(full), notes: [...notes] },
  reset: fault.reset ?? false,
  ...(ports === ANY_PORTS ? {} : { ports: { ...ports } }),
  ...{ startedAt: new Date(startedAtMs).toISOString(), endsAt: new Date(endsAtMs).toISOString(), endsWithCall: durationMs === null },
});

/** With notes about the paths that the fault doesn't affect. */
const withBypasses = (controller: Pick<Controller, "policies">, fault: Fault): Fault => ({
  ...fault,
  notes: [
    ...fault.notes,
    ...controller.policies.faultBypasses({ id: fault.id, from: fault.hits.from, to: fault.hits.to }).map(({ phrase }) => render(phrase)),
  ],
});

export const faultHandlers = (faults: Faults, controller: Pick<Controller, "policies">): AllHandlers["fault"] => ({
  async *Add(message, { signal }) {
    const request = faultRequestOf(message);
    if (message.dryRun) {
      yield { fault: messageOf(withBypasses(controller, await faults.try(request))) };
      return;
    }
    const fault = withBypasses(controller, await faults.add(request));
    if (request.durationMs !== null) {
      yield { fault: messageOf(fault) };
      return;
    }
    const ended = faults.ended(fault.id);
    try {
      yield { fault: messageOf(fault) };
      await untilAborted(signal, ended);
    } finally {
      if (!ended.aborted) await faults.remove([fault.id], "its call ended");
    }
    if (!signal.aborted) throw new WeftError("ABORTED", `fault ${fault.id} ended: ${ended.reason}`);
  },
  async List() {
    return { faults: (await faults.list()).map(messageOf) };
  },
  async Remove({ ids, all }) {
    const removed = await faults.remove(all ? (await faults.list()).map(({ id }) => id) : ids, "it was removed");
    return { faults: removed.map(messageOf) };
  },
});
