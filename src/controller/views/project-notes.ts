// What users of Compose may not expect of their projects, although it is often what they want.

import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { Claim } from "../../projects/records.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { projectsOf } from "../state/projects.ts";

/** Docker reports nothing when a user stops a container that sleeps. */
function ofSleepers(context: ViewContext, project: string, claim: Claim): Diagnostic[] {
  const sleeping = new Set(Array.from(context.state.sandboxes.values(), ({ asleep }) => asleep?.container?.name));
  const withVolumes = projectsOf(context).listed?.filter((one) => one.project === project && one.dataPath !== undefined) ?? [];
  const names = claim.services.flatMap(({ container, composeName }) =>
    sleeping.has(container) && withVolumes.some((one) => one.composeName === composeName) ? container : [],
  );
  if (names.length === 0) return [];
  const tell = diagnostic("sleep-outlasts-stop", "", { object: project });
  const hold = command(`weft project stop ${shellWord(project)}`);
  return [tell`clients can wake ${someOf(names)}, even after Docker's own stop command: ${remedy`before a backup, also run ${hold}`}`];
}

/** Weft doesn't connect them itself, because the new network may be another project's with the same name. */
function ofEvicted(context: ViewContext, network: NetworkRecord): Diagnostic[] {
  const { state } = context;
  const evicted = projectsOf(context).evicted.get(network.composeName ?? "") ?? new Set();
  return [...evicted].flatMap((id) => {
    const sandbox = state.sandboxes.get(id);
    if (sandbox === undefined || state.endpointsOfSandbox(id).some(({ networkId }) => networkId === network.id)) {
      evicted.delete(id);
      return [];
    }
    const tell = diagnostic("sandbox-left-out");
    const connect = command(`weft network connect ${shellWord(network.composeName!)} ${sandbox.name}`);
    return tell`sandbox ${sandbox.name} lost network ${network.composeName!} when its project went down: ${remedy`run ${connect}`}`;
  });
}

export const projectNotes = (context: ViewContext): Diagnostic[] => [
  ...[...projectsOf(context).claims].flatMap((entry) => ofSleepers(context, ...entry)),
  ...[...context.state.networks.values()].flatMap((network) => ofEvicted(context, network)),
];
