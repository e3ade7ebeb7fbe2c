// A container with weft.egress looks up a neighbour that isn't running. test/nightly/docker-false-alarms.test.ts has a real Docker.
import { afterEach, beforeEach, expect, it } from "vitest";
import { isOnNetworks } from "../../../src/dns/engine-view.ts";
import type { LookupLimits } from "../../../src/dns/names.ts";
import type { EngineView } from "../../../src/records/engine-names.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { startContainer } from "../../support/fakes/compose-containers.ts";

let api: ServedApi;
let id: string;
let limits: LookupLimits;
let attempts: string[];

beforeEach(async () => {
  api = await serveApi();
  api.names.searchOf = () => ["lan"];
  await api.controller.restore();
  await api.controller.networks.create({ name: "lab" });
  ({ id } = await startContainer(api, "shop/app", "lab"));
  await api.controller.containers.changeLists(id, () => ({ egress: ["shop/db"] }));
  limits = api.controller.allowlists.lookup(id)!;
  attempts = [];
  api.controller.allowlists.onRefusedAttempt(({ name }) => attempts.push(name));
});
afterEach(() => api.close());

const dropped = (): string[] => api.controller.allowlists.refused(id).wanted.map(({ destination }) => destination);

it("neither forwards nor reports its name, with or without a search domain", () => {
  Object.assign(api.names, { isNeighbour: (_: string, name: string) => name === "postgres" });
  const names = ["postgres", "postgres.lan", "postgres.evil.example", "other"];
  expect(names.filter((name) => limits.mayAsk(name, false))).toEqual([]);
  expect(attempts).toEqual(["postgres.evil.example", "other"]);
  expect(dropped()).toEqual(attempts);
});

it("withdraws a refusal once the name leads to a neighbour, and stays quiet while that is replaced", async () => {
  const resolved: string[] = [];
  api.controller.allowlists.onResolvedName(({ name }) => resolved.push(name));
  for (const name of ["postgres", "other"]) limits.mayAsk(name, false);
  const db = await startContainer(api, "shop/db", "lab", { aliases: ["postgres", "db.example.org"] });
  await limits.open("postgres", [db.address], true);
  expect(dropped()).toEqual(["other"]);
  expect(resolved).toEqual(["postgres", "postgres.lan"]);
  await limits.open("db.example.org", [db.address], true);
  await api.controller.containers.end(db.id);
  for (const name of ["postgres", "db.example.org"]) limits.mayAsk(name, false);
  expect(dropped()).toEqual(["other", "db.example.org"]);
});

it("knows Docker's names also with their network's, and only suspects names without dots until Docker has told them", () => {
  const known = (allNames: string[] | undefined): string[] => {
    const view: EngineView = {
      networks: [{ name: "Shop_default", neighbours: [], links: [], allNames }],
      dns: { servers: [], search: [], options: [] },
      hasOtherEgress: false,
    };
    return ["postgres", "postgres.shop_default", "other", "evil.example"].filter((name) => isOnNetworks(view, name));
  };
  expect(known(["Postgres"])).toEqual(["postgres", "postgres.shop_default"]);
  expect(known(undefined)).toEqual(["postgres", "postgres.shop_default", "other"]);
});
