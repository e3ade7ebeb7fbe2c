// Docker and Weft do the same things, each in its own machine made of namespaces, and the results are compared (test/support/oracle/areas):
// the `network` commands and their JSON, refusals and exit codes, what a container finds inside, DNS answers, published ports, who reaches
// whom, and the `service` and `node` commands of a cluster of one host. Ids, times, random MAC addresses, "sandbox" for "container", and
// the remedies behind error messages don't count as differences. All others need an entry in test/support/oracle/differences.ts.
//
// Docker is Debian's, or with WEFT_TEST_DOCKER=moby the newest engine behind Debian's client. The slow suite runs both.
// @needs docker
import { afterAll, beforeAll, expect, it } from "vitest";
import { AREAS } from "../support/oracle/areas.ts";
import { reasonOf, reasonsFor } from "../support/oracle/differences.ts";
import { DockerSide } from "../support/oracle/docker.ts";
import { buildMoby, engine } from "../support/oracle/engines.ts";
import { Machine } from "../support/oracle/machine.ts";
import { dockerPackages } from "../support/oracle/packages.ts";
import { Pair } from "../support/oracle/pair.ts";
import { WeftSide } from "../support/oracle/weft.ts";
import { OracleLab } from "../support/oracle/world.ts";

const ENGINE = process.env.WEFT_TEST_DOCKER ?? "debian";
/** Weft's first pool, so that both sides choose the same subnets. */
const SAME_POOL = ["--default-address-pool", "base=10.56.0.0/14,size=20"];
const AREA_MS = 600_000;

const lab = new OracleLab(`weft-t${process.pid}-oracle`);
let docker: DockerSide;
let weft: WeftSide;
const comparedAreas: string[] = [];
const usedReasons = new Set<string>();

beforeAll(async () => {
  await dockerPackages();
  if (ENGINE === "moby") await buildMoby();
  lab.claim();
  docker = new DockerSide(new Machine(lab, "docker"), engine(ENGINE));
  weft = new WeftSide(new Machine(lab, "weft"));
  lab.machines = [docker.machine, weft.machine];
  await Promise.all(lab.machines.map((machine) => machine.start()));
  await docker.start(SAME_POOL);
  await weft.start();
});
afterAll(() => lab.tearDown());

it.for([...AREAS])("%s: each difference from Docker is listed", { timeout: AREA_MS }, async ([area, compare]) => {
  const pair = new Pair({ docker, weft });
  try {
    await compare(pair);
  } finally {
    await pair.clean();
  }
  const found = pair.cases.flatMap(({ name, differences }) => differences.map((difference) => ({ area, name, ...difference })));
  for (const reason of found.flatMap((one) => reasonOf(ENGINE, one) ?? [])) usedReasons.add(reason.id);
  comparedAreas.push(area);
  expect(pair.cases).not.toEqual([]);
  expect(found.filter((one) => reasonOf(ENGINE, one) === undefined)).toEqual([]);
});

it("each listed difference still occurs", () => {
  expect(comparedAreas, "this test needs the results of all areas").toEqual([...AREAS.keys()]);
  const listed = reasonsFor(ENGINE).map(({ id }) => id);
  expect(listed.filter((id) => !usedReasons.has(id))).toEqual([]);
});
