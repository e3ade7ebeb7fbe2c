// Names the containers that lack a network (dropped-networks.ts) or its settings (lost-settings.ts). Compose restores both when it
// recreates a container, and passes its volumes on. Others would lose their anonymous volumes that way, so they are connected again.
import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import { isRunning, isStopped, type Listed, nameOf } from "../mirror/answers.ts";
import type { Compared } from "./comparison.ts";
import { composeServiceOf, networksWithoutSettings } from "./lost-settings.ts";

const projectOf = ({ Labels }: Listed): string | undefined => Labels?.[PROJECT_LABEL];

/** Recreates the services of these containers, which are of one project. Their running sidecars would otherwise be left behind. */
function recreation(containers: readonly Listed[], all: readonly Compared[]): Phrase {
  const isSidecar = ({ container, owner }: Compared): boolean =>
    owner !== undefined && containers.includes(owner) && isRunning(container) && projectOf(container) === projectOf(owner);
  const sidecars = all.filter(isSidecar).map(({ container }) => container);
  const services = new Set([...containers, ...sidecars].flatMap((one) => composeServiceOf(one) ?? []).sort());
  const line = `docker compose up -d --force-recreate --no-deps ${[...services].map(shellWord).join(" ")}`;
  return say`${command(line)} in the project's folder, with your usual -f and -p options`;
}

/** What to run so that a container with dropped networks runs with them. */
export function reconnection({ container, dropped }: Compared, all: readonly Compared[]): Phrase {
  if (composeServiceOf(container) !== undefined) return recreation([container], all);
  const name = nameOf(container);
  const steps = [...dropped.map((network) => `docker network connect ${network} ${name}`), `docker restart ${name}`];
  return say`${command(steps.join(" && "))}, with the --ip and --alias options that it had`;
}

/** For a container whose failed start has no other report. */
export function ofDroppedNetworks(one: Compared, all: readonly Compared[]): Diagnostic {
  const name = nameOf(one.container);
  const warn = diagnostic("container-network-dropped", name);
  const runs = isStopped(one.container) ? "would start" : "runs";
  const advice = remedy`run ${reconnection(one, all)}`;
  return warn`container ${name} ${runs} without network ${one.dropped.join(" and ")}, which Docker dropped when a start failed: ${advice}`;
}

/** One for each project, because a container may have taken the fixed address of another. */
export function ofLostSettings(context: DockerContext, all: readonly Compared[]): Diagnostic[] {
  const found = all.flatMap(({ container, described }) => {
    const networks = described === undefined ? [] : networksWithoutSettings(context, described);
    return networks.length === 0 ? [] : { container, networks };
  });
  return Array.from(new Set(found.map(({ container }) => projectOf(container))), (project) => {
    const own = found.filter(({ container }) => projectOf(container) === project);
    const containers = own.map(({ container }) => container);
    const who = `${own.length === 1 ? "container" : "containers"} ${someOf(containers.map(nameOf).sort())}`;
    const networks = [...new Set(own.flatMap((one) => one.networks))].sort().join(" and ");
    const warn = diagnostic("container-settings-lost", project);
    const advice = remedy`run ${recreation(containers, all)}`;
    return warn`Compose has recreated network ${networks}, and reconnected ${who} without any fixed addresses, aliases and options: ${advice}`;
  });
}
