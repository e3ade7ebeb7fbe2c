// Docker on a host with Weft's package (installed-hosts.ts), as Debian 12 has it, with images that stand for those of a registry.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { exampleOf, isComposeFile } from "../manual/pages.ts";
import { stockSystem } from "../stock/stock-systems.ts";
import type { SystemdHost } from "../stock/systemd-host.ts";
import { unpackPartner } from "./partners.ts";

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
dpkg-deb --fsys-tarfile "$2" | tar -x -C / ./usr/libexec/docker/cli-plugins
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

/** Debian 12 only has Compose 1, without the command `docker compose`. */
async function composePackage(): Promise<string> {
  const folder = join(await stockSystem("trixie"), "var/cache/apt/archives");
  return join(folder, readdirSync(folder).find((name) => name.startsWith("docker-compose_"))!);
}

/** Returns the commands, for a page's `assumed`, that save and start the Compose file of its first example or of a section. */
export function composeUp(page: string, heading?: string): string {
  const file = Buffer.from(exampleOf(page, heading).find(isComposeFile)!.text).toString("base64");
  return `$ echo ${file} | base64 -d > compose.yaml\n$ docker compose up -d\n`;
}

/** Gives both replicas of shop/web a page. The stand-in for nginx has none, which would fail their health check. */
export const SHOP_PAGES = "$ for n in 1 2; do docker exec shop-web-$n sh -c 'echo hello > index.html'; done\n";

export async function addDocker(host: SystemdHost): Promise<void> {
  const [docker, podman] = [await unpackPartner("docker", "debian12"), await unpackPartner("podman", "debian12")];
  await host.must("sh", "-c", INSTALL, "sh", docker, await composePackage());
  // The busybox from podman's packages needs no libraries.
  for (const [image, program] of Object.entries(IMAGES))
    await host.must("sh", "-c", MAKE_IMAGE, "sh", `${podman}/bin/busybox`, image, JSON.stringify(program));
}
