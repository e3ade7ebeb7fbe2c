// The state of each of Docker's containers, and what Weft does next. Both follow from the facts alone (comparison.ts gathers them), so it
// doesn't matter in which order those arrive, or whether an event was lost.
//
//   Docker's Join request ───> unverified ─> connected                  stopped ─> failed ─> due ─> Weft starts it
//                                  ^  └────> disconnected, hidden                    └─────> waiting, abandoned
//                                  └ any change of its name or networks

/** One of a container's endpoints on Weft's networks. "moving": its interface hasn't been found in the container. */
export type Link = "attached" | "moving" | "lost";

export interface Facts {
  /** "changing": Docker is about to restart or remove it. */
  readonly status: "running" | "stopped" | "changing";
  /** How it depends on Weft's networks. "shared": through the namespace of another container. "unknown": its options may ask for them. */
  readonly use: "own" | "shared" | "unknown" | "none";
  readonly links: readonly Link[];
  /** Whether Docker has confirmed its present name and links, while it wasn't starting or stopping the container. */
  readonly isVerified: boolean;
  readonly isInspected: boolean;
  /** Whether it shares the namespace that its owner had before it was restarted or replaced. */
  readonly isLeftBehind: boolean;
  /** Whether Weft or a swarm decides when it runs. */
  readonly isManaged: boolean;
  /** Whether Docker's last error for it is Weft's doing. */
  readonly hasFailed: boolean;
  /** What Weft has stored about that. "blocked": a manager, its owner, a network or the end of a pause has to come first. */
  readonly failure: "none" | "outdated" | "wanted" | "blocked" | "unwanted";
}

/** Null: there is nothing to do. */
export const ACTIONS = {
  /** It has nothing to do with Weft's networks. */
  elsewhere: null,
  changing: null,
  unknown: "inspect",
  unverified: "describe",
  connected: null,
  stopped: null,
  failed: "note",
  /** It has run since its failure. */
  recovered: "forget",
  due: "start",
  // `weft status` names the containers in these states (reports.ts).
  disconnected: null,
  hidden: null,
  "left-behind": null,
  waiting: null,
  abandoned: null,
} as const;

export type State = keyof typeof ACTIONS;
export type Action = NonNullable<(typeof ACTIONS)[State]>;

export function stateOf(facts: Facts): State {
  const { status, use, failure } = facts;
  if (failure === "outdated" || (failure !== "none" && status === "running")) return "recovered";
  if (use === "none" && failure === "none") return "elsewhere";
  if (status === "changing") return "changing";
  return status === "running" ? whileRunning(facts) : whileStopped(facts);
}

function whileRunning({ use, links, isVerified, isInspected, isLeftBehind }: Facts): State {
  if (use !== "own" && !isInspected) return "unknown";
  if (use === "unknown") return "elsewhere";
  if (use === "shared") return isLeftBehind ? "left-behind" : "connected";
  if (!isVerified) return "unverified";
  if (links.includes("lost")) return "disconnected";
  return links.includes("moving") ? "hidden" : "connected";
}

function whileStopped({ isManaged, isInspected, hasFailed, failure }: Facts): State {
  if (isManaged) return "stopped";
  if (!isInspected) return "unknown";
  if (failure === "none") return hasFailed ? "failed" : "stopped";
  return ({ wanted: "due", blocked: "waiting", unwanted: "abandoned", outdated: "recovered" } as const)[failure];
}
