// weft kubernetes: makes Weft the network of a Kubernetes cluster.
import type { Command } from "commander";
import { loadConfig } from "../config/load.ts";
import { addCommand, addGroup, collect } from "./command.ts";
import { UsageError } from "./errors.ts";
import type { CliRun } from "./session.ts";

interface ManifestFlags {
  readonly image?: string;
  readonly packages?: boolean;
  readonly podCidr?: string[];
  readonly encapsulate?: string;
  readonly set?: string[];
}

export function register(program: Command, host: CliRun): void {
  const kubernetes = addGroup(program, "kubernetes", "Use Weft as the network of a Kubernetes cluster");
  addCommand<ManifestFlags>(kubernetes, host, {
    usage: "manifest",
    summary: "Print the manifest for `kubectl apply -f -`",
    examples: [
      "weft kubernetes manifest --image registry.example.com/weft:0.7.0 | kubectl apply -f -",
      "weft kubernetes manifest --image registry.example.com/weft:0.7.0 --pod-cidr 10.42.0.0/16 --pod-cidr fd42::/48",
      "weft kubernetes manifest --packages | kubectl apply -f -     # if Weft's package is installed on each node",
    ],
    isLocal: true,
    remote: "ignored",
    async run(session, _, { image, packages = false, podCidr, encapsulate, set = [] }) {
      if ((image === undefined) !== packages) {
        throw new UsageError(
          "use --image with the name of Weft's image in your registry, or --packages if Weft's package is installed on each node",
        );
      }
      const settings = [
        ...(podCidr === undefined ? [] : [`kubernetes.podCidrs=${JSON.stringify(podCidr)}`]),
        ...(encapsulate === undefined ? [] : [`kubernetes.encapsulate=${encapsulate}`]),
        ...set,
      ];
      if (packages && settings.length > 0)
        throw new UsageError("nodes with Weft's package read their settings from /etc/weft/weft.json: leave them out here");
      // Otherwise, wrong settings would only show on each node.
      loadConfig(undefined, { set: settings }, {});
      const { kubernetesManifest } = await import("./kubernetes-manifest.ts");
      session.print(kubernetesManifest({ image: image ?? null, settings }));
    },
  })
    .option("--image <name>", "Weft's image, in a registry from which all nodes can pull it")
    .option("--packages", "print only the permissions that nodes with Weft's package need")
    .option(
      "--pod-cidr <subnet>",
      "subnet of all pods, the --cluster-cidr of kube-controller-manager (default: 10.244.0.0/16); repeatable",
      collect,
    )
    .option("--encapsulate <when>", "use VXLAN between nodes: auto, always or never (default: auto)")
    .option("--set <key=value>", "any other setting of the daemon; repeatable", collect);
}
