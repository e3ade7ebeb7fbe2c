// Finds out what a project would lose if it were deployed from this shell, before `weft policy suggest --write` advises that.
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { WeftError } from "../../base/errors.ts";
import type { FindLosses } from "../allowlists/write.ts";
import { Compose } from "./compose.ts";
import { differences } from "./differences.ts";
import { composeLabel, Docker, serviceOf } from "./docker.ts";
import { findProject } from "./project.ts";

export const deployLosses: FindLosses = async (name, start, env) => {
  const files = start.files.map((one) => resolve(one)).filter(existsSync);
  const invocation = { name, folder: resolve(start.folder), files, envFiles: start.envFiles.map((one) => resolve(one)) };
  try {
    const docker = await Docker.find(env);
    const project = await findProject(docker, name);
    const compose = await Compose.find(invocation, composeLabel(project.containers.at(-1)!, "version"), env);
    const { config, profiles } = await compose.config(files, [...new Set(project.containers.map(serviceOf))]);
    const containers = project.containers.filter((one) => serviceOf(one) in config.services);
    const found = await differences(docker, { compose, sources: files, profiles, config, containers, home: env.HOME });
    return [...new Set(found.flatMap(({ container, what, isLoss }) => (isLoss ? `${serviceOf(container)}: ${what}` : [])))];
  } catch (error) {
    if (error instanceof WeftError) return null;
    throw error;
  }
};
