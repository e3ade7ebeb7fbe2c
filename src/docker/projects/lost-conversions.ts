// Warns about converted networks that are on Docker's bridge again, although nobody has undone the conversion (conversions.ts).
//
// That happens when a project is started without the file that has the driver. Compose then recreates the network, and connects the
// unchanged containers to it without their aliases. The warning follows from the record and Docker's lists, so it survives a restart.
import { someOf } from "../../base/text.ts";
import { type Code, command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import { nameOf, userNetworksOf } from "../mirror/answers.ts";
import type { Snapshot } from "../mirror/mirror.ts";

/** A project's networks that have returned, and the names of its containers on them. */
interface Returned {
  readonly networks: readonly string[];
  readonly containers: readonly string[];
}

/** A project that is down has no containers, but may have left a network that others use. */
function findReturned(snapshot: Snapshot, project: string, converted: readonly string[]): Returned {
  const bridges = snapshot.networks
    .filter(({ Name, Driver, Labels }) => Driver === "bridge" && Labels?.[PROJECT_LABEL] === project && converted.includes(Name))
    .map(({ Name }) => Name);
  if (bridges.length === 0) return { networks: [], containers: [] };
  const own = snapshot.containers.filter(({ Labels }) => Labels?.[PROJECT_LABEL] === project);
  const networks = bridges.filter((name) => own.some((one) => userNetworksOf(one).includes(name))).sort();
  const containers = own.filter((one) => userNetworksOf(one).some((name) => networks.includes(name))).map(nameOf);
  return { networks, containers };
}

function warningOf(project: string, networks: readonly string[], file: string): Diagnostic {
  const warn = diagnostic("conversion-lost", project);
  const what = networks.length === 1 ? `network ${networks[0]} is` : `networks ${someOf(networks)} are`;
  const cause = `Probably a start command didn't read ${file || "the file with `driver: weft`"}, or that file was replaced`;
  const again = command(`weft project convert ${project}`);
  const undo = command(`weft project convert ${project} --undo`);
  const advice = remedy`run ${again} to convert it again, or ${undo} to stay on the bridge`;
  return warn`project ${project} was converted, but its ${what} on Docker's bridge again. Weft's allowlists, policies and domains no longer apply there, and its services may have lost their names. ${cause}: ${advice}`;
}

/** Reports whether a diagnostic only says that something has no effect on one of these bridges. */
function isConsequence({ code, subject }: Diagnostic, { networks, containers }: Returned): boolean {
  const subjects: Partial<Record<Code, readonly string[]>> = { "labels-without-network": containers, "network-label-idle": networks };
  return subjects[code]?.includes(subject.name) === true;
}

/** Returns a warning for each such project, and those of `others` that these don't replace. */
export function withLostConversions({ docker, records }: DockerContext, others: readonly Diagnostic[]): readonly Diagnostic[] {
  const { snapshot } = docker;
  if (snapshot === null) return others;
  const lost = [...records.conversions].flatMap(([project, { networks, file }]) => {
    const returned = findReturned(snapshot, project, networks);
    return returned.networks.length === 0 ? [] : { returned, warning: warningOf(project, returned.networks, file) };
  });
  const unexplained = others.filter((one) => !lost.some(({ returned }) => isConsequence(one, returned)));
  return [...lost.map(({ warning }) => warning), ...unexplained];
}
