// Runs a real firewalld.
// @needs partner:firewalld:debian12 partner:firewalld:newest
import { eventually } from "../daemon.ts";
import type { DockerHost } from "../docker/docker-hosts.ts";
import { unpackPartner } from "../packages/partners.ts";
import { shell } from "./firewalls.ts";

/** Its own bus, because the machine may have none. */
export const BUS = `<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen><auth>EXTERNAL</auth>
<policy context="default"><allow user="*"/><allow own="*"/><allow send_type="method_call"/><allow send_type="signal"/>
<allow send_requested_reply="true"/><allow receive_type="method_call"/><allow receive_type="signal"/><allow receive_type="method_return"/>
<allow receive_type="error"/></policy></busconfig>`;

// $1: its programs, $2: the settings of the bus. Docker runs iptables through firewalld, which looks in /usr/sbin and clears the environment.
const INSTALL = `mkdir -p /run/firewalld-usr/sbin
multi="$(readlink -f "$(command -v iptables)")"
for name in iptables ip6tables; do for end in "" -restore; do
  printf '#!/bin/sh\\nexec env %s %s %s "$@"\\n' "$(env | grep -E '^(LD_LIBRARY_PATH|XTABLES_LIBDIR)=' | xargs)" "$multi" $name$end > /run/firewalld-usr/sbin/$name$end
done; done
chmod +x /run/firewalld-usr/sbin/*
mount -t overlay -o "lowerdir=/run/firewalld-usr:/usr:$1" overlay /usr
mkdir -p /run/dbus /etc/firewalld; echo "$2" > /run/dbus/bus.conf
dbus-daemon --fork --config-file=/run/dbus/bus.conf`;

// $1: its programs. iptables stays the machine's, and runs with the machine's libraries.
const NEWEST = `mkdir -p /run/firewalld-newest/sbin; exec 9< /proc/self/ns/mnt
for name in iptables ip6tables iptables-restore ip6tables-restore; do
  printf '#!/bin/sh\\nexec /usr/bin/nsenter --mount=/proc/%s/fd/9 /usr/sbin/%s "$@"\\n' $$ $name > /run/firewalld-newest/sbin/$name
done
chmod +x /run/firewalld-newest/sbin/*
exec unshare --mount sh -ec 'mount -t overlay -o "lowerdir=/run/firewalld-newest:$1:/usr" overlay /usr; shift; exec "$@"' sh "$@"`;

/** Starts it on a machine of docker-hosts.ts, with its default zone `public`. */
export async function startFirewalld(host: DockerHost): Promise<void> {
  await shell(host, INSTALL, await unpackPartner("firewalld", "debian12"), BUS);
  await serve(host);
}

/** Starts the newest version with `StrictForwardPorts=yes`. It needs its own libraries, so only it sees them. */
export async function startStrictFirewalld(host: DockerHost): Promise<void> {
  await shell(
    host,
    `${INSTALL}\necho StrictForwardPorts=yes > /etc/firewalld/firewalld.conf`,
    await unpackPartner("firewalld", "debian12"),
    BUS,
  );
  await serve(host, ["sh", "-ec", NEWEST, "sh", await unpackPartner("firewalld", "newest")]);
}

async function serve(host: DockerHost, prefix: readonly string[] = []): Promise<void> {
  host.machine.serve([...prefix, "/usr/bin/python3", "/usr/sbin/firewalld", "--nofork", "--nopid", "--log-target", "console"], "firewalld");
  await eventually("firewalld runs", async () => (await host.machine.do(["firewall-cmd", "--state"])).code === 0, 60_000);
}
