// A prune removes a container that Weft has stopped. Its successor then gets new anonymous volumes, so a database whose image has a VOLUME
// would start empty.
import { isData } from "../../projects/data/mounts.ts";
import { isAnonymous } from "../../records/volumes.ts";
import type { Listed } from "../mirror/answers.ts";

/** Returns the paths at which the container has anonymous volumes with data. */
export function anonymousData({ Mounts }: Pick<Listed, "Mounts">): string[] {
  const anonymous = (Mounts ?? []).filter((mount) => isAnonymous(mount) && isData(mount, () => null));
  return anonymous.map(({ Source, Destination = Source }) => Destination).sort();
}
