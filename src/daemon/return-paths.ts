// Keeps the return routes of sandboxes in line with the store (controller/changes/services/return-paths.ts).
import type { Logger } from "../base/log.ts";
import { paced, repeat } from "../base/repeat.ts";
import type { CnmController } from "../controller/controller.ts";
import { ENDPOINT_PREFIX, NETWORK_PREFIX, SANDBOX_PREFIX, SERVICE_PREFIX } from "../store/keys.ts";
import type { Store } from "../store/store.ts";

const PAUSE_MS = 20;
/** How often what has failed is tried again. */
const AGAIN_MS = 10_000;

/** Returns the function that ends it. */
export function startReturnPaths(log: Logger, store: Store, { services }: CnmController): () => Promise<void> {
  const failed = (error: Error): void => log.error({ err: error }, "cannot update the return routes of sandboxes");
  let rounds = 0;
  const follow = async (): Promise<void> => {
    if (!(await services.followReturnPaths(rounds++ === 0))) paths.cause();
  };
  const paths = paced(follow, PAUSE_MS, failed);
  const again = repeat(async () => paths.cause(), AGAIN_MS, failed);
  const stops = [NETWORK_PREFIX, SANDBOX_PREFIX, ENDPOINT_PREFIX, SERVICE_PREFIX].map((prefix) => store.watch(prefix, () => paths.cause()));
  paths.cause();
  return async () => {
    for (const stop of stops) stop();
    await Promise.all([again.end(), paths.end()]);
  };
}
