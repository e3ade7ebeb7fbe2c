// ProjectService over the controller.
import { compareText } from "../base/text.ts";
import type { Controller } from "../controller/controller.ts";
import type { AllHandlers } from "./server.ts";

export const projectHandlers = ({ projects }: Controller, { nodeName }: { readonly nodeName: string }): AllHandlers["project"] => ({
  async List() {
    return {
      projects: projects.list().map(({ hosts, services, networks, problem, ...rest }) => ({
        ...{ ...rest, services: [...services], networks: [...networks], problem: problem ?? "" },
        hosts: hosts.map((name) => name || nodeName).sort(compareText),
      })),
    };
  },
  async Remove({ name, force }) {
    return { warnings: [...(await projects.remove(name, force))] };
  },
});
