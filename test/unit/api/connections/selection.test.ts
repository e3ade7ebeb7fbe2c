// What `weft connections NAME` selects on a host with Compose projects.
import { afterAll, beforeAll, expect, it } from "vitest";
import { selectionOf } from "../../../../src/api/connections/selection.ts";
import { type ServedApi, serveApi } from "../../../support/fakes/api.ts";
import { projectNetwork, startContainer } from "../../../support/fakes/compose-containers.ts";

/** The containers of each network. */
const NETWORKS = {
  "multi/front": ["multi/web", "proxy/caddy"],
  "multi/back": ["multi/db"],
  "shop/default": ["shop/web"],
  "shop/back": ["shop/db"],
  "vpn/default": ["vpn/vpn", "vpn/app"],
  "office/default": ["office/vpn", "office/wiki"],
};

let api: ServedApi;

beforeAll(async () => {
  api = await serveApi();
  for (const [name, services] of Object.entries(NETWORKS)) {
    const [project = "", key] = name.split("/");
    const { id } = await projectNetwork(api, project, key);
    for (const service of services) await startContainer(api, service, id);
  }
  await api.controller.sandboxes.create({ name: "office" });
});
afterAll(() => api.close());

async function selected(name: string): Promise<string[]> {
  const { isSelected } = await selectionOf({ sandboxes: [], networks: [], names: [name] }, api.controller, null);
  const ends = api.controller.networks.ends().filter((end) => end.kind !== "gateway" && isSelected(end));
  return [...new Set(ends.map((end) => end.name))].sort();
}

it.each([
  ["a project without a default network", "multi", ["multi-db-1", "multi-web-1", "proxy-caddy-1"]],
  ["a project beyond its default network", "shop", ["shop-db-1", "shop-web-1"]],
  ["a project without networks of its own", "proxy", ["proxy-caddy-1"]],
  ["a project and the services with its name", "vpn", ["office-vpn-1", "vpn-app-1", "vpn-vpn-1"]],
  ["a project and the sandbox with its name", "office", ["office", "office-vpn-1", "office-wiki-1"]],
  ["only one service", "vpn/vpn", ["vpn-vpn-1"]],
  ["only one network", "multi_back", ["multi-db-1"]],
])("selects %s", async (_, name, wanted) => {
  expect(await selected(name)).toEqual(wanted);
});

it("refuses a service that several projects have, and an unknown name", async () => {
  await expect(selected("web")).rejects.toThrow("web is ambiguous: use multi/web or shop/web");
  await expect(selected("blog")).rejects.toThrow("no sandbox, network or service is named blog");
  await expect(selected("example.org")).rejects.toThrow("`weft connections --since 1d example.org`");
});
