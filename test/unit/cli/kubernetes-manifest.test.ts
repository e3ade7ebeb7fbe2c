// What `kubectl apply` gets.
import { posix } from "node:path";
import { expect, it } from "vitest";
import { parseAllDocuments } from "yaml";
import { kubernetesManifest } from "../../../src/cli/kubernetes-manifest.ts";

interface Container {
  readonly args: readonly string[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

it("mounts what the node's resolv.conf leads to", () => {
  const objects = parseAllDocuments(kubernetesManifest({ image: "weft", settings: [] })).map((one) => one.toJS());
  const { containers, volumes } = objects.find(({ kind }) => kind === "DaemonSet").spec.template.spec;
  const { args, volumeMounts } = containers[0] as Container;
  const seen = (path: string): string | undefined => {
    const mount = volumeMounts.filter(({ mountPath }) => path.startsWith(`${mountPath}/`)).at(-1);
    const volume = volumes.find(({ name }: { name: string }) => name === mount?.name);
    return mount && volume.hostPath.path + path.slice(mount.mountPath.length);
  };
  const conf = args.find((one) => one.startsWith("--set=resolvConf="))!.replace(/.*=/, "");
  expect(seen(conf)).toBe("/etc/resolv.conf");
  // As systemd-resolved makes the link, and as some administrators do.
  for (const link of ["../run/systemd/resolve/stub-resolv.conf", "/run/systemd/resolve/resolv.conf"]) {
    expect(seen(posix.resolve(posix.dirname(conf), link))).toBe(posix.resolve("/etc", link));
  }
});
