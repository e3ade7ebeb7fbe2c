// The driver of a Docker network that doesn't set weft.driver. Such a network starts on any host:
//
//   a host without an underlay, or a worker       a bridge
//   options that need a bridge, or allowlists     a bridge
//   a network with its name was a bridge before   a bridge (network-kinds.ts)
//   otherwise                                     an overlay, or a bridge if the overlay is refused
//
// The overlay of a second manager is often refused, because all Dockers choose the same subnets.

import { orNull } from "../../base/errors.ts";
import { limitIn } from "../../controller/views/engine-options.ts";
import { ENCRYPTED_OPTION } from "../../records/encryption.ts";
import type { DockerHost } from "../host.ts";

type Options = Readonly<Record<string, string>>;
type Engines = Pick<DockerHost["engines"], "mayCreateOverlays" | "checkOptions">;

export interface Choice {
  readonly driver: string;
  /** The driver's options. */
  readonly rest: Options;
}

/** The driver to try first. */
export function defaultChoice(engines: Engines, rest: Options): Choice {
  const bridge = bridgeChoice(engines, rest);
  const overlay = { driver: "overlay", rest };
  if (!engines.mayCreateOverlays() || limitIn(rest) !== undefined) return bridge;
  return !hasValidOptions(engines, overlay) && hasValidOptions(engines, bridge) ? bridge : overlay;
}

/** A bridge that stands in for an overlay. Its frames never leave the host, so there is nothing to encrypt. */
export function bridgeChoice(engines: Engines, { [ENCRYPTED_OPTION]: encrypted, ...rest }: Options): Choice {
  // A value that a manager refuses is refused on every host.
  if (encrypted !== undefined) engines.checkOptions("overlay", { [ENCRYPTED_OPTION]: encrypted });
  return { driver: "bridge", rest };
}

/** Reports whether the driver accepts the options. */
export const hasValidOptions = (engines: Engines, { driver, rest }: Choice): boolean =>
  orNull(() => engines.checkOptions(driver, rest)) !== null;
