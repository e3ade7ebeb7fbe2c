// ProjectService over the controller.
import { forbidden, type WeftError } from "../base/errors.ts";
import { compareText } from "../base/text.ts";
import type { Controller } from "../controller/controller.ts";
import type { Conversions } from "../controller/state/engines.ts";
import type { AllHandlers } from "./server.ts";

const withoutDocker = (): WeftError => forbidden("this daemon doesn't follow Docker: set docker.plugin to /run/docker/plugins/weft.sock");

function conversionsOf(projects: Controller["projects"]): Conversions {
  const conversions = projects.conversions();
  if (conversions === undefined) throw withoutDocker();
  return conversions;
}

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
    if (layout === undefined) throw withoutDocker();
    const conversion = projects.conversions()?.get(name) ?? null;
    return {
      ...layout,
      hostSubnets: projects.hostSubnets(),
      trustsContainers: projects.trustsContainers(),
      sites: projects.sitePorts(),
      elsewhere: projects.namesElsewhere(name),
      conversion,
    };
  },
  async GetConversion({ name }) {
    const conversions = conversionsOf(projects);
    return { conversion: conversions.get(name), closed: conversions.isClosed(name) };
  },
  async SetConversion({ name, conversion, keepClosed }) {
    await conversionsOf(projects).set(name, conversion, keepClosed);
    return {};
  },
  async KeepRules(request) {
    await conversionsOf(projects).keepRules(request);
    return {};
  },
  async CheckMasquerade({ project, network, forCluster, shared }) {
    const obstacle = await conversionsOf(projects).masqueradeObstacle({ project, composeName: network }, forCluster, shared);
    return { obstacle: obstacle ?? "" };
  },
  async CheckFirewall(request) {
    return await conversionsOf(projects).firewallRules(request);
  },
  async CheckPorts(request) {
    return { closing: await conversionsOf(projects).closingPorts(request) };
  },
  async PreviewShare({ name }) {
    return projects.previewShare(name);
  },
  async PreviewData(request) {
    return { ...projects.previewData(request), host: nodeName };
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
