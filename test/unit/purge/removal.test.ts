// The commands that the package prints while Docker's networks need Weft. test/nightly/installed-docker.test.ts runs them.
import { afterEach, expect, it, vi } from "vitest";
import { DockerApi } from "../../../src/docker/mirror/api.ts";
import { checkRemoval } from "../../../src/purge/removal.ts";

afterEach(() => vi.restoreAllMocks());

it("quotes the names of networks and projects", async () => {
  const networks = [
    { Name: "my net `id`", Driver: "weft", Labels: { "com.docker.compose.project": "my shop" } },
    { Name: "$spare", Driver: "weft" },
  ];
  vi.spyOn(DockerApi.prototype, "isDockerRunning", "get").mockReturnValue(true);
  vi.spyOn(DockerApi.prototype, "get").mockImplementation(async (path: string) => (path === "/networks" ? networks : []));
  const said: string[] = [];
  await checkRemoval({ stateDir: "", docker: { api: "", plugin: null } }, (line) => said.push(line));
  expect(said.slice(1, 3)).toEqual([
    "  $spare: stop its containers, and run `docker network rm '$spare'; docker network create '$spare'`",
    "  my net `id`: run `docker compose --project-name 'my shop' stop; docker network rm 'my net `id`'`",
  ]);
});
