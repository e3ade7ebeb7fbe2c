// Starts to follow the MACs and addresses that programs add in sandboxes on the LAN (controller/upkeep/further.ts).
import { systemTimers } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { type Caused, paced, repeat } from "../base/repeat.ts";
import type { CnmController } from "../controller/controller.ts";
import { MacHolder } from "../netns/mac-holder.ts";
import { StationReader } from "../netns/stations.ts";
import { native } from "../ports/native.ts";
import { closeFds } from "../ports/port.ts";
import { ENDPOINT_PREFIX, NETWORK_PREFIX } from "../store/keys.ts";
import type { Store } from "../store/store.ts";

/** Nothing reports namespaces that come and go. These rounds also find the host's new addresses. */
const ROUNDS_MS = 2000;
const PAUSE_MS = 100;

/** Returns the function that ends it. */
export function startFurther(log: Logger, store: Store, { lan }: CnmController): () => Promise<void> {
  const failed = (error: Error): void => log.error({ err: error }, "cannot track the MACs and addresses of sandboxes on the LAN");
  const reader = new StationReader(native(), () => following.cause());
  const holder = new MacHolder(
    native(),
    (socket) => closeFds([socket]),
    systemTimers,
    () => following.cause(),
  );
  const following: Caused = paced(() => lan.followFurther(reader, holder, native()), PAUSE_MS, failed);
  const rounds = repeat(async () => following.cause(), ROUNDS_MS, failed);
  const stops = [NETWORK_PREFIX, ENDPOINT_PREFIX].map((prefix) => store.watch(prefix, () => following.cause()));
  return async () => {
    for (const stop of stops) stop();
    await Promise.all([rounds.end(), following.end()]);
    await holder.hold([]);
  };
}
