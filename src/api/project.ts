// ProjectService over the controller.
import { forbidden } from "../base/errors.ts";
import { compareText } from "../base/text.ts";
import type { Controller } from "../controller/controller.ts";
import type { AllHandlers } from "./server.ts";

export const projectHandlers = ({ projects }: Controller, { nodeName }: { readonly nodeName: string }): AllHandlers["project"] => ({
  async List() {
    return {
      projects: projects.list().map(({ hosts, services, networks, problem, owners, ...rest }) => ({
        ...{ ...rest, services: [...services], networks: [...networks], problem: problem ?? "" },
        owners: [...owners],
        hosts: hosts.map((name) => name || nodeName).sort(compareText),
      })),
    };
  },
  async Describe({ name }) {
    const layout = await projects.layout(name);
    if (layout === undefined) throw forbidden("this daemon doesn't follow Docker: set docker.plugin to /run/docker/plugins/weft.sock");
    return { ...layout, sites: projects.sitePorts(), elsewhere: projects.namesElsewhere(name) };
  },
  async Move({ name, host, force }) {
    const moved = await projects.move(name, host, force);
    return { services: [...moved.services], host: moved.host, warnings: [...moved.warnings] };
  },
  async Share({ name }) {
    return { warnings: await projects.choose(name, "shared") };
  },
  async Separate({ name }) {
    return { warnings: await projects.choose(name, "separate") };
  },
  async Remove({ name, force }) {
    return { warnings: [...(await projects.remove(name, force))] };
  },
});
