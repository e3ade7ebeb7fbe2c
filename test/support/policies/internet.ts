// A simulated internet in a Docker host's outside namespace, and the image `clients` with real programs that use it.
// @needs partner:clients:debian12
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { eventually } from "../daemon.ts";
import type { DockerHost } from "../docker/docker-hosts.ts";
import type { ListedProjects } from "../docker/listed-projects.ts";
import { OUTSIDE_ADDRESS } from "../oracle/machine.ts";
import { unpackPartner, withPartner } from "../packages/partners.ts";

const [USR, WITH_PROGRAMS] = [await unpackPartner("clients", "debian12"), await withPartner("clients", "debian12")];

/** The image is small, because its containers mount the programs. */
export const VOLUMES = [`${USR}:/usr:ro`, `${dirname(dirname(process.execPath))}:/node:ro`];

/** `internet` doesn't allow the ranges for documentation. These addresses only exist in the test's namespace. */
const addressAt = (index: number): string => `11.0.0.${index + 1}`;

const HOSTS = [
  ...["mirror.example.net", "edge.cdn.example.net", "registry.example.org", "git.example.org", "shard.db.example.org"],
  ...["api.example.org", "mx.example.net", "lists.example.org", "new.example.org", "nas.example.test", "idle.example.org"],
];
export const NEW_ADDRESS = addressAt(HOSTS.indexOf("new.example.org"));

const ZONE = [
  ...HOSTS.map((name, at) => `--host-record=${name},${addressAt(at)}`),
  `--address=/blob.example.org/${addressAt(HOSTS.length)}`,
  "--srv-host=_http._tcp.deb.example.org,mirror.example.net,80",
  "--cname=pypi.example.org,edge.cdn.example.net",
  "--srv-host=_mongodb._tcp.cluster.db.example.org,shard.db.example.org,27017",
  "--txt-record=cluster.db.example.org,authSource=admin",
  "--mx-host=example.com,mx.example.net",
  "--txt-record=_acme-challenge.example.com,token",
];

const FILES = `mkdir -p www/debian www/simple/tool www/tool-1.0.dist-info && cd www && echo hello >index.html
printf 'Package: tool\nVersion: 1\nArchitecture: all\n' >debian/Packages
printf 'Metadata-Version: 2.1\nName: tool\nVersion: 1.0\n' >tool-1.0.dist-info/METADATA && echo 'Wheel-Version: 1.0' >tool-1.0.dist-info/WHEEL
python3 -m zipfile -c simple/tool/tool-1.0-py3-none-any.whl tool-1.0.dist-info
echo '{"name":"tool","dist-tags":{"latest":"1.0.0"},"versions":{"1.0.0":{"name":"tool","version":"1.0.0"}}}' >tool
git init -q repo && git -C repo -c user.name=a -c user.email=a@example.org commit -qm first --allow-empty && git -C repo update-server-info
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=api -out cert -keyout key`;

const IMAGE = `mkdir -p image/bin image/tmp && cd image && chmod 1777 tmp && cp -a ${USR}/../etc ${USR}/../var . && ln -s usr/lib usr/lib64 usr/sbin .
cp ${USR}/bin/busybox bin && chroot . /bin/busybox --install -s /bin
printf 'root:x:0:0::/tmp:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\npostfix:x:101:101::/:/bin/sh\n' >etc/passwd
printf 'root:x:0:\nnogroup:x:65534:\npostfix:x:101:\npostdrop:x:102:\n' >etc/group
tar -c . | docker import -c 'STOPSIGNAL SIGKILL' -c 'ENV PATH=/usr/bin:/usr/sbin:/bin:/node/bin' - clients`;

export async function startInternet({ machine, disk }: DockerHost, projects: ListedProjects): Promise<void> {
  for (const script of [FILES, IMAGE]) await projects.must(`set -e; ${script}`);
  for (let at = 0; at <= HOSTS.length; at++) await machine.outside(["ip", "address", "add", addressAt(at), "dev", "lo"]);
  const options = ["-d", "--conf-file=", "--no-resolv", "--no-hosts", "--local=/#/", "--bind-interfaces", "-a", OUTSIDE_ADDRESS];
  machine.serveOutside([...WITH_PROGRAMS, "dnsmasq", ...options, ...ZONE], "dns");
  const servers = fileURLToPath(new URL("internet.py", import.meta.url));
  machine.serveOutside([...WITH_PROGRAMS, "/usr/bin/python3", servers, join(disk, "www")], "web");
  await eventually("the servers answer", async () => (await projects.try("curl -sf --noproxy '*' api.example.org")).code === 0, 60_000);
}
