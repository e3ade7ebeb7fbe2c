// `docker system prune` removes a container that Weft has stopped. Its successor then gets new anonymous volumes, so a database whose
// image has a VOLUME starts empty.
import { ADD_PAUSE } from "../../controller/views/sleep.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { isData } from "../../projects/data/mounts.ts";
import { SLEEP } from "../../projects/labels.ts";
import { isAnonymous } from "../../records/volumes.ts";
import { isRunning, type Listed, nameOf } from "../mirror/answers.ts";

/** Returns the container's anonymous volumes with data, as "NAME at PATH". */
export function anonymousData({ Mounts }: Listed): string[] {
  const anonymous = (Mounts ?? []).filter((mount) => isAnonymous(mount) && isData(mount, () => null));
  return anonymous.map(({ Name, Destination }) => `${Name} at ${Destination}`).sort();
}

export const NAME_THE_VOLUME = "copy its data to a named volume, as docs/sleep.md describes";

/** Warns of each container with such a volume that Weft stops when it is idle. */
export function anonymousVolumeWarnings(containers: readonly Listed[], isAsleep: (id: string) => boolean): Diagnostic[] {
  const mayBeStopped = (one: Listed): boolean => {
    const setting = one.Labels?.[SLEEP] ?? "";
    return setting !== "" && !/pause/i.test(setting) && (isRunning(one) || isAsleep(one.Id));
  };
  return containers.filter(mayBeStopped).flatMap((container) => {
    const volumes = anonymousData(container);
    if (volumes.length === 0) return [];
    const name = nameOf(container);
    const warn = diagnostic("sleep-anonymous-volume", name);
    return warn`\`docker system prune\` removes container ${name} while it sleeps, and a new one wouldn't get its anonymous volume ${volumes.join(" and ")}: ${remedy`${NAME_THE_VOLUME}, or ${ADD_PAUSE}`}`;
  });
}
