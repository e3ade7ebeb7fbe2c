// The phase of a container's start, and what Weft does next. Both are pure functions of what Weft and Docker have stored, so the next
// daemon goes on where the last one ended. gateways.ts carries out the actions.
//
//   Join ─┬─> held ───┬─> arranged ─> ended        Connecting a running container to another network begins the same way.
//         ├─> closed ─┤
//         └─> joined ─┘
//
//   held       Docker 27 or older has no namespace yet. The interface has another name, so that the start fails without Weft. A thread
//              gives the name back when the namespace appears, and closes that
//   closed     a table in the namespace drops the packets of its new interfaces
//   joined     open, with the routes that Docker has set
//   arranged   open, with Weft's routes and ports
//
// What Weft knows of the container grows independently, because Docker's API only answers once the program runs. While a start awaits its
// allowlists, Weft's networks carry none of its traffic in any phase (containers/late-lists.ts).
import { isConnected, type StoredContainer } from "../mirror/files/container.ts";
import type { DockerEndpoint, DockerRecords } from "../records.ts";

/** The earliest comes first. */
const PHASES = ["held", "closed", "joined", "arranged", "ended"] as const;
export type Phase = (typeof PHASES)[number];

export function phaseOf({ joined, held, isClosed, arranged }: DockerEndpoint): Phase {
  if (joined === null) return "ended";
  if (held !== undefined) return "held";
  if (isClosed) return "closed";
  return arranged === undefined ? "joined" : "arranged";
}

/** Reports whether only Weft can let the container's packets pass. */
export const isShut = (phase: Phase): boolean => phase === "held" || phase === "closed";

/** Reports whether Docker's API has yet to describe the endpoint's container for the first time, which applies its labels. */
export const awaitsLabels = (endpoint: DockerEndpoint | undefined): boolean => endpoint?.stopSignal === null;

/** One start of a container, from its first Join to its last Leave. */
export interface Start {
  /** Of its namespace. Docker chooses a new one for each start. */
  readonly path: string;
  /** The earliest of its endpoints' phases. */
  readonly phase: Phase;
  readonly awaitsLists: boolean;
  /** Docker's ids of its endpoints on Weft's networks. */
  readonly ids: readonly string[];
  /** The usual names of the interfaces that are held. */
  readonly held: readonly string[];
  /** The inputs with which its endpoints were last arranged. */
  readonly inputs: readonly string[];
  readonly hasStub: boolean;
  readonly hasNetAdmin: boolean;
  /** Whether it is cut off unless it is arranged. Containers that Docker routes by itself work anyway, once their lists are known. */
  readonly needsArranging: boolean;
}

export function startIn(records: Pick<DockerRecords, "endpointsIn">, path: string): Start {
  const entries = records.endpointsIn(path);
  const endpoints = entries.map(([, one]) => one);
  const phases = endpoints.map(phaseOf);
  const hasStub = endpoints.some((one) => one.path === "stub");
  return {
    path,
    phase: PHASES.find((one) => phases.includes(one)) ?? "ended",
    awaitsLists: endpoints.some(({ awaitsLists }) => awaitsLists),
    ids: entries.map(([id]) => id),
    held: endpoints.flatMap(({ held }) => held ?? []),
    inputs: endpoints.flatMap(({ arranged }) => arranged ?? []),
    hasStub,
    hasNetAdmin: endpoints.some(({ hasNetAdmin }) => hasNetAdmin),
    needsArranging: hasStub || endpoints.some((one) => isShut(phaseOf(one)) && !one.awaitsLists),
  };
}

/**
 * How far Docker is, by its files. "binding": it has added all endpoints, but stored no ports yet. "starting": only the program is missing.
 * "gone": the program has ended, and so has the namespace.
 */
export type Progress = "unreadable" | "connecting" | "binding" | "starting" | "running" | "gone";

/** `container` null: Docker's files can't be read. */
export function progressOf({ ids }: Pick<Start, "ids">, container: StoredContainer | null, hasNamespace: boolean): Progress {
  if (container === null) return "unreadable";
  if (!isConnected(container, ids)) return "connecting";
  if (!container.isStarting) return hasNamespace ? "running" : "gone";
  const isBinding = container.endpoints.some(
    ({ isOnGatewayBridge, hasPorts, bound }) => isOnGatewayBridge && hasPorts && bound.length === 0,
  );
  return isBinding ? "binding" : "starting";
}

/** Why Weft looks. "finished": Docker has finished a change, and has bound all ports that it is going to. "listed": the lists now apply. */
export type Cause = "look" | "finished" | "listed";

export interface Situation {
  readonly cause: Cause;
  readonly progress: Progress;
  /** Whether a thread is waiting to arrange the container. */
  readonly hasThread: boolean;
  /** Returns the inputs of the layout that the container should have. Null: it stays as Docker has made it. It is costly. */
  inputs(): string | null;
}

/**
 * Only the last four let packets pass.
 *
 *   wait              Docker isn't ready, a thread is at work, or the start has ended
 *   defer             look again when the thread has ended, which doesn't know of this change
 *   fail              the phase stays, and `weft status` says why
 *   open              only end the closing: without Docker's files there is nothing to arrange
 *   publish           tell the controller the container's ways and ports. Its routes stay
 *   arrange           also unplug the stub, and set the routes and names
 *   arrange-later     the same by a thread, as soon as Docker has configured the namespace
 */
export type Action = "wait" | "defer" | "fail" | "open" | "publish" | "arrange" | "arrange-later";

export function nextAction(start: Pick<Start, "phase" | "hasStub" | "inputs">, situation: Situation): Action {
  const { phase, hasStub } = start;
  const { cause, progress, hasThread } = situation;
  if (phase === "ended") return "wait";
  if (hasThread) return cause === "look" ? "wait" : "defer";
  // A stub that is still on docker_gwbridge would carry traffic past the lists.
  if (progress === "unreadable") return cause === "listed" && !hasStub ? "open" : "fail";
  if (progress === "connecting" || progress === "gone" || (progress === "binding" && cause === "look")) return "wait";
  const isStarting = progress !== "running";
  // Docker has routed a starting container correctly if it wasn't closed.
  if (isStarting && !isShut(phase)) return "publish";
  // A program may have deleted the default route on purpose, as VPN clients do. So routes are only set when their inputs change.
  const inputs = situation.inputs();
  if (inputs === null || start.inputs.includes(inputs)) return "publish";
  return isStarting && phase === "held" ? "arrange-later" : "arrange";
}
