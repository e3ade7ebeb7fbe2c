// Converts each file of the comparison with Docker's bridge (differential/corpus.ts), and goes back. That comparison shows that these
// files behave alike on both drivers. This shows that the command accepts them, and keeps their containers as they were.
import { expect } from "vitest";
import { type Case, casesOf, composeFile, GROUPS } from "../differential/corpus.ts";
import { keptOf } from "./projects.ts";

/** One case for each file that this major version of Docker can run. */
export function filesFor(docker: number): Case[] {
  const cases = GROUPS.flatMap(casesOf).filter(({ since = 0 }) => since <= docker);
  return cases.filter((one, at) => cases.findIndex((other) => composeFile(other, "bridge") === composeFile(one, "bridge")) === at);
}

export interface CorpusHost {
  /** Runs a script in the folder of the project `case`. */
  sh(script: string): Promise<string>;
  readonly compose: string;
}

/** The other commands of a case set up the host's firewall and interfaces, for the comparison. */
const dockerLines = (script = ""): string =>
  ["DRIVER=bridge", ...script.split("\n").filter((line) => line.startsWith("docker "))].join("\n");

export async function convertAndUndo({ sh, compose }: CorpusHost, one: Case, isRefused = false): Promise<void> {
  const drivers = (): Promise<string> => sh("docker network ls -f label=com.docker.compose.project=case --format '{{.Driver}}' | sort -u");
  const file = Buffer.from(composeFile(one, "bridge")).toString("base64");
  await sh(`echo ${file} | base64 -d > docker-compose.yml`);
  await sh(dockerLines(one.before));
  try {
    await sh(`${compose} up -d`);
    const kept = await keptOf(sh, "case");
    if (isRefused) {
      const said = await sh("! weft project convert --yes 2>&1");
      expect([said, await keptOf(sh, "case")]).toEqual([expect.stringContaining("stays as it is"), kept]);
      return;
    }
    await sh("weft project convert --yes");
    expect([await drivers(), await keptOf(sh, "case")]).toEqual(["weft", kept]);
    await sh("weft project convert --yes --undo");
    expect(await sh("base64 -w 0 docker-compose.yml")).toBe(file);
    expect([await drivers(), await keptOf(sh, "case")]).toEqual(["bridge", kept]);
  } finally {
    await sh(`${compose} down -t 0; rm -f docker-compose.override.yml .weft-convert-case.json`);
    await sh(dockerLines(one.after));
  }
}
