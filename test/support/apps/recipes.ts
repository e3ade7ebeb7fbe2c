// What is in each image of a real application (images.ts). An image has the name of the official one, and keeps the part of its contract
// that Compose files rely on: variables, ports, volumes and the stop signal. Its programs come from Debian 13 or conda-forge.

export interface Recipe {
  readonly debian?: readonly string[];
  /** A package with its version. Its programs land in /usr/bin. */
  readonly conda?: string;
  /** Patterns of programs and plugins. The image gets them with their libraries. */
  readonly programs: readonly string[];
  /** Other files and folders of the packages. */
  readonly data?: readonly string[];
  /** Texts by their paths. */
  readonly files?: Readonly<Record<string, string>>;
  /** A script that runs on this machine, in the image's root folder. */
  readonly finish?: string;
  /** Its settings, with the field names of OCI's image specification. */
  readonly config: object;
}

export const FEED_HOSTS = ["miniflux.app", "go.dev"] as const;
export const POSTGRES = "/usr/lib/postgresql/17/bin";
const PGDATA = "/var/lib/postgresql/data";

/** It trusts one certificate, for FEED_HOSTS. The image's folder has it in feeds.pem and feeds.key. */
const miniflux: Recipe = {
  debian: ["miniflux"],
  programs: ["/usr/bin/miniflux"],
  finish: `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /O=feeds \\
      -keyout ../feeds.key -out ../feeds.pem -addext subjectAltName=${FEED_HOSTS.map((name) => `DNS:${name}`).join(",")}
    cp ../feeds.pem etc/ssl/certs/ca-certificates.crt`,
  config: { ExposedPorts: { "8080/tcp": {} }, Env: ["LISTEN_ADDR=0.0.0.0:8080"], User: "65534", Cmd: ["/usr/bin/miniflux"] },
};

const postgres: Recipe = {
  debian: ["postgresql-17"],
  programs: [`${POSTGRES}/{initdb,postgres,psql,pg_dump,pg_isready}`, "/usr/lib/postgresql/17/lib/{plpgsql,dict_snowball,hstore}.so"],
  data: ["/usr/share/postgresql"],
  files: {
    "/bin/entrypoint": `#!/bin/sh -e
if [ "$1" != postgres ]; then exec "$@"; fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  echo "\${POSTGRES_PASSWORD:?the database has no password}" > /tmp/password
  initdb --no-sync --no-locale --encoding UTF8 --auth trust --username "\${POSTGRES_USER:=postgres}" --pwfile /tmp/password
  echo host all all all scram-sha-256 >> "$PGDATA/pg_hba.conf"
  [ "\${POSTGRES_DB:=$POSTGRES_USER}" = postgres ] || echo "create database \\"$POSTGRES_DB\\"" | postgres --single postgres
fi
exec "$@" -h '*'
`,
  },
  finish: `echo postgres:x:999:999::/tmp:/bin/sh >> etc/passwd
    install -d -o 999 -g 999 -m 700 .${PGDATA} var/run/postgresql`,
  config: {
    ExposedPorts: { "5432/tcp": {} },
    Env: [`PGDATA=${PGDATA}`, `PATH=/bin:${POSTGRES}`],
    Volumes: { [PGDATA]: {} },
    StopSignal: "SIGINT",
    User: "999:999",
    Entrypoint: ["entrypoint"],
    Cmd: ["postgres"],
  },
};

/** The database of WordPress. */
const mariadb: Recipe = {
  debian: ["mariadb-server-core", "mariadb-client-core", "mariadb-server"],
  programs: ["/usr/sbin/mariadbd", "/usr/bin/{mariadb,mariadb-install-db,my_print_defaults,resolveip}"],
  data: ["/usr/share/mariadb"],
  files: {
    "/bin/entrypoint": `#!/bin/sh -e
if [ "$1" != mariadbd ]; then exec "$@"; fi
[ -d /var/lib/mysql/mysql ] || mariadb-install-db --skip-name-resolve --skip-test-db --auth-root-authentication-method=normal
cat > /tmp/init.sql <<END
create database if not exists \${MARIADB_DATABASE:?};
grant all on $MARIADB_DATABASE.* to '\${MARIADB_USER:?}'@'%' identified by '\${MARIADB_PASSWORD:?}';
END
exec "$@" --init-file=/tmp/init.sql
`,
    "/etc/mysql/my.cnf": "[mariadbd]\ndatadir=/var/lib/mysql\nskip-name-resolve\ninnodb-log-file-size=8M\n",
  },
  finish: `echo mysql:x:999:999::/tmp:/bin/sh >> etc/passwd
    install -d -o 999 -g 999 var/lib/mysql run/mysqld`,
  config: {
    ExposedPorts: { "3306/tcp": {} },
    Volumes: { "/var/lib/mysql": {} },
    User: "999:999",
    Entrypoint: ["entrypoint"],
    Cmd: ["mariadbd"],
  },
};

const APACHE_MODULES = ["mpm_prefork", "authz_core", "dir", "mime"];
const PHP_EXTENSIONS = ["mysqlnd", "mysqli", "ctype", "curl", "fileinfo", "iconv", "tokenizer"];

