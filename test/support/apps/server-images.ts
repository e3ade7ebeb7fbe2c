// An image with Debian's nginx, PostgreSQL and redis, their clients, and busybox. It has only the files that they need, so it loads quickly.
// @needs partner:databases:debian12 partner:nginx:debian12
import { join } from "node:path";
import { must } from "../hosts.ts";
import { unpackPartner } from "../packages/partners.ts";
import type { StockMachine } from "../stock/stock-machine.ts";

export const SERVERS = "servers";
export const POSTGRES = "/usr/lib/postgresql/15/bin";

/** Writes a tar file with the paths below a root folder, and the libraries of those that are programs. */
const PACK = `root=$1 file=$2; shift 2
libraries=$(for path in "$@"; do chroot "$root" /lib64/ld-linux-x86-64.so.2 --list "$path" 2>/dev/null || true; done | grep -o '/[^ ]*' | sort -u)
tar -C "$root" -chf "$file" $(printf '.%s\\n' "$@" $libraries)`;

const DATABASES = [
  ...["initdb", "postgres", "psql"].map((name) => `${POSTGRES}/${name}`),
  ...["plpgsql.so", "dict_snowball.so"].map((name) => join(POSTGRES, "../lib", name)),
  ...["/usr/share/postgresql", "/usr/bin/redis-server", "/usr/bin/redis-cli"],
];

const IMPORT = `cd "$(mktemp -d)"
chmod 755 .
docker export "$(docker create --name base busybox)" | tar -x
docker rm base
for file in "$@"; do tar -xf "$file"; done
chmod 1777 tmp
printf 'root:x:0:0::/:/bin/sh\\nnobody:x:65534:65534::/tmp:/bin/sh\\n' > etc/passwd
printf 'root:x:0:\\nnogroup:x:65534:\\n' > etc/group
tar -c . | docker import - ${SERVERS}
rm -r "$PWD" "$@"`;

/** The machine needs Docker. */
export async function importServers(machine: StockMachine): Promise<void> {
  const parts = [
    { name: "databases.tar", usr: await unpackPartner("databases", "debian12"), paths: DATABASES },
    { name: "nginx.tar", usr: await unpackPartner("nginx", "debian12"), paths: ["/usr/sbin/nginx"] },
  ];
  for (const { name, usr, paths } of parts)
    await must(["sh", "-ec", PACK, "sh", join(usr, ".."), join(machine.lan.shared, name), ...paths]);
  await machine.system.must("sh", "-ec", IMPORT, "sh", ...parts.map(({ name }) => `/share/${name}`));
}
