// Converts the files of the comparison with Docker's bridge, with the Docker and the Compose 1 of Debian 12.
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { convertAndUndo, filesFor } from "../support/converting/corpus.ts";
import { type Case, DOCKER } from "../support/differential/corpus.ts";
import { PROJECT, Site } from "../support/differential/site.ts";
import { composeProgram } from "../support/docker/compose.ts";
import { succeeded } from "../support/weft-host.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });

const PROGRAM = await composeProgram();
let site: Site;

async function sh(script: string): Promise<string> {
  const { disk, machine } = site.host;
  const whole = `PATH=${ROOT}/bin:${dirname(PROGRAM)}:$PATH; cd ${disk}/${PROJECT}\n${script}`;
  return succeeded("sh", [script], await machine.do(["sh", "-ec", whole], { timeoutMs: 300_000 }));
}

/** Compose 1 would recreate such a container outside of the other's namespace, so the command refuses. */
const hasSidecar = ({ services }: Case): boolean => Object.values(services).some(({ network_mode: mode }) => mode?.startsWith("service:"));

beforeAll(async () => {
  site = await Site.start([]);
  await site.become("single host");
  mkdirSync(join(site.host.disk, PROJECT));
});
afterAll(() => site?.end());

it.each(filesFor(DOCKER).map((one) => [one.name, one] as const))("converts %s, and goes back", (_, one) =>
  convertAndUndo({ sh, compose: "docker-compose" }, one, DOCKER === 20 && hasSidecar(one)),
);
