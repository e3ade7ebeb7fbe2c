// The files of corpus.ts, and real applications with their data, are converted and go back on a stock machine.
// @needs image:miniflux/miniflux image:postgres:17 image:wordpress image:mariadb
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { run } from "../../../scripts/steps.mjs";
import { pull } from "../apps/images.ts";
import { c23Compiler } from "../c-compiler.ts";
import { IMAGE } from "../differential/corpus.ts";
import { Lab } from "../hosts.ts";
import type { StockMachine } from "../stock/stock-machine.ts";
import type { Suite } from "../stock/stock-systems.ts";
import { convertAndUndo, filesFor } from "./corpus.ts";
import { StockProject, serverWithWeft } from "./projects.ts";

const STARTING = { timeout: 180_000, interval: 500 };

/** Both databases have their data in anonymous volumes. */
const APPS = `services:
  news:
    image: miniflux/miniflux
    ports: ["8080:8080"]
    depends_on: { postgres: { condition: service_healthy } }
    environment:
      DATABASE_URL: postgres://news:secret@postgres/news?sslmode=disable
      RUN_MIGRATIONS: 1
  postgres:
    image: postgres:17
    environment: { POSTGRES_USER: news, POSTGRES_PASSWORD: secret }
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 2s, retries: 90 }
  blog:
    image: wordpress
    ports: ["8081:80"]
    environment: { WORDPRESS_DB_HOST: mariadb, WORDPRESS_DB_USER: blog, WORDPRESS_DB_PASSWORD: secret }
  mariadb:
    image: mariadb
    environment: { MARIADB_DATABASE: wordpress, MARIADB_USER: blog, MARIADB_PASSWORD: secret }
`;

const PAIR = `services:
  web: { image: busybox, command: sleep 600, stop_signal: SIGKILL }
  db: { image: busybox, command: sleep 600, stop_signal: SIGKILL }
`;

/** A `docker` that takes the aliases from the database, once, after the Compose command with this option. */
const droppingAliases = (option: string): string => `#!/bin/sh
/usr/bin/docker "$@" || exit
case "$*" in *${option}*) ;; *) exit ;; esac
rm "$0"
/usr/bin/docker network disconnect pair_default pair-db-1
/usr/bin/docker network connect pair_default pair-db-1
`;

/** `docker`: the suite's major version. */
export function convertingFiles(suite: Suite, docker: number): void {
  vi.setConfig({ testTimeout: 600_000, hookTimeout: 600_000 });
  const lab = new Lab();
  let host: StockMachine;

  beforeAll(async () => {
    host = await serverWithWeft(lab, suite);
    await run([
      ...c23Compiler(),
      "-static",
      "-pthread",
      "-o",
      join(host.lan.shared, "probe"),
      join(import.meta.dirname, "../differential/probe.c"),
    ]);
    // One of the files publishes port 53.
    await host.must("echo DNSStubListener=no | sudo tee -a /etc/systemd/resolved.conf && sudo systemctl restart systemd-resolved");
    await host.must(`mkdir case && sudo ip address add 2001:db8::1/64 dev eth0 nodad
      id=$(docker create busybox) && docker cp /share/probe $id:/probe
      docker commit -c 'CMD ["/probe", "serve"]' -c 'STOPSIGNAL SIGKILL' $id ${IMAGE} && docker rm $id`);
  });
  afterAll(() => lab.dispose());

  it.each(filesFor(docker).map((one) => [one.name, one] as const))("converts %s, and goes back", (_, one) =>
    convertAndUndo({ sh: (script) => host.must(`set -e; cd case\n${script}`), compose: "docker compose" }, one),
  );

  it.each([
    { when: "it is created", option: "--no-start", said: "runs on Weft, and works as before", driver: "weft" },
    { when: "it starts", option: "--no-recreate", said: "pair-db-1 has lost the name db on the network pair_default", driver: "bridge" },
  ])("keeps the name of a container that loses its aliases when $when", async ({ option, said, driver }) => {
    const pair = await StockProject.start(host, "pair", { "compose.yaml": PAIR, docker: droppingAliases(option) }, "docker compose up -d");
    onTestFinished(async () => void (await pair.must("docker compose down -t 0 && rm -r $PWD")));
    const { output } = await pair.type("chmod +x docker && PATH=$PWD:$PATH weft project convert --yes");
    expect(output.replaceAll(/\s+/g, " ")).toContain(said);
    expect(await pair.must("test ! -e docker && docker run --rm --network pair_default busybox ping -c 1 db")).toContain(
      "1 packets received",
    );
    expect(await pair.driver()).toBe(driver);
  });

  it("converts Miniflux and WordPress with their data, and goes back", async () => {
    await pull(host, "miniflux/miniflux", "postgres:17", "wordpress", "mariadb");
    const first =
      "docker compose up -d && docker compose run --rm -e CREATE_ADMIN=1 -e ADMIN_USERNAME=ann -e ADMIN_PASSWORD=open-sesame -d news";
    const apps = await StockProject.start(host, "apps", { "compose.yaml": APPS }, first);
    const blog = (path: string, ...options: string[]): Promise<string> =>
      host.lan.visit(`http://${host.address}:8081/${path}`, "--max-time", "100", ...options);
    const expectData = async (): Promise<void> => {
      await expect
        .poll(() => host.lan.visit(`http://${host.address}:8080/v1/me`, "--user", "ann:open-sesame"), STARTING)
        .toMatch(/"ann".* 200$/);
      await expect.poll(() => blog(""), STARTING).toMatch(/<title>Notes<.* 200$/s);
    };
    await expect.poll(() => blog("wp-admin/install.php"), STARTING).toMatch(/ 200$/);
    const form = "weblog_title=Notes&user_name=ann&admin_email=ann@example.com&admin_password=sesame&admin_password2=sesame";
    await blog("wp-admin/install.php?step=2", "--data", form);
    await expectData();

    // The container that has created the user still runs.
    expect((await apps.type("weft project convert --yes")).output).toMatch(/is in use by the container apps-news-run-/);
    await apps.must("docker rm -f $(docker ps -q -f name=apps-news-run)");
    await apps.must("weft project convert --yes");
    expect(await apps.driver()).toBe("weft");
    await expectData();
    await apps.must("weft project convert --yes --undo");
    expect(await apps.driver()).toBe("bridge");
    await expectData();
  });
}
