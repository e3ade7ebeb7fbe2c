// What tests of Docker during an outage of Weft have in common.
import { expect } from "vitest";
import type { DockerHost } from "./docker-hosts.ts";

export const SOON = { timeout: 60_000, interval: 200 };

/** The names of the running containers, sorted. */
export const running = async (host: DockerHost): Promise<string[]> =>
  (await host.command("ps", "--filter", "status=running", "--format", "{{.Names}}")).split("\n").filter(Boolean).sort();

/** The warnings of `weft status` about containers that didn't start, by their names. */
export async function failedStarts(host: DockerHost): Promise<Record<string, string>> {
  const { Warnings } = JSON.parse(await host.weft("status", "--format", "json")) as { Warnings: string[] };
  return Object.fromEntries(
    Warnings.flatMap((text) => Array.from(text.matchAll(/^container (\S+) didn't start/g), ([, name]) => [name, text])),
  );
}

/** Runs the command at the end of the container's warning. */
export async function followAdvice(host: DockerHost, container: string): Promise<void> {
  const [, command = ""] = /`docker ([^`]+)`$/.exec((await failedStarts(host))[container] ?? "") ?? [];
  expect(command).toBe(`start ${container}`);
  await host.command(...command.split(" "));
}

/** Ends the container's program without Docker's knowledge. */
export async function crash(host: DockerHost, container: string): Promise<void> {
  const pid = await host.command("inspect", "--format", "{{.State.Pid}}", container);
  expect(Number(pid)).toBeGreaterThan(1);
  await host.machine.do(["sh", "-c", `kill -9 ${pid}`]);
}
