// Containers from Debian 13's Compose 2.26 have other hashes than Compose 5 gives them, so Weft compares their settings with the files.
// Docker's answers for a file with most settings are the oracle: equal files must pass, and each changed line must be named.
// @needs stock:current
import { beforeAll, expect, it } from "vitest";
import { commandsIn, expectRefused, useProjects } from "../support/converting/projects.ts";

const CONVERT = "weft project convert --yes";

/** Each setting as it runs, and another value. */
const SETTINGS: Readonly<Record<string, readonly [string, string]>> = {
  command: ["[httpd, -f, -p, '80']", "[httpd, -f]"],
  entrypoint: ["[env]", "[nice]"],
  labels: ["{ team: a$$b }", "{ team: c }"],
  user: ["'0:0'", "'0'"],
  working_dir: ["/tmp/", "/etc"],
  hostname: ["one", "two"],
  domainname: ["a.example", "b.example"],
  ports: ["[8080:80, '127.0.0.1::81', 9000-9001:9000-9001/udp]", "[8081:80]"],
  expose: ["[7000, 7001/udp]", "[7003]"],
  restart: ["on-failure:3", "always"],
  healthcheck: ["{ test: 'true', interval: 1m30s, retries: 2 }", "{ test: 'true', interval: 5s }"],
  cap_add: ["[NET_RAW]", "[SYS_TIME]"],
  cap_drop: ["[MKNOD]", "[CHOWN]"],
  read_only: ["true", "false"],
  init: ["true", "false"],
  tty: ["true", "false"],
  stdin_open: ["true", "false"],
  devices: ["[/dev/null:/dev/other]", "[/dev/zero:/dev/other]"],
  dns: ["192.0.2.254", "192.0.2.253"],
  dns_search: ["a.example", "b.example"],
  dns_opt: ["[use-vc]", "[rotate]"],
  extra_hosts: ["['host:host-gateway', 'six:2001:db8::1']", "['host:192.0.2.9']"],
  group_add: ["['44']", "['45']"],
  security_opt: ["['no-new-privileges:true']", "['no-new-privileges:false']"],
  shm_size: ["128m", "64m"],
  sysctls: ["{ net.ipv4.ip_forward: 1 }", "{ net.ipv4.ip_forward: 0 }"],
  ulimits: ["{ nproc: 999, nofile: { soft: 1000, hard: 2000 } }", "{ nproc: 998 }"],
  stop_grace_period: ["1s", "2s"],
  stop_signal: ["SIGUSR1", "SIGUSR2"],
  tmpfs: ["['/run:size=1m']", "[/run]"],
  logging: ["{ driver: local, options: { max-size: 1m } }", "{ driver: local, options: { max-size: 2m } }"],
  oom_score_adj: ["100", "200"],
  volumes: ["['./site:/site:ro', 'named:/named', /data]", "['./site:/site', 'named:/named', /data]"],
  links: ["['db:store']", "['db:other']"],
  container_name: ["front", "back"],
};

const fileWith = (changed: Record<string, string> = {}): string => {
  const settings = { ...Object.fromEntries(Object.entries(SETTINGS).map(([key, [value]]) => [key, value])), ...changed };
  const lines = Object.entries(settings).flatMap(([key, value]) => (value === "" ? [] : `    ${key}: ${value}\n`));
  return `services:
  web:
    image: busybox
    env_file: web.env
    environment: { MODE: "\${MODE}", FROM_SHELL: }
    secrets: [key]
    networks: { default: { aliases: [shop] }, back: { ipv4_address: 10.77.0.9 } }
${lines.join("")}  db: { image: redis, depends_on: { once: { condition: service_completed_successfully } } }
  once: { image: busybox, command: "true" }
  sidecar: { image: busybox, network_mode: "service:db", volumes_from: [web] }
volumes: { named: {} }
secrets: { key: { file: web.env } }
networks: { back: { ipam: { config: [{ subnet: 10.77.0.0/24 }] } } }
`;
};

const projects = useProjects("current");
const OLDER = "~/older/usr/libexec/docker/cli-plugins/docker-compose";
const start = (name: string, file: string): ReturnType<typeof projects.start> =>
  projects.start(
    name,
    { "compose.yaml": file, "web.env": "TOKEN=a$$b\n", "global.env": "MODE=old\n" },
    `${OLDER} --env-file global.env up -d`,
  );

beforeAll(async () => {
  await projects.host.must("dpkg-deb -x /var/cache/apt/archives/docker-compose_*.deb older");
  expect(await projects.host.must(`${OLDER} version --short`)).toMatch(/^2\.26/);
});

it("converts containers whose files haven't changed", async () => {
  const shop = await start("same", fileWith());
  const kept = await shop.kept();
  await shop.must(CONVERT);
  expect(await shop.driver()).toBe("weft");
  expect(await shop.kept()).toEqual(kept);
});

it("names each setting that has changed or gone", async () => {
  const shop = await start("changed", fileWith());
  const named = (said: string): string[] => Array.from(said.matchAll(/^ {2}web: its `?(\w+)/gm), ([, key]) => key!).sort();
  const keys = Object.keys(SETTINGS).sort();
  await shop.write("compose.yaml", fileWith(Object.fromEntries(keys.map((key) => [key, SETTINGS[key]![1]]))));
  expect(named(await expectRefused(shop, CONVERT))).toEqual(keys);
  // A container keeps its name, and mounts have messages of their own.
  const removed = keys.filter((key) => !["container_name", "volumes"].includes(key));
  await shop.write("compose.yaml", fileWith(Object.fromEntries(removed.map((key) => [key, ""]))));
  expect(named(await expectRefused(shop, CONVERT))).toEqual(removed);
  await shop.write("compose.yaml", fileWith().replace("[shop]", "[store]").replace("0.9", "0.8").replace("env_file: web.env", ""));
  expect(await expectRefused(shop, CONVERT)).toMatch(/a value of TOKEN.*`ipv4_address` on the network changed_back.*`aliases`/s);
});

it("writes lists that the older Compose also applies, although converting has used the newer one", async () => {
  const shop = await start("listed", "services: { web: { image: nginx } }\n");
  await shop.must(`weft observe on && ${CONVERT}`);
  await expect.poll(async () => (await shop.type("weft policy suggest listed --write")).code, { timeout: 90_000 }).toBe(0);
  await shop.must(`${OLDER} up -d --force-recreate && weft observe off`);
  expect((await shop.type("docker exec listed-web-1 ping -c 1 -W 2 192.0.2.254")).code).toBe(1);
});

it("refuses what it can't compare, and prints a deploy with the project's --env-file", async () => {
  const shop = await start("unsure", fileWith({ mem_swappiness: "10" }));
  const said = await expectRefused(shop, CONVERT);
  expect(said).toMatch(/might not be the same.*Weft can't compare its `mem_swappiness`/s);
  await shop.must(`${commandsIn(said)[0]} && ${CONVERT}`);
  expect(await shop.must("docker exec front sh -c 'echo $MODE'")).toBe("old");
});
