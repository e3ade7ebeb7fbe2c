// The images of docs/tutorial.md, for machines without a registry. They have Debian 13's Miniflux and PostgreSQL 17, and keep the contract
// of `miniflux/miniflux` and `postgres:17`: variables, ports, volume, stop signal, and a password for every client on the network.
// Miniflux trusts one certificate, that of the feeds' server. build/partners keeps all of it under the hash of this recipe.
import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { run } from "../../../scripts/steps.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { must } from "../hosts.ts";
import { unpackPackages } from "../packages/partners.ts";
import type { StockMachine } from "../stock/stock-machine.ts";

export const FEED_HOSTS = ["miniflux.app", "go.dev"] as const;
export const POSTGRES = "/usr/lib/postgresql/17/bin";

const PACKAGES = { suites: ["trixie"], packages: ["miniflux", "postgresql-17", "busybox-static"] };
const DATA = "/var/lib/postgresql/data";

const ENTRYPOINT = `#!/bin/sh -e
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  echo "\${POSTGRES_PASSWORD:?the database has no password}" > /tmp/password
  initdb --no-sync --no-locale --encoding UTF8 --auth trust --username postgres --pwfile /tmp/password
  echo host all all all scram-sha-256 >> "$PGDATA/pg_hba.conf"
fi
exec "$@" -h '*'
`;

/** Copies only what the programs need from root/, so that the images load quickly. */
const MAKE = `cd "$1"
image() {
  name=$1; shift
  mkdir -p $name/bin $name/etc/ssl/certs $name/usr/share
  mkdir -m 1777 $name/tmp
  libraries=$(for path in "$@"; do chroot root /lib64/ld-linux-x86-64.so.2 --list $path 2>/dev/null || true; done | grep -o '/[^ ]*' | sort -u)
  tar -C root -ch $(printf '.%s\\n' "$@" $libraries) | tar -x -C $name
  cp -a root/usr/share/zoneinfo $name/usr/share
  cp root/usr/bin/busybox $name/bin
  chroot $name /bin/busybox --install -s /bin
}
image miniflux /usr/bin/miniflux
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /O=feeds -keyout feeds.key -out feeds.pem \\
  -addext subjectAltName=${FEED_HOSTS.map((name) => `DNS:${name}`).join(",")}
cp feeds.pem miniflux/etc/ssl/certs/ca-certificates.crt

image postgres /usr/share/postgresql ${["initdb", "postgres", "psql", "pg_dump", "pg_isready"].map((name) => `${POSTGRES}/${name}`).join(" ")} \\
  ${["plpgsql", "dict_snowball", "hstore"].map((name) => join(POSTGRES, `../lib/${name}.so`)).join(" ")}
printf 'root:x:0:0::/:/bin/sh\\npostgres:x:999:999::/tmp:/bin/sh\\n' > postgres/etc/passwd
install -d -o 999 -g 999 -m 700 postgres${DATA}
install -d -o 999 -g 999 postgres/var/run/postgresql
printf %s "$2" > postgres/bin/entrypoint
chmod +x postgres/bin/entrypoint`;

/** By the image's name: its folder, and its settings as lines of a Dockerfile. */
const IMAGES = {
  "miniflux/miniflux": {
    folder: "miniflux",
    settings: ["EXPOSE 8080", "ENV LISTEN_ADDR=0.0.0.0:8080", "USER 65534", 'CMD ["/usr/bin/miniflux"]'],
  },
  "postgres:17": {
    folder: "postgres",
    settings: [
      ...["EXPOSE 5432", `ENV PGDATA=${DATA} PATH=/bin:${POSTGRES}`, `VOLUME ${DATA}`, "STOPSIGNAL SIGINT", "USER 999:999"],
      ...['ENTRYPOINT ["entrypoint"]', 'CMD ["postgres"]'],
    ],
  },
} as const;

/** Returns a folder with the root folders miniflux and postgres, and with feeds.pem and feeds.key. */
export function tutorialImages(): Promise<string> {
  const key = createHash("sha256")
    .update(JSON.stringify([PACKAGES, ENTRYPOINT, MAKE]))
    .digest("hex");
  return makeOnce(join(ROOT, "build/partners", `tutorial-${key.slice(0, 8)}`), async (made) => {
    await unpackPackages(made, PACKAGES);
    await run(["sh", "-ec", MAKE, "sh", made, ENTRYPOINT]);
    for (const name of ["apt", "root"]) rmSync(join(made, name), { recursive: true });
  });
}

/** Does what `docker pull` would. */
export async function pull(machine: StockMachine, image: keyof typeof IMAGES): Promise<void> {
  const { folder, settings } = IMAGES[image];
  const load = machine.system.argv(["docker", "import", ...settings.flatMap((line) => ["--change", line]), "-", image]);
  await must(["sh", "-ec", 'tar -C "$0" --numeric-owner -c . | "$@"', join(await tutorialImages(), folder), ...load], {
    timeoutMs: 120_000,
  });
}
