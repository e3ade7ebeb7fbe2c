// An ambiguous name never selects something. Random projects with few names are compared with a model of what each word may mean.
import { expect, it } from "vitest";
import { meantBy } from "../../src/policy/meant.ts";
import { projectNetwork, projectService, startContainer } from "../support/fakes/compose-containers.ts";
import { startController } from "../support/fakes/controller.ts";
import { random } from "../support/random.ts";

const FIRST_SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const PROJECTS = ["shop", "blog", "web"];
const SERVICES = ["web", "db", "shop"];
const WORDS = [
  ...["shop", "blog", "web", "db", "shop_default", "blog_back", "shop-web", "shop-web-1", "blog-db-2", "web.shop"],
  ...PROJECTS.flatMap((project) => SERVICES.map((service) => `${project}/${service}`)),
];

interface Known {
  readonly id: string;
  readonly name: string;
  /** Its words in steps 2, 3 and so on. */
  readonly steps: readonly (readonly string[])[];
}

function expected(all: readonly Known[], word: string): readonly Known[] {
  const steps = [0, 1, 2].map((at) => all.filter((one) => one.steps[at]?.includes(word)));
  const byId = all.filter(({ id }) => id.startsWith(word));
  return [all.filter(({ name }) => name === word), ...steps, byId].find((some) => some.length > 0) ?? [];
}

it.each(Array.from({ length: 12 }, (_, at) => FIRST_SEED + at))("selects one object or none, with seed %i", async (seed) => {
  const dice = random(seed);
  const bench = await startController();
  const { controller } = bench;
  const known = { networks: [] as Known[], sandboxes: [] as Known[], services: [] as Known[] };
  const plain = await controller.networks.create({ name: dice.pick(["lab", "shop", "web"]) });
  known.networks.push({ ...plain, steps: [] });
  const name = dice.pick(["box", "web", "web.shop"]);
  const { sandbox } = await controller.sandboxes.create({ name, networks: [{ network: plain.id }] });
  known.sandboxes.push({ ...sandbox, steps: [name === "web.shop" ? ["shop/web"] : []] });
  const owners = new Map<string, Set<string>>();
  for (const project of PROJECTS.filter(() => dice.chance(0.7))) {
    let network = plain.id;
    for (const key of dice.pick([["default"], ["back"], ["back", "front"], ["back", "default"], ["default", "default"]])) {
      const created = await projectNetwork(bench, project, key);
      known.networks.push({ ...created, steps: [[`${project}_${key}`], key === "default" ? [project] : [], [project]] });
      network = created.id;
    }
    for (const service of SERVICES.filter(() => dice.chance(0.5))) {
      const steps = [[`${project}/${service}`], [service]];
      owners.set(service, (owners.get(service) ?? new Set()).add(project));
      for (const number of dice.pick([[1], [1], [1, 2]]))
        known.sandboxes.push({ ...(await startContainer(bench, `${project}/${service}`, network, { number })), steps });
      if (dice.chance(0.5))
        known.services.push({ id: await projectService(bench, `${project}/${service}`, network), name: `${project}-${service}`, steps });
    }
  }
  const finders = {
    networks: async (word: string) => controller.networks.inspect(word).network.id,
    sandboxes: async (word: string) => controller.sandboxes.inspect(word).sandbox.id,
    services: async (word: string) => (await controller.services.inspect(word)).service.id,
  };
  for (const kind of ["networks", "sandboxes", "services"] as const) {
    for (const word of WORDS) {
      const meant = expected(known[kind], word).map(({ id }) => id);
      const found = await finders[kind](word).catch((error: Error) => error);
      if (meant.length === 1) expect(found, `${kind} ${word}`).toBe(meant[0]);
      else expect(found, `${kind} ${word}`).toMatchObject({ code: meant.length === 0 ? "NOT_FOUND" : "INVALID_ARGUMENT" });
      const [, listed] = /is ambiguous: use (.*)/.exec(String(found)) ?? [];
      // Each candidate in the error leads to one of the objects.
      if (listed) expect((await Promise.all(listed.split(/, | or /).map(finders[kind]))).sort()).toEqual(meant.sort());
    }
  }
  // Faults, policies and `policy explain` take all sandboxes with a name, but never those of two projects.
  const stations = controller.faults.stations().map(({ station }) => station);
  for (const [service, projects] of owners) {
    const meant = (): string[] => [...new Set(meantBy(service, stations).map(({ compose }) => compose?.project ?? "none"))];
    if (name === service) expect(meant()).toEqual(["none"]);
    else if (projects.size === 1) expect(meant()).toEqual([...projects]);
    else expect(meant).toThrow(`${service} is ambiguous`);
  }
});
