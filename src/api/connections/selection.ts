// Selects the connections that a client wants to see.
import { notFound, WeftError } from "../../base/errors.ts";
import type { Controller } from "../../controller/controller.ts";
import type { EndView } from "../../controller/views/ends.ts";
import { isSameService } from "../../records/compose-references.ts";
import type { ComposeNames } from "../../records/projects.ts";
import type { WatchConnectionsRequest__Output } from "../generated/weft/v1/WatchConnectionsRequest.ts";
import { type Observation, observedNamed } from "./observed.ts";

type IsSelected = (end: EndView) => boolean;

export interface Selection {
  readonly isSelected: IsSelected;
  /** The bridge domains that selected connections can be on. Absent: all. */
  readonly domains?: () => string[];
}

const isNotFound = (error: unknown): boolean => error instanceof WeftError && error.code === "NOT_FOUND";

type Find = (controller: Controller, reference: string) => IsSelected | Promise<IsSelected>;

/** A Compose service with its containers on all hosts. */
const ofCompose =
  (names: ComposeNames): IsSelected =>
  ({ compose }) =>
    isSameService(names, compose);

const sandbox: Find = ({ sandboxes, names }, reference) => {
  const { containers } = names.meaning(reference, ["sandbox"]);
  if (containers !== undefined) return ofCompose(containers);
  const { id } = sandboxes.inspect(reference).sandbox;
  return (end) => end.id === id;
};

const network: Find = ({ networks }, reference) => {
  const { id } = networks.inspect(reference).network;
  return (end) => end.network?.id === id;
};

const service: Find = async ({ services }, reference) => {
  const { id, name } = (await services.inspect(reference)).service;
  return (end) => end.id === id || end.services.includes(name);
};

/** A sandbox on another host. */
const elsewhere: Find = ({ networks }, reference) => {
  const found = networks.ends().find(({ name, host }) => host !== "" && name === reference);
  if (found === undefined) {
    const lists = "list them with `weft sandbox ls`, `weft network ls` and `weft service ls`";
    const history = /[.:]|^internet$/.test(reference)
      ? `. Only the history knows domains and addresses: \`weft connections --since 1d ${reference}\``
      : "";
    throw notFound(`no sandbox, network or service is named ${reference}: ${lists}${history}`);
  }
  return ({ id, host }) => id === found.id && host === found.host;
};

/** Finds what has the name, in this order: a sandbox, a network, a service. */
async function named(controller: Controller, reference: string): Promise<IsSelected> {
  const finders = { sandbox, network, service };
  const meaning = controller.names.meaning(reference, ["sandbox", "network", "service"]);
  if (meaning.containers !== undefined) return ofCompose(meaning.containers);
  const [kind] = meaning.kinds ?? (["network"] as const);
  for (const find of kind === undefined ? Object.values(finders) : [finders[kind]]) {
    try {
      return await find(controller, reference);
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  }
  return elsewhere(controller, reference);
}

/** A Compose project's containers and services, and everything on its networks. Null: there is no such project. */
function ofProject({ networks }: Controller, name: string): IsSelected | null {
  const own = new Set(networks.list().flatMap(({ id, project }) => (project === name ? id : [])));
  const isSelected: IsSelected = ({ compose, network }) => compose?.project === name || own.has(network?.id ?? "");
  return own.size > 0 || networks.ends().some(isSelected) ? isSelected : null;
}

/** A project's name is never ambiguous. As in the history, it means the whole project, and whatever else has that name. */
async function namedOrProject(controller: Controller, reference: string): Promise<IsSelected> {
  const isOfProject = ofProject(controller, reference);
  if (isOfProject === null) return await named(controller, reference);
  const isNamed = await named(controller, reference).catch((error: unknown) => (error instanceof WeftError ? null : Promise.reject(error)));
  return (end) => isOfProject(end) || end.compose?.composeName === reference || (isNamed?.(end) ?? false);
}

/** Also finds the containers, projects and networks that only Docker knows. A project may be on networks of both. */
const namedAnywhere =
  (observation: Observation | null): Find =>
  async (controller, reference) => {
    await observation?.look();
    const isOfDocker = observation && observedNamed(observation, reference);
    if (isOfDocker === null) return namedOrProject(controller, reference);
    const isOfWeft = await namedOrProject(controller, reference).catch((error: unknown) =>
      isNotFound(error) ? isOfDocker : Promise.reject(error),
    );
    return (end) => isOfWeft(end) || isOfDocker(end);
  };

/**
 * Throws NOT_FOUND if a reference matches nothing. `unknown`: collects these references instead, because another host of the cluster may
 * know them. In that case, a name means the sandboxes with this name on all hosts.
 */
export async function selectionOf(
  { sandboxes, networks, names }: Pick<WatchConnectionsRequest__Output, "sandboxes" | "networks" | "names">,
  controller: Controller,
  observation: Observation | null,
  unknown?: string[],
): Promise<Selection> {
  const one = async (reference: string, find: Find): Promise<IsSelected> => {
    try {
      const isFound = await find(controller, reference);
      const isNamesake = ({ name, host }: EndView): boolean => unknown !== undefined && host !== "" && name === reference;
      return find === network ? isFound : (end) => isFound(end) || isNamesake(end);
    } catch (error) {
      if (unknown === undefined || !isNotFound(error)) throw error;
      unknown.push(reference);
      return () => false;
    }
  };
  const all = async (references: readonly string[], find: Find): Promise<IsSelected> => {
    const found = await Promise.all(references.map((reference) => one(reference, find)));
    return (end) => found.length === 0 || found.some((isSelected) => isSelected(end));
  };
  const wanted = await Promise.all([all(sandboxes, sandbox), all(networks, network), all(names, namedAnywhere(observation))]);
  const known = networks.filter((reference) => unknown?.includes(reference) !== true);
  const ids = new Set(known.map((reference) => controller.networks.inspect(reference).network.id));
  const domains = (): string[] =>
    controller.networks.list().flatMap(({ id }) => (ids.has(id) ? controller.networks.inspect(id).domains : []));
  return { isSelected: (end) => wanted.every((isSelected) => isSelected(end)), ...(ids.size === 0 ? {} : { domains }) };
}
