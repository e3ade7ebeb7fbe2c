// Finds out what a deploy from this shell would do besides applying the lists, before `weft policy suggest --write` advises that.
import { WeftError } from "../../base/errors.ts";
import { type DeployedService, deployedServices } from "../compose/commands.ts";
import { type Config, type ServiceConfig, scaleOf, weftSettingsOf } from "../compose/config.ts";
import { differences } from "../compose/differences/differences.ts";
import { type Container, Docker, nameOf, serviceOf } from "../compose/docker.ts";
import type { Invocation } from "../compose/invocation.ts";
import { scheduledJobs } from "../compose/profiles.ts";
import { findProject, hasOldNames, type Project, resolveProject } from "../compose/project.ts";
import type { Environment } from "../docker-programs.ts";

/** How the project's containers compare with its files, apart from Weft's settings. */
export interface Deployment {
  /** Compose with the project's options. */
  readonly commandLine: string;
  /** What a deploy would change, such as "web: it runs with another value of MODE". */
  readonly differences: readonly string[];
  /** There are no others. */
  readonly isCertain: boolean;
  /** Those that have containers. */
  readonly services: readonly DeployedService[];
  /** A plain `up` would start, pull and remove nothing else. */
  readonly isPlain: boolean;
}

const maySleep = (service: ServiceConfig): boolean => "weft.sleep" in weftSettingsOf(service);

function isPlain(config: Config, services: readonly DeployedService[]): boolean {
  return Object.entries(config.services).every(([name, service]) => {
    const present = services.find((one) => one.name === name);
    const isAsInFiles = present === undefined ? scaleOf(service) === 0 : present.isUp && present.scale === null && present.stage === 0;
    // Which profiles are active depends on the shell and on .env.
    return isAsInFiles && service.profiles === undefined && service.pull_policy === undefined;
  });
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

/** Null: Docker or Compose can't be asked. */
export async function examineDeployment(invocation: Invocation, env: Environment): Promise<Deployment | null> {
  try {
    const docker = await Docker.find(env);
    const project = await findProject(docker, invocation.name);
    const resolved = await resolveProject(project, { ...invocation, hasOldNames: hasOldNames(project.containers) }, env);
    const { compose, config } = resolved;
    const containers = project.containers.filter((one) => serviceOf(one) in config.services);
    const found = await differences(docker, { resolved, containers, home: env.HOME });
    const certain = found.filter(({ kind }) => kind !== "unknown");
    const changes = certain.map(({ container, what }) => `${serviceOf(container)}: ${what}`);
    const services = deployedServices(config, containers);
    const profiles = services.flatMap((one) => one.profiles);
    const jobs = scheduledJobs(config, profiles).map((name) => `${name}: this scheduled job would be registered, unless it already is`);
    return {
      commandLine: await compose.commandLine(),
      differences: [...new Set([...changes, ...sideEffects(project, config, containers), ...jobs])],
      isCertain: certain.length === found.length,
      services,
      isPlain: isPlain(config, services),
    };
  } catch (error) {
    if (error instanceof WeftError) return null;
    throw error;
  }
}
