// What container runtimes look for before they start pods: the plugin, and a list that names it. Without a list, kubelet doesn't consider
// the node ready, so the list is written once pods can have traffic.
import { existsSync, fchmodSync, mkdirSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { replaceFileSync } from "../base/replace-file.ts";
import { POD_NETWORK } from "./rows.ts";

export interface CniFolders {
  /** For lists: /etc/cni/net.d */
  readonly lists: string;
  /** For plugins: /opt/cni/bin */
  readonly plugins: string;
}

const LIST_FILE = "10-weft.conflist";

const LIST = {
  cniVersion: "1.0.0",
  cniVersions: ["0.4.0", "1.0.0", "1.1.0"],
  name: POD_NETWORK,
  plugins: [
    {
      type: "weft",
      network: POD_NETWORK,
      capabilities: { portMappings: true, dns: true, bandwidth: true, "io.kubernetes.cri.pod-annotations": true },
    },
  ],
};

/** Writes whatever is missing or different. `plugin`: this installation's. */
export function writeCniFiles({ lists, plugins }: CniFolders, plugin: string): void {
  const installed = join(plugins, "weft");
  const program = readFileSync(plugin);
  if (!existsSync(installed) || !readFileSync(installed).equals(program)) {
    mkdirSync(plugins, { recursive: true });
    // Runtimes may be starting it.
    replaceFileSync(installed, program, { prepare: (fd) => fchmodSync(fd, statSync(plugin).mode) });
  }
  const [path, text] = [join(lists, LIST_FILE), `${JSON.stringify(LIST, null, 2)}\n`];
  if (existsSync(path) && readFileSync(path, "utf8") === text) return;
  mkdirSync(lists, { recursive: true });
  replaceFileSync(path, text);
}

/** The list that runtimes use instead of Weft's, because its name sorts first. Null: there is none. */
export function rivalList({ lists }: Pick<CniFolders, "lists">): string | null {
  if (!existsSync(lists)) return null;
  const [first] = readdirSync(lists)
    .filter((name) => /\.(conf|conflist|json)$/.test(name))
    .sort();
  return first === undefined || first === LIST_FILE ? null : join(lists, first);
}
