// Finds out what a deploy from this shell would do besides applying the lists, before `weft policy suggest --write` advises that.
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { WeftError } from "../../base/errors.ts";
import { groupBy } from "../../base/group-by.ts";
import type { Deployment } from "../allowlists/apply.ts";
import type { ExamineDeployment } from "../allowlists/write.ts";
import { Compose } from "./compose.ts";
import { type Config, scaleOf, weftSettingsOf } from "./config.ts";
import { differences } from "./differences.ts";
import { type Container, composeLabel, Docker, serviceOf } from "./docker.ts";
import { findProject } from "./project.ts";

function servicesIn(config: Config, containers: readonly Container[]): Omit<Deployment, "differences" | "isCertain"> {
  const replicas = groupBy(containers, serviceOf);
  // Weft wouldn't wake the successor of a container that sleeps.
  const isUp = (name: string): boolean =>
    replicas.get(name)!.some(({ State }) => State.Running) || "weft.sleep" in weftSettingsOf(config.services[name]!);
  const services = [...replicas.keys()].sort().map((name) => {
    const count = replicas.get(name)!.length;
    return { name, isUp: isUp(name), scale: count === scaleOf(config.services[name]!) ? null : count };
  });
  const wouldStart = Object.entries(config.services).filter(([, one]) => one.profiles === undefined && scaleOf(one) > 0);
  return { services, startsOthers: wouldStart.some(([name]) => !replicas.has(name) || !isUp(name)) };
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
    return {
      ...servicesIn(config, containers),
      differences: [...new Set(certain.map(({ container, what }) => `${serviceOf(container)}: ${what}`))],
      isCertain: certain.length === found.length,
    };
  } catch (error) {
    if (error instanceof WeftError) return null;
    throw error;
  }
};
