// What users have on the hosts of a fixture. When a release stores something new, add it here before that release is recorded.
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { composePackages } from "../oracle/packages.ts";
import { ADDRESSES, KEY_FILES, SECRET_NETWORK, type StoredHost, type StoredHosts } from "./stored-hosts.ts";

const IMAGE = "weft-oracle:busybox";
/** Of the password "secret". Compose reads `$$` as `$`. */
const HASH = "$2b$10$QkVzlzkk8ZY5hGr2oTFF3OLn0jqiItRBIZ77qy4/Fw/XXAFYTfCIi".replaceAll("$", "$$$$");
const CLUSTER_NETWORK = { driver: "weft", ipam: { driver: "weft" } };

const server = (labels: object = {}, more: object = {}) => ({
  image: IMAGE,
  command: "/bin/busybox httpd -f -p 80 -h /etc",
  expose: [80],
  stop_signal: "SIGKILL",
  labels,
  ...more,
});
const withData = (labels: object = {}) => server(labels, { volumes: ["data:/data"] });
const site = (domain: string) => ({ "weft.domain": domain });

async function compose(host: StoredHost, project: string, command: string, services: object, networks: object): Promise<void> {
  const path = `/opt/${project}/docker-compose.yml`;
  await host.write(path, JSON.stringify({ services, networks, volumes: { data: {} } }));
  await host.shell(`"$1" -f "$2" ${command}`, await composePackages(), path);
}

async function each(host: StoredHost, lines: string): Promise<void> {
  for (const line of lines.trim().split("\n")) await host.do(line);
}

/** Repeats a command until it succeeds, as it does when another host's change or Docker's has arrived. */
const soon = (host: StoredHost, line: string): Promise<string> =>
  host.shell(`for _ in $(seq 40); do "$1" ${line} && exit; sleep 0.5; done; exit 1`, host.program);

async function addNetworks(host: StoredHost): Promise<void> {
  await each(
    host,
    `network create --subnet 10.90.0.0/24 --ip-range 10.90.0.128/25 --aux-address printer=10.90.0.9 --ipv6 --subnet fd90::/64 --label a=b lab
    network create --internal -o com.docker.network.bridge.enable_icc=false closed
    network create -d overlay --opt encrypted=false --subnet 10.91.0.0/24 --subnet 10.92.0.0/24 wide
    network create ${SECRET_NETWORK}
    network create -d macvlan -o parent=up1 --subnet 10.95.0.0/24 --ip-range 10.95.0.128/25 lan
    network create -d ipvlan -o parent=up0.7 --subnet 10.94.0.0/24 --ip-range 10.94.0.128/25 vlan
    network create --config-only --subnet 10.97.0.0/24 settings
    network create --config-from settings made
    sandbox create --network lab,ip=10.90.0.200,alias=www --network closed -p 8080:80 -p 127.0.0.1:5000-5002:5000-5002/udp -l role=web web
    sandbox create --network sandbox:web joined
    sandbox create --network lab --netns /srv/given given
    sandbox create --network host on-host
    sandbox create --network none alone
    sandbox create --network secret,ip=10.93.0.10 --network wide far
    sandbox create --network lan,mac=02:00:00:00:07:07 station
    sandbox create --network vlan phone
    sandbox create --network made --egress 192.0.2.2:443,example.com --ingress 192.0.2.0/24 --bandwidth 50mbit listed
    service create --network lab --affinity client --drain 30s -p 8000:80 front
    service update --domain-add front.internal,port=80 --password-add ann=@/srv/password front
    sandbox create --service front front-1
    policy allow -y --network lab --from web --to front-1:80
    network expose --from 192.0.2.0/24 made`,
  );
}

async function addPeers(host: StoredHost, folder: string): Promise<void> {
  const key = (spi: string) => ({ spi, algorithm: "rfc4106(gcm(aes))", key: randomBytes(32).toString("hex"), salt: "01020304", esn: true });
  await host.shell('umask 077; printf %s "$1" > /srv/sa.json', JSON.stringify({ out: key("0x1001"), in: key("0x2002") }));
  await each(host, "peer add --port 8472 --network wide 10.78.0.3\npeer add --sa-file /srv/sa.json 10.78.0.5");
  for (const [file, address] of Object.entries(KEY_FILES)) {
    const isHandshake = file === "handshake.key";
    await host.shell(`umask 077; "$1" cluster keys new ${isHandshake ? "--handshake" : ""} > "$2"`, host.program, join(folder, file));
    await host.weft("peer", "add", "--key-file", join(folder, file), address);
  }
}

