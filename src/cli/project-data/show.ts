// The course of `weft project data`: Compose resolves the files, Docker knows the images, and the daemon applies the rules.
import { unavailable } from "../../base/errors.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { shellWord } from "../../base/shell-word.ts";
import { Docker } from "../compose/docker.ts";
import type { CliSession } from "../session.ts";
import { openFiles, type UpOptions } from "./files.ts";
import { reportOf } from "./report.ts";
import { otherServices, requestFor, startingServices } from "./request.ts";
import { reportText } from "./text.ts";
import { missingWarnings, oldNetworkWarnings } from "./warnings.ts";

/** `compose`: the program with the project's options. */
function upCommand(compose: string, { profiles, services }: UpOptions): string {
  const options = profiles.map((one) => `--profile ${shellWord(one)}`);
  const named = services.length > 0 ? ["--no-deps", ...services.map(shellWord)] : [];
  return [compose, ...options, "up -d", ...named].join(" ");
}

/** Prints what `up -d` with these options would do with the project's data. */
export async function showData(session: CliSession, options: UpOptions): Promise<void> {
  if (SERVES_HOST)
    throw unavailable("Weft's container has no Compose, so it can't read a project's files: `weft project ls` shows the owners");
  const { env, columns } = session.host;
  const docker = await Docker.find(env);
  const files = await openFiles(docker, options, env);
  const { name, folder } = files.compose.invocation;
  const services = await startingServices(docker, files, options.services);
  const request = requestFor(name, services, await otherServices(docker, files, services));
  const answer = await session.client.call("project", "PreviewData", { ...request, folder });
  const compose = await files.compose.commandLine();
  const report = reportOf(files.compose.invocation, upCommand(compose, options), services, answer);
  const warnings = [...missingWarnings(services, compose), ...oldNetworkWarnings(name, services, await docker.networks())];
  session.printObject({ ...report, Warnings: warnings }, () => reportText(report, columns));
  session.reportWarnings(warnings);
}
