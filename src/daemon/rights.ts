// Connects the controller with what Docker, Kubernetes and the kernel know about the capabilities of containers.
import { OWN_NAMESPACE } from "../base/paths.ts";
import { vethsPath } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import type { ContainerRights } from "../controller/state/rights.ts";
import type { DockerCapabilities } from "../docker/mirror/files/capabilities.ts";
import type { DockerPlugin } from "../docker/plugin.ts";
import type { KubernetesNode } from "../kubernetes/node.ts";
import { findNetAdmins } from "../netns/net-admins.ts";
import { native } from "../ports/native.ts";

/** `kubernetes` undefined: this host isn't a Kubernetes node. */
export function containerRights(
  config: Config,
  kubernetes: Pick<KubernetesNode, "netAdminRisk"> | undefined,
  docker: DockerCapabilities,
  plugin: Pick<DockerPlugin, "givesVeth"> | null,
): ContainerRights {
  return {
    areTrusted: config.datapath.trustContainers,
    // podman and other CNI runtimes ask for interfaces before a container has its capabilities, and don't say which it will get.
    riskOf({ engine, namespacePath, labels }) {
      // With Docker's own veth, a program with NET_ADMIN reaches the host anyway. A TAP would only make it depend on the daemon.
      if (engine === "docker") return plugin?.givesVeth(namespacePath) ? null : docker.riskIn(namespacePath);
      return engine === "cni" ? kubernetes?.netAdminRisk(labels) : undefined;
    },
    netAdmins: findNetAdmins,
    vethMacs: async (path) => (await native().links(path)).flatMap(({ kind, mac }) => (kind === "veth" ? mac : [])),
    leadsToHost: (path) => native().hasNamespaceId(path, [OWN_NAMESPACE, vethsPath(config.stateDir)]),
  };
}
