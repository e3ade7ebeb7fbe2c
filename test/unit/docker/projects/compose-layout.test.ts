// `weft policy check` judges a project by its layout, so that must not lack a service that exists.
import { expect, it } from "vitest";
import type { DockerContext } from "../../../../src/docker/host.ts";
import { DockerRefusal } from "../../../../src/docker/mirror/api.ts";
import { dockerdAt } from "../../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../../src/docker/mirror/mirror.ts";
import { composeLayout } from "../../../../src/docker/projects/compose-layout.ts";

const Labels = { "com.docker.compose.config-hash": "1", "com.docker.compose.project": "shop", "com.docker.compose.service": "web" };

/** `status`: of Docker's answer about the project's only container. */
function layoutWith(status: number): ReturnType<typeof composeLayout> {
  const docker = new DockerMirror(dockerdAt(""));
  docker.api.get = async <T>(path: string): Promise<T> => {
    if (path === "/containers/a/json") throw new DockerRefusal(`status ${status}`, status);
    return (path === "/networks" ? [] : [{ Id: "a", Names: ["/shop-web-1"], Labels }]) as T;
  };
  return composeLayout({ docker } as DockerContext, "shop");
}

it("leaves out a container that was just removed, but not one that Docker fails to describe", async () => {
  expect((await layoutWith(404)).services).toEqual([]);
  await expect(layoutWith(500)).rejects.toThrow("cannot ask Docker for the containers of project shop (status 500)");
});
