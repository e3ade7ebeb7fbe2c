// Short-lived hosts: embedded hosts with temporary state, which can't come back once their process has ended. Such a host leaves when it
// stops. Otherwise the managers remove it (manager/expiry.ts), and no host warns of its absence.
//
// A host asks for this in its features when it joins. The manager then marks its row, and nothing changes that mark later.
import { WeftError } from "../base/errors.ts";
import { SHORT_LIVED } from "./host-traits.ts";
import { isPortable } from "./portable-hosts.ts";

/** Reports whether a host with these features is short-lived by its own choice. A Linux host never is. */
export const asksToBeShortLived = (features: readonly string[] = []): boolean => features.includes(SHORT_LIVED) && isPortable({ features });

/** The error for all requests of a short-lived host that the managers no longer know. */
export const expired = (): WeftError =>
  new WeftError(
    "PERMISSION_DENIED",
    "this short-lived host was removed from the cluster, which happens after five minutes without contact, as when its machine sleeps: start a new host, or leave the cluster and join it again",
  );
