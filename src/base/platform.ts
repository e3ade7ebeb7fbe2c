// Where this process runs. Behaviour and advice follow from these facts, which are read once.
//
//   a host             none of them
//   unprivileged LXC   IN_USER_NAMESPACE: no BPF, no modules, no new devices, and no nftables rules that change packets
//   rootless           that, and IS_ROOTLESS: bin/rootless has created the namespaces
//   Weft's image       IN_IMAGE. With packaging/compose.yaml also SERVES_HOST
//
// The kernel is asked what it has where that is needed: for BPF in datapath/fast-path/load.ts, and for nftables in nat/nft.ts.
import { statSync } from "node:fs";
import { orNull } from "./errors.ts";
import { readText } from "./read-text.ts";

export const IS_ROOTLESS = process.env.WEFT_ROOTLESS !== undefined;
export const IN_USER_NAMESPACE = !/^\s*(0\s+0\s+4294967295\s*)?$/.test(readText("/proc/self/uid_map") ?? "");
export const IN_IMAGE = process.env.WEFT_IMAGE !== undefined;

export const HOST_ROOT = "/proc/1/root";

/** Null: the host's first process can't be seen. */
const isHostsOwn = (path: string): boolean | null =>
  orNull(() => {
    const [own, hosts] = [statSync(path), statSync(HOST_ROOT + path)];
    return own.dev === hosts.dev && own.ino === hosts.ino;
  });

/** Whether the container has the host's processes and its /run, and so takes the place of an installed package. */
export const SERVES_HOST = IN_IMAGE && isHostsOwn("/") === false && isHostsOwn("/run") === true;

/** Where this process finds a file of the host. */
export const hostPath = (path: string): string => (SERVES_HOST ? HOST_ROOT + path : path);

/** The remedy if /dev/net/tun is missing. */
export const TO_GET_TUN = IN_IMAGE
  ? "start this container with `--device /dev/net/tun`"
  : (IN_USER_NAMESPACE && !IS_ROOTLESS) || readText("/run/systemd/container") === "lxc\n"
    ? "the host of this container must pass it. On Proxmox, run `pct set ID --dev0 /dev/net/tun` there, and restart the container"
    : "`modprobe tun` creates it, or `mkdir -p /dev/net && mknod /dev/net/tun c 10 200`";

export const TO_RESTART = SERVES_HOST ? "docker restart weft" : "systemctl restart weft";
