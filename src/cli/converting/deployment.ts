// Finds out what a deploy from this shell would do besides applying the lists, before `weft policy suggest --write` advises that.
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { WeftError } from "../../base/errors.ts";
import { groupBy } from "../../base/group-by.ts";
import type { Deployment } from "../allowlists/apply.ts";
import type { ExamineDeployment } from "../allowlists/write.ts";
import { Compose } from "./compose.ts";
import { type Config, type ServiceConfig, scaleOf, weftSettingsOf } from "./config.ts";
import { differences } from "./differences.ts";
import { type Container, composeLabel, Docker, nameOf, serviceOf } from "./docker.ts";
import { findProject, type Project } from "./project.ts";

const maySleep = (service: ServiceConfig): boolean => "weft.sleep" in weftSettingsOf(service);

/** Reports whether a service joins a namespace with `container:NAME`. Compose sees no dependency in that form. */
const namesContainer = ({ network_mode: network, pid, ipc }: ServiceConfig): boolean =>
  [network, pid, ipc].some((mode) => String(mode).startsWith("container:"));

function servicesIn(config: Config, containers: readonly Container[]): Pick<Deployment, "services" | "isPlain"> {
  const replicas = groupBy(containers, serviceOf);
  const services = [...replicas.keys()].sort().map((name) => {
    const service = config.services[name]!;
    const members = replicas.get(name)!;
    // Weft wouldn't wake the successor of a container that sleeps.
    const isUp = members.some(({ State }) => State.Running) || maySleep(service);
    const scale = members.length === scaleOf(service) ? null : members.length;
    return { name, isUp, scale, mayUpdate: service.pull_policy !== undefined, isLast: namesContainer(service) };
  });
  const isPlain = Object.entries(config.services).every(([name, service]) => {
    const present = services.find((one) => one.name === name);
    const isAsInFiles = present === undefined ? scaleOf(service) === 0 : present.isUp && present.scale === null && !present.isLast;
    // Which profiles are active depends on the shell and on .env.
    return isAsInFiles && service.profiles === undefined && service.pull_policy === undefined;
  });
  return { services, isPlain };
}

/** Returns the side effects of a deploy that no option of Compose prevents. */
function sideEffects({ others }: Project, config: Config, containers: readonly Container[]): string[] {
  return containers.flatMap((one) => {
    const service = serviceOf(one);
    const hasRunningReplica = containers.some((other) => serviceOf(other) === service && other.State.Running);
    const wouldStart = !one.State.Running && hasRunningReplica && !maySleep(config.services[service]!);
    const sidecars = others.filter(({ HostConfig, State }) => State.Running && HostConfig.NetworkMode === `container:${one.Id}`);
    return [
      ...(wouldStart ? [`${service}: its stopped replica ${nameOf(one)} would start`] : []),
      ...sidecars.map((other) => `${service}: ${nameOf(other)} shares its network, and would have none until it is recreated`),
    ];
  });
}

export const examineDeployment: ExamineDeployment = async (name, start, env) => {
  const files = start.files.map((one) => resolve(one)).filter(existsSync);
  const invocation = { name, folder: resolve(start.folder), files, envFiles: start.envFiles.map((one) => resolve(one)) };
  try {
    const docker = await Docker.find(env);
    const project = await findProject(docker, name);
    const compose = await Compose.find(invocation, composeLabel(project.containers.at(-1)!, "version"), env);
    const { config, profiles } = await compose.config(files, [...new Set(project.containers.map(serviceOf))]);
    const containers = project.containers.filter((one) => serviceOf(one) in config.services);
    const found = await differences(docker, { compose, sources: files, profiles, config, containers, home: env.HOME });
    // The hash of Compose 1 also changes with the lists.
    const certain = found.filter(({ kind }) => kind !== "unknown" && !(kind === "settings" && compose.isFirst));
    const changes = certain.map(({ container, what }) => `${serviceOf(container)}: ${what}`);
    return {
      ...servicesIn(config, containers),
      differences: [...new Set([...changes, ...sideEffects(project, config, containers)])],
      isCertain: certain.length === found.length,
    };
  } catch (error) {
    if (error instanceof WeftError) return null;
    throw error;
  }
};
