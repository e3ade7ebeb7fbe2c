// Real applications (test/support/apps) do their jobs on a network of Weft, behind the front door and Traefik, on a stock machine.
// @needs image:miniflux/miniflux image:postgres:17 image:wordpress image:mariadb image:minio/minio image:registry:2 image:traefik
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { type ImageName, pull } from "../support/apps/images.ts";
import { RECIPES } from "../support/apps/recipes.ts";
import { dockerHosts } from "../support/docker/docker-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";

const STARTING = { timeout: 120_000, interval: 500 };
const route = (name: string): string =>
  `labels: ["weft.domain=${name}.example.com", "traefik.http.routers.${name}.rule=Host(\`${name}.example.com\`)"]`;

const PROJECT = `
services:
  proxy:
    image: traefik
    command: --providers.docker --entrypoints.web.address=:80 --global.checknewversion=false
    ports: ["8080:80"]
    volumes: ["/run/docker.sock:/var/run/docker.sock"]
  news:
    image: miniflux/miniflux
    restart: on-failure
    environment:
      DATABASE_URL: postgres://news:secret@postgres/news?sslmode=disable
      RUN_MIGRATIONS: 1
      CREATE_ADMIN: 1
      ADMIN_USERNAME: ann
      ADMIN_PASSWORD: open-sesame
    ${route("news")}
  postgres:
    image: postgres:17
    environment: { POSTGRES_USER: news, POSTGRES_PASSWORD: secret }
  blog:
    image: wordpress
    environment: { WORDPRESS_DB_HOST: mariadb, WORDPRESS_DB_USER: blog, WORDPRESS_DB_PASSWORD: secret }
    ${route("blog")}
  mariadb:
    image: mariadb
    environment: { MARIADB_DATABASE: wordpress, MARIADB_USER: blog, MARIADB_PASSWORD: secret }
  s3:
    image: minio/minio
    command: server /data
    environment: { MINIO_ROOT_USER: ann, MINIO_ROOT_PASSWORD: open-sesame }
    ${route("s3")}
  registry:
    image: registry:2
    ${route("registry")}
networks:
  default: { driver: weft }
`;

const lab = new Lab();
let lan: StockLan;
let host: StockMachine;

beforeAll(async () => {
  lan = await StockLan.start(lab);
  host = await StockMachine.boot(lan, "server");
  await host.installDocker();
  await Promise.all([host.installWeft(), pull(host, ...(Object.keys(RECIPES) as ImageName[]))]);
  for (const name of ["news", "blog", "s3", "registry"]) await lan.point(`${name}.example.com`, host.address);
  await host.write("apps/compose.yaml", PROJECT);
  await host.must("cd apps && docker compose up -d");
});
afterAll(() => lab.dispose());

it.each(["https://news.example.com", "http://news.example.com:8080"])("Miniflux at %s keeps its user in PostgreSQL", async (site) => {
  await expect.poll(() => lan.visit(`${site}/v1/me`, "--user", "ann:open-sesame"), STARTING).toMatch(/"ann".* 200$/);
  expect(await host.must("docker exec apps-postgres-1 psql -U news -Atc 'select username from users'")).toBe("ann");
});

it("WordPress installs itself into MariaDB, and shows its first post", async () => {
  const visit = (path: string, ...options: string[]): Promise<string> =>
    lan.visit(`https://blog.example.com/${path}`, "--max-time", "100", ...options);
  await expect.poll(() => visit("wp-admin/install.php"), STARTING).toMatch(/ 200$/);
  const form = "weblog_title=Notes&user_name=ann&admin_email=ann@example.com&admin_password=sesame&admin_password2=sesame";
  expect(await visit("wp-admin/install.php?step=2", "--data", form)).toContain("Success!");
  expect(await visit("")).toMatch(/<title>Notes<.*Hello world!.* 200$/s);
});

it("MinIO returns an object with its metadata", async () => {
  const s3 = (path: string, options = ""): Promise<string> =>
    host.must(`curl -sSfk --aws-sigv4 aws:amz:us-east-1:s3 --user ann:open-sesame ${options} https://s3.example.com/${path}`);
  await expect.poll(() => s3(""), STARTING).toContain("ListAllMyBucketsResult");
  await s3("files", "-X PUT");
  await s3("files/note", "-X PUT -H 'Content-Type: text/plain' -H 'x-amz-meta-first_author: ann' --data hello");
  expect(await s3("files/note", "--include")).toMatch(/x-amz-meta-first_author: ann.*hello$/is);
});

it("the registry returns an image that was pushed", async () => {
  const image = "registry.example.com/tools";
  await expect.poll(() => lan.visit("https://registry.example.com/v2/"), STARTING).toBe("{} 200");
  await host.write("ca.crt", readFileSync(lan.issuer, "utf8"));
  await host.must("sudo install -D ca.crt /etc/docker/certs.d/registry.example.com/ca.crt");
  await host.must(`docker tag busybox ${image} && docker push ${image} && docker rmi ${image}`);
  expect(await host.must(`docker pull ${image}`)).toContain("Downloaded newer image");
});

it("a host without systemd runs the images, too", async () => {
  const { hosts, end } = await dockerHosts(1);
  onTestFinished(end);
  await hosts[0]!.startDocker();
  await pull(hosts[0]!, "postgres:17");
  expect(await hosts[0]!.command("run", "--rm", "--network", "none", "postgres:17", "psql", "--version")).toMatch(/PostgreSQL\) 17\./);
});
