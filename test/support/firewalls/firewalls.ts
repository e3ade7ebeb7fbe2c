// Real firewalls on the machines of docker-hosts.ts.
// @needs partner:ufw:debian12

import type { DockerHost } from "../docker/docker-hosts.ts";
import { HOST_ADDRESS, HOST_ADDRESS6 } from "../oracle/machine.ts";
import { unpackPartner } from "../packages/partners.ts";
import { succeeded } from "../weft-host.ts";

const UFW = await unpackPartner("ufw", "debian12");

// $1: the backend of iptables.
const CHOOSE_BACKEND = `mkdir -p /run/usr-layer/upper /run/usr-layer/work /run/iptables
mount -t overlay -o lowerdir=/usr,upperdir=/run/usr-layer/upper,workdir=/run/usr-layer/work overlay /usr
multi="$(dirname "$(readlink -f "$(command -v iptables)")")/xtables-$1-multi"
for name in iptables ip6tables; do for end in "" -save -restore; do
  ln -sf "$multi" /usr/sbin/$name$end; ln -sf "$multi" /run/iptables/$name$end
done; done`;

// The package's own scripts would also copy these files. The machine's kernel settings and modules are the real machine's.
const INSTALL_UFW = `cd "$1/.."; cp -a --parents etc/ufw etc/default/ufw usr/sbin/ufw usr/share/ufw usr/lib/python3/dist-packages/ufw usr/lib/ufw /
cp /usr/share/ufw/iptables/*.rules /usr/share/ufw/ufw.conf /etc/ufw/
sed -i 's/^\\(IPT_SYSCTL\\|IPT_MODULES\\)=.*/\\1=/; s/^LOGLEVEL=.*/LOGLEVEL=off/' /etc/default/ufw /etc/ufw/ufw.conf
printf '#!/bin/sh\\nexec /usr/bin/python3 /usr/sbin/ufw "$@"\\n' > /run/iptables/ufw; chmod +x /run/iptables/ufw`;

/** Runs a script on the host, and returns its output. */
export const shell = async (host: DockerHost, script: string, ...argv: string[]): Promise<string> =>
  succeeded("sh", [script], await host.machine.do(["sh", "-ec", script, "sh", ...argv]));

/** Installs ufw, without enabling it. Call this before the daemons start. */
export async function installUfw(host: DockerHost, backend: "nft" | "legacy"): Promise<void> {
  const { machine } = host;
  await shell(host, CHOOSE_BACKEND, backend);
  await shell(host, INSTALL_UFW, UFW);
  machine.environment = { ...machine.environment, PATH: `/run/iptables:${machine.environment.PATH}` };
}

/** Reports whether a server of `serverImage` answers the client outside. `options`: for curl. */
export async function answers(host: DockerHost, port: number, family: 4 | 6 = 4, ...options: string[]): Promise<boolean> {
  const url = `${family === 4 ? HOST_ADDRESS : `[${HOST_ADDRESS6}]`}:${port}/hostname`;
  return (await host.machine.outside(["curl", "-sf", "-m", "2", "--noproxy", "*", ...options, url])).code === 0;
}

/** Starts a server on the machine outside, at port 80. Pings would prove nothing, because ufw forwards them. */
export const serveOutside = ({ machine }: DockerHost): unknown =>
  machine.serveOutside(["busybox", "httpd", "-f", "-p", "80", "-h", "/etc"], "outside");

/** Reports whether a container gets an answer from such a server. */
export const fetches = async (host: DockerHost, container: string, address: string): Promise<boolean> =>
  (await host.try("exec", container, "timeout", "2", "/bin/busybox", "wget", "-qO-", "-Y", "off", `http://${address}/hostname`)).code === 0;

/** The command with which `weft status` would open this TCP port. */
export const adviceFor = async (host: DockerHost, port: number): Promise<string | undefined> =>
  new RegExp(`blocks the published port ${port}/tcp [^\`]*\`([^\`]*)\``).exec(await host.weft("status"))?.[1];