/** With Apache and mod_php. It believes X-Forwarded-Proto, as the official image does. */
const wordpress: Recipe = {
  debian: ["wordpress", "wordpress-theme-twentytwentyfive", "apache2", "libapache2-mod-php8.4", "php8.4-curl"],
  programs: [
    "/usr/sbin/apache2",
    `/usr/lib/apache2/modules/{libphp8.4,mod_{${APACHE_MODULES}}}.so`,
    `/usr/lib/php/*/{${PHP_EXTENSIONS}}.so`,
  ],
  data: ["/usr/share/{wordpress,javascript,php}", "/etc/mime.types"],
  files: {
    "/etc/apache2/apache2.conf": `${APACHE_MODULES.map((name) => `LoadModule ${name}_module /usr/lib/apache2/modules/mod_${name}.so`).join("\n")}
LoadModule php_module /usr/lib/apache2/modules/libphp8.4.so
ServerName localhost
Listen 80
User nobody
Group nogroup
DefaultRuntimeDir /tmp
PidFile /tmp/apache2.pid
ErrorLog /dev/stderr
TransferLog /dev/stdout
TypesConfig /etc/mime.types
DocumentRoot /usr/share/wordpress
DirectoryIndex index.php
FallbackResource /index.php
AddHandler application/x-httpd-php .php
`,
    "/etc/php/8.4/apache2/php.ini": `${PHP_EXTENSIONS.map((name) => `extension=${name}\n`).join("")}display_errors=Off\nlog_errors=On\n`,
    "/usr/share/wordpress/wp-config.php": `<?php
foreach (['HOST' => 'mysql', 'NAME' => 'wordpress', 'USER' => '', 'PASSWORD' => ''] as $name => $usual)
  define("DB_$name", getenv("WORDPRESS_DB_$name") ?: $usual);
define('WP_CONTENT_DIR', '/usr/share/wordpress/wp-content');
$table_prefix = 'wp_';
if (($_SERVER['HTTP_X_FORWARDED_PROTO'] ?? '') === 'https') $_SERVER['HTTPS'] = 'on';
eval(getenv('WORDPRESS_CONFIG_EXTRA') ?: '');
require_once ABSPATH . 'wp-settings.php';
`,
  },
  finish: `rm -f usr/share/wordpress/.htaccess
    chown -R 65534:65534 usr/share/wordpress/wp-content`,
  config: { ExposedPorts: { "80/tcp": {} }, StopSignal: "SIGWINCH", Cmd: ["/usr/sbin/apache2", "-DFOREGROUND"] },
};

const minio: Recipe = {
  conda: "minio-server=2025.01.20.14.49.07",
  programs: ["/usr/bin/minio"],
  config: { ExposedPorts: { "9000/tcp": {} }, Volumes: { "/data": {} }, Env: ["MINIO_UPDATE=off"], Entrypoint: ["/usr/bin/minio"] },
};

const registry: Recipe = {
  debian: ["docker-registry"],
  programs: ["/usr/bin/docker-registry"],
  files: {
    "/etc/docker/registry/config.yml":
      'version: 0.1\nstorage: { filesystem: { rootdirectory: /var/lib/registry } }\nhttp: { addr: ":5000" }\n',
  },
  config: {
    ExposedPorts: { "5000/tcp": {} },
    Volumes: { "/var/lib/registry": {} },
    Cmd: ["/usr/bin/docker-registry", "serve", "/etc/docker/registry/config.yml"],
  },
};

const traefik: Recipe = {
  conda: "traefik=3.7.1",
  // It has no libraries, but still names the dynamic linker.
  programs: ["/usr/bin/traefik", "/lib64/ld-linux-x86-64.so.2"],
  config: { ExposedPorts: { "80/tcp": {} }, Entrypoint: ["/usr/bin/traefik"], Labels: { "org.opencontainers.image.title": "Traefik" } },
};

export const BLOCKED_BY_PI_HOLE = "ads.example.com";

/** Debian has no Pi-hole, so this is the dnsmasq that it is built on. It answers as Pi-hole does for one blocked name, and logs queries. */
const pihole: Recipe = {
  debian: ["dnsmasq-base"],
  programs: ["/usr/sbin/dnsmasq"],
  files: {
    "/www/index.html": "admin",
    "/bin/entrypoint": `#!/bin/sh -e
[ "$FTLCONF_dns_listeningMode" = ALL ] || only_neighbours=--local-service
httpd -h /www
exec /usr/sbin/dnsmasq --keep-in-foreground --user=root --pid-file= --log-queries --log-facility=- --no-resolv --cache-size=0 \\
  --server="\${FTLCONF_dns_upstreams:?}" --address=/${BLOCKED_BY_PI_HOLE}/# $only_neighbours
`,
  },
  config: {
    ExposedPorts: { "53/tcp": {}, "53/udp": {}, "67/udp": {}, "80/tcp": {}, "123/udp": {}, "443/tcp": {} },
    Entrypoint: ["entrypoint"],
  },
};

export const RECIPES = {
  "miniflux/miniflux": miniflux,
  "postgres:17": postgres,
  mariadb,
  wordpress,
  "minio/minio": minio,
  "registry:2": registry,
  traefik,
  "pihole/pihole": pihole,
} as const;