async function addContainers(host: StoredHost): Promise<void> {
  await host.shell(`docker network create -d weft --ipam-driver weft --ipam-opt weft.network=lab -o weft.network=lab --subnet 10.90.0.0/24 lab
    for name in running stopped; do docker run -d --name $name --network lab --stop-signal KILL ${IMAGE} /bin/busybox sleep 9999; done
    docker stop stopped`);
  const domains = `blog.internal blog.internal/admin,from=192.0.2.0/24,password=ann:${HASH}`;
  const blog = {
    web: server({ ...site(domains), "weft.egress": "db:80" }, { networks: ["default", "back"] }),
    db: { ...withData({ "weft.ingress": "web:80" }), networks: ["back"], container_name: "blog-db" },
    tool: server({}, { ports: ["8081:80"], container_name: "blog-tool" }),
  };
  const bridge = { driver: "weft", driver_opts: { "weft.driver": "bridge" } };
  await compose(host, "blog", "up -d", blog, { default: bridge, back: { ...bridge, internal: true } });
  // For the history. Without observation, it only has what an allowlist refuses.
  await host.shell(`call() { docker exec "$1" /bin/busybox timeout 2 /bin/busybox wget -qO- "$2" || true; }
    call blog_web_1 db/hostname; call blog_web_1 192.0.2.2:81`);

  const wiki = [{ web: server(site("wiki.internal")) }, { default: bridge }] as const;
  await compose(host, "wiki", "up -d", ...wiki);
  await soon(host, "service update --password-add ann=@/srv/password wiki-web");
  await compose(host, "wiki", "down", ...wiki);
}

/** Projects that both hosts of the cluster start, for each outcome in docs/data-owners.md. */
const PROJECTS = {
  /** The worker shares it, so its db is a spare. */
  shop: { web: server(site("shop.internal,from=192.0.2.0/24")), db: withData() },
  /** The worker separates it. */
  notes: { db: withData() },
  /** Both copies answer. */
  vault: { app: withData({ ...site("vault.internal"), "weft.copies": "true" }) },
  /** The worker has run it before it joined, and hasn't chosen. */
  crm: { db: withData() },
  /** It has an id. The worker shares it, and takes it down. */
  store: { db: withData() },
};

function up(host: StoredHost, name: keyof typeof PROJECTS, command = "up -d"): Promise<void> {
  const labels = name === "store" ? { "weft-project-id": "production" } : {};
  return compose(host, name, command, PROJECTS[name], { default: { ...CLUSTER_NETWORK, labels } });
}

async function addCluster({ manager, worker }: StoredHosts): Promise<void> {
  await up(worker, "crm");
  await manager.do(`cluster init --advertise-address ${ADDRESSES.manager}`);
  const token = await manager.do("cluster token worker -q --deploy");
  await worker.do(`cluster join --token ${token} ${ADDRESSES.manager}`);
  await each(
    manager,
    `node update --label-add rack=7 worker
    network create -d overlay --ingress --subnet 10.9.0.0/24 --opt encrypted ingress
    network create -d overlay --opt encrypted --subnet 10.70.0.0/24 --ipv6 --subnet fd70::/64 prod
    network create -d overlay --opt encrypted=false --subnet 10.71.0.0/24 guarded
    network create -d routed --subnet 10.245.0.0/16 pods
    service create --network prod --health tcp:80 -p 8000:80 api
    service create --network prod --endpoint-mode dnsrr workers
    service update --domain-add api.internal,port=80 --password-add ann=@/srv/password api
    service update --domain-add office.internal,port=80,from=203.0.113.7 api
    sandbox create --network prod,ip=10.70.0.10 on-manager
    sandbox create --network guarded db
    policy allow -y --network guarded --from client --to db:5432`,
  );
  await soon(worker, "service inspect workers");
  await each(
    worker,
    `sandbox create --network prod,ip=10.70.0.20,alias=cache on-worker
    sandbox create --service workers worker-1
    sandbox create --network guarded --egress db:5432 client
    sandbox create --network pods pod`,
  );
  for (const host of [manager, worker]) {
    await host.shell(`docker network create -d weft --ipam-driver weft --ipam-opt weft.network=prod -o weft.network=prod --subnet 10.70.0.0/24 prod
      docker run -d --name api-${host.machine.short} -l weft.service=api --network prod ${IMAGE} /bin/busybox httpd -f -h /etc`);
  }
  const names = Object.keys(PROJECTS) as (keyof typeof PROJECTS)[];
  for (const name of names) await up(manager, name);
  await each(worker, "project share shop\nproject separate notes\nproject share vault\nproject share store");
  for (const name of names.filter((one) => one !== "crm")) await up(worker, name);
  await up(worker, "store", "down");
}

/** The daemons and Docker are running. `folder` gets the key files. */
export async function furnish(hosts: StoredHosts, folder: string): Promise<void> {
  const { host, manager } = hosts;
  for (const one of [host, manager]) await one.shell("umask 077; echo secret > /srv/password");
  const alone = async (): Promise<void> => {
    await addNetworks(host);
    await addPeers(host, folder);
    await addContainers(host);
  };
  await Promise.all([alone(), addCluster(hosts)]);
}
