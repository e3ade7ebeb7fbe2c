// Short-lived hosts: embedded hosts with temporary state, which can't come back once their process has ended. Such a host leaves when it
// stops. Otherwise the managers remove it (manager/expiry.ts), and no host warns of its absence.
//
// A host asks for this in its features when it joins. The manager then marks its row, and nothing changes that mark later. A manager of
// an earlier version doesn't, and admits an ordinary host.
import { WeftError } from "../base/errors.ts";
import type { Feature } from "./features.ts";
import { isPortable } from "./portable-hosts.ts";

/** Only short-lived hosts list it, and nothing needs it. */
export const SHORT_LIVED_FEATURE: Feature = { name: "short-lived", what: "short-lived hosts", userIn: () => null };

/** Reports whether a host with these features is short-lived by its own choice. A Linux host never is. */
export const asksToBeShortLived = (features: readonly string[] = []): boolean =>
  features.includes(SHORT_LIVED_FEATURE.name) && isPortable({ features: [...features] });

/** The warning for a short-lived host that was admitted as an ordinary one. */
export const neverExpires = (name: string): string =>
  `the manager's version of Weft doesn't know short-lived hosts, so this one stays in the cluster if its program ends without close(): upgrade the managers, or then run \`weft node rm --force ${name}\` on one`;

/** The error for all requests of a short-lived host that the managers no longer know. */
export const expired = (): WeftError =>
  new WeftError(
    "PERMISSION_DENIED",
    "this short-lived host was removed from the cluster, which happens after five minutes without contact, as when its machine sleeps: start a new host, or leave the cluster and join it again",
  );
