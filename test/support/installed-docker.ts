// Docker on a host with Weft's package (installed-hosts.ts), as Debian 12 has it, with images that stand for those of a registry.
import { unpackPartner } from "./partners.ts";
import type { SystemdHost } from "./systemd-host.ts";

/** What the images contain besides a shell, and which program each one starts. */
const TOOLS = ["sh", "sleep", "ping", "wget", "httpd", "nslookup"];
const serving = (port: number): string[] => ["httpd", "-f", "-p", String(port)];
const IMAGES = {
  adminer: serving(8080),
  busybox: ["sh"],
  "gitea/gitea": serving(3000),
  "my-api": serving(8080),
  nginx: serving(80),
  "postgres:17": serving(5432),
  redis: ["sleep", "100000"],
};

// A real installation would also do everything after the first mount.
const INSTALL = `set -e
mkdir -p /run/docker-programs/upper /run/docker-programs/work /etc/docker
mount -t overlay -o "lowerdir=$1:/usr,upperdir=/run/docker-programs/upper,workdir=/run/docker-programs/work" overlay /usr
rm -f /usr/local/bin/docker
for name in iptables ip6tables; do for end in "" -save -restore; do ln -sf xtables-nft-multi /usr/sbin/$name$end; done; done
ldconfig
groupadd --force --system docker
echo '{ "storage-driver": "vfs" }' > /etc/docker/daemon.json
systemctl daemon-reload
systemctl restart weft weft-docker.socket
systemctl start docker`;

const MAKE_IMAGE = `set -e
folder=$(mktemp -d)
mkdir -p "$folder/bin" "$folder/tmp"
cp "$1" "$folder/bin/busybox"
for name in ${TOOLS.join(" ")}; do ln -s busybox "$folder/bin/$name"; done
tar -C "$folder" -c . | docker import --change "CMD $3" - "$2"`;

export async function addDocker(host: SystemdHost): Promise<void> {
  const [docker, podman] = [await unpackPartner("docker", "debian12"), await unpackPartner("podman", "debian12")];
  await host.must("sh", "-c", INSTALL, "sh", docker);
  // The busybox from podman's packages needs no libraries.
  for (const [image, program] of Object.entries(IMAGES))
    await host.must("sh", "-c", MAKE_IMAGE, "sh", `${podman}/bin/busybox`, image, JSON.stringify(program));
}
