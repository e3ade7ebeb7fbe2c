// What users meet with `weft project convert`, on a stock machine. Docker's own answers are the oracle.

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { diagnosed } from "../status.ts";
import type { StockMachine } from "../stock/stock-machine.ts";
import { warningsOf } from "../stock/stock-projects.ts";
import type { Suite } from "../stock/stock-systems.ts";
import { wording } from "../wording.ts";
import { interrupt, KILL } from "./interrupting.ts";
import { commandsIn, expectRefused, type StockProject, useProjects } from "./projects.ts";

const CONVERT = "weft project convert --yes";
const UNDO = `${CONVERT} --undo`;
const SOON = { timeout: 90_000, interval: 250 };

/** It has one of everything that the steps by hand can lose. */
const BUSY = `services:
  web:
    image: nginx
    pull_policy: always
    restart: unless-stopped
    env_file: web.env
    environment: { TAG: "\${TAG}", PRICE: "$$5" }
    ports: ["8080:80", "127.0.0.1::80"]
    depends_on: { db: { condition: service_healthy }, migrate: { condition: service_completed_successfully } }
    networks: [default, back]
  worker: { image: busybox }
  migrate: { image: busybox, command: "sh -c 'echo run >> /log/runs'", volumes: ["./log:/log"] }
  db:
    image: postgres
    volumes: ["/data", "named:/named"]
    healthcheck: { test: pg_isready, interval: 1s }
    networks: { back: { ipv4_address: 10.77.0.254, aliases: [database] } }
  vpn: { image: busybox, cap_add: [NET_ADMIN], ports: ["8081:6379"] }
  torrent: { image: redis, network_mode: "service:vpn" }
  backup: { image: redis, volumes_from: [db] }
  admin: { image: adminer, profiles: [admin] }
  unused: { image: missing, profiles: [never] }
  home: { image: wiki, network_mode: host }
volumes: { named: {} }
networks:
  back: { internal: true, ipam: { config: [{ subnet: 10.77.0.0/24 }] } }
`;
const OVERRIDE = "# My own settings\nservices:\n    db:\n        environment:\n            UMASK: 022 # keep\n";
const SMALL = `services:
  web: { image: nginx, ports: ["8080:80"], depends_on: [db] }
  db: { image: redis, volumes: ["/data"] }
  idle: { image: busybox }
`;

export function convertingStories(suite: Suite): void {
  const projects = useProjects(suite);
  const { start } = projects;
  let host: StockMachine;

  beforeAll(() => {
    host = projects.host;
  });

  /** With a row in an anonymous volume, and a stopped service. */
  const small = (name: string, file = SMALL): Promise<StockProject> =>
    start(
      name,
      { "compose.yaml": file },
      "docker compose up -d && docker compose exec db sh -c 'echo row > /data/rows' && docker compose stop idle",
    );

  async function expectSmallWorks(project: StockProject, driver: string): Promise<void> {
    expect(await project.driver()).toBe(driver);
    expect(await project.must(`docker exec ${project.name}-db-1 cat /data/rows`)).toBe("row");
    expect(await project.must(`docker exec ${project.name}-web-1 wget -qO- http://db:6379/`)).toBe("hello");
    expect(await host.lan.visit(`http://${host.address}:8080/`)).toBe("hello 200");
  }

  it("converts a project with all its settings and states, and goes back", async () => {
    const files = { "compose.yaml": BUSY, "compose.override.yaml": OVERRIDE, "web.env": "SECRET=a$$b\n", ".env": "TAG=1\n" };
    const up = "docker compose --profile admin up -d --pull never --scale worker=3 && docker stop busy-worker-2 busy-backup-1";
    const busy = await start("busy", files, `${up} && docker network create proxy && docker network connect --alias shop proxy busy-web-1`);
    await busy.must("docker exec busy-db-1 sh -c 'echo row > /data/rows'");
    const kept = await busy.kept();
    const found = await busy.files();
    const home = await busy.must("docker inspect -f '{{.State.StartedAt}}' busy-home-1");

    const untouched = await busy.fingerprint();
    const preview = await busy.must("weft project convert --dry-run");
    expect(preview).toMatch(/busy_back: bridge -> weft.*backup, migrate won't be started.*keep their volumes and their other files/s);
    expect((await busy.type("echo n | weft project convert")).code).toBe(1);
    expect(await busy.fingerprint()).toBe(untouched);

    await busy.must("echo y | weft project convert");
    expect([await busy.driver(), await busy.driver("back")]).toEqual(["weft", "weft"]);
    expect(await busy.kept()).toEqual(kept);
    expect(await busy.must("docker exec busy-db-1 cat /data/rows; cat log/runs")).toBe("row\nrun");
    expect(await busy.must("docker exec busy-web-1 nslookup -type=a database.")).toContain("10.77.0.254");
    expect(await busy.must("docker inspect -f '{{.State.StartedAt}}' busy-home-1")).toBe(home);
    expect(await busy.must("cat compose.override.yaml")).toContain(OVERRIDE);
    expect(await busy.must("docker network inspect -f '{{.Options}}' busy_default")).toContain("weft.ports.masquerade:true");
    expect(await busy.must(CONVERT)).toContain("already converted. `docker compose up -d` applies");

    await busy.must(UNDO);
    expect([await busy.driver(), await busy.driver("back")]).toEqual(["bridge", "bridge"]);
    expect(await busy.kept()).toEqual(kept);
    expect(await busy.files()).toBe(found);
  });

  it("follows dependencies across profiles, and converts the networks of unused ones", async () => {
    const file = `services:
      web: { image: nginx, depends_on: { cache: { condition: service_started, required: false } } }
      cache: { image: redis, profiles: [cache], networks: [default, back] }
      api: { image: my-api, profiles: [api], depends_on: [db] }
      db: { image: redis, profiles: [data] }
      report: { image: busybox, profiles: [api], depends_on: [mail] }
      mail: { image: busybox, profiles: [mail] }\nnetworks: { back: {} }\n`;
    const up = "docker compose --profile '*' up -d api && docker compose up -d && docker stop across-db-1";
    const shop = await start("across", { "compose.yaml": file }, up);
    const kept = await shop.kept();
    await shop.must(`COMPOSE_PROFILES=cache ${CONVERT}`);
    // Compose 2.26 has also created the unused network, which only returns with its first container.
    expect(await shop.kept()).toEqual({ ...kept, subnets: expect.arrayContaining([expect.stringContaining("across_default")]) });
    await shop.must("docker compose --profile cache up -d");
    expect([await shop.driver(), await shop.driver("back")]).toEqual(["weft", "weft"]);
    expect(await shop.must("docker exec across-api-1 wget -qO- http://cache:6379/")).toBe("hello");
  });

  it("converts the network of an unused profile that Compose can't load yet, and takes that back", async () => {
    const file = `services:
      web: { image: nginx }
      monitor: { image: redis, profiles: [watch], networks: [watch], env_file: [monitor.env] }\nnetworks: { watch: {} }\n`;
    const shop = await start("unloadable", { "compose.yaml": file }, "docker compose up -d");
    const found = await shop.files();
    await shop.must(`${CONVERT} && ${UNDO}`);
    expect(await shop.files()).toBe(found);
    await shop.must(`${CONVERT} && touch monitor.env && docker compose --profile watch up -d`);
    expect([await shop.driver(), await shop.driver("watch")]).toEqual(["weft", "weft"]);
  });

  it("accepts the encodings that Compose accepts, and changes no other byte", async () => {
    const file = `services:\n  web: { image: nginx, env_file: web.env, environment: { CITY: "\${CITY}" } }\n`;
    const saving = [
      "printf '\\357\\273\\277# f\\374r\\nCITY=Z\\374rich\\nCOMPOSE_FILE=compose.yaml\\n' | tee web.env > .env",
      "iconv -t utf-16 plain > compose.yaml",
    ];
    const shop = await start("latin", { plain: file }, `${saving.join(" && ")} && docker compose up -d`);
    const kept = await shop.kept();
    const found = await shop.must("sha256sum .env compose.yaml");
    await host.must("weft observe on");
    onTestFinished(async () => void (await host.must("weft observe off")));
    await shop.must(`weft project data && weft project data --env-from web.env && ${CONVERT}`);
    expect([await shop.driver(), await shop.kept()]).toEqual(["weft", kept]);
    await shop.must("sed s/:compose.override.yaml// .env | cmp - web.env");
    await expect.poll(async () => (await shop.type("weft policy suggest latin")).code, SOON).toBe(0);
    await shop.must("cp compose.override.yaml converted && weft policy suggest latin --write");
    await shop.must("weft project apply --yes --network latin_default && docker inspect latin-web-1 | grep weft.egress");
    await shop.must(`mv converted compose.override.yaml && ${UNDO}`);
    expect(await shop.must("sha256sum .env compose.yaml")).toBe(found);
  });

  it("leaves Compose nothing to change, and applies settings that wait in the files", async () => {
    // Docker would give the new network this one's subnet, or else the next.
    await host.must("docker network create gap");
    const shop = await small("shop");
    await host.must("docker network rm gap");
    const { subnets } = await shop.kept();
    await shop.write(
      "compose.yaml",
      `${SMALL.replace("depends_on", "labels: { weft.egress: 'db:6379' }, depends_on")}networks: { default: { driver: weft } }`,
    );
    expect(await shop.must(CONVERT)).toContain("take effect: web (weft.egress)");
    await expectSmallWorks(shop, "weft");
    expect(await shop.must("ls -A")).toBe("compose.yaml");
    expect((await shop.type("docker exec shop-web-1 ping -c 1 -W 2 192.0.2.254")).code).toBe(1);
    const converted = await shop.fingerprint();
    await shop.must("docker compose up -d web db");
    expect([await shop.fingerprint(), (await shop.kept()).subnets]).toEqual([converted, subnets]);
    expect(await warningsOf(host)).toEqual([]);

    const { Ending } = JSON.parse(await shop.must("weft project convert --undo --dry-run --format json"));
    expect(Ending).toEqual(["web: its allowlist for outbound traffic"]);
    await shop.must(UNDO);
    await shop.must("docker compose up -d web db");
    await expectSmallWorks(shop, "bridge");
  });

  it("lets the project span the cluster with --cluster, and keeps a password", async () => {
    const shop = await small(
      "spread",
      SMALL.replace("depends_on", "cap_add: [NET_ADMIN], volumes: [/uploads], labels: { weft.domain: spread.example.com }, depends_on"),
    );
    const found = await shop.must("cat compose.yaml");
    await shop.must(`${CONVERT} && echo secret > password && weft service update --password-add ann=@password spread/web`);
    await shop.must(`${CONVERT} --cluster && weft service inspect spread/web`);
    await expectSmallWorks(shop, "weft");
    const { services, networks } = JSON.parse(await shop.must("docker compose config --format json"));
    expect(networks.default.ipam.driver).toBe("weft");
    expect(networks.default.labels).toBeUndefined();
    expect([services.web.labels, services.db.labels]).toEqual([{ "weft.domain": "spread.example.com" }, undefined]);
    const converted = await shop.fingerprint();
    expect(await shop.must(`${CONVERT} --cluster`)).toContain("is already converted. `docker compose up -d` applies new labels.");
    await shop.must("docker compose up -d web db");
    expect(await shop.fingerprint()).toBe(converted);
    expect(await host.must("weft project ls")).toMatch(/^spread .*1 password/m);
    expect(await shop.must(UNDO)).toContain("the domain spread.example.com");
    expect(await shop.must("ls -A")).toBe("compose.yaml\npassword");
    expect(await shop.must("cat compose.yaml")).toBe(found);
    await expectSmallWorks(shop, "bridge");
  });

  const SPANNING = `${SMALL}networks:\n  default:\n    driver: weft\n    ipam: { driver: weft }\n`;
  const liveId = (project: StockProject): Promise<string> =>
    project.must(`docker network inspect -f '{{index .Labels "weft-project-id"}}' ${project.name}_default`);

  it("puts a project's id back after an update", async () => {
    const shop = await small("older", `${SPANNING}    labels: { weft-project-id: mine }\n`);
    const kept = await shop.kept();
    await shop.write("compose.yaml", SMALL);
    expect(await shop.must(CONVERT)).toContain("have the drivers of its networks again. Nothing was restarted.");
    expect(await shop.must("cat compose.yaml")).toContain("weft-project-id: mine");
    expect(await shop.kept()).toEqual(kept);
    await shop.must(UNDO);
    expect(await shop.must("cat compose.yaml; echo .")).toBe(`${SMALL}.`);
  });

  it("applies an id that the user has typed, and refuses an invalid one", async () => {
    const shop = await small("typed", SPANNING);
    await shop.write("compose.yaml", `${SPANNING}    labels: [weft-project-id=my shop]\n`);
    expect(await expectRefused(shop, `${CONVERT} --cluster`)).toContain('invalid weft-project-id "my shop"');
    await shop.write("compose.yaml", `${SPANNING}    labels: [weft-project-id=my-shop]\n`);
    const files = await shop.files();
    expect(await shop.must(`${CONVERT} --cluster`)).toContain("typed_default: the label weft-project-id: not set -> my-shop");
    expect(await liveId(shop)).toBe("my-shop");
    expect(await shop.files()).toBe(files);
    await expectSmallWorks(shop, "weft");
  });

  it("goes back to a network without the id if the project fails with it", async () => {
    const needsRouter = `init: true, command: "sh -c 'ping -c 1 -W 2 192.0.2.254 && exec serve 80'", depends_on`;
    const file = SPANNING.replace("depends_on", needsRouter);
    const shop = await small("failing", file);
    await expect.poll(() => host.lan.visit(`http://${host.address}:8080/`), SOON).toBe("hello 200");
    await shop.write(
      "compose.yaml",
      `${file.replace("depends_on", 'labels: { weft.egress: "db:6379" }, depends_on')}    labels: { weft-project-id: mine }\n`,
    );
    const files = await shop.files();
    expect((await shop.type(`${CONVERT} --cluster --timeout 25s`)).output).toContain("is back in its previous state, and works");
    expect(await liveId(shop)).toBe("");
    expect(await shop.files()).toBe(files);
    await expectSmallWorks(shop, "weft");
  });

  it("leads to no list for a service that has left files with include", async () => {
    const main = "include: [more.yml]\nservices:\n  web: { image: nginx }\n";
    const files = { "compose.yaml": `${main}  old: { image: nginx }\n`, "more.yml": "services: { db: { image: redis } }" };
    const shop = await start("orphaned", files, "weft observe on && docker compose up -d");
    await shop.write("compose.yaml", main);
    await expect.poll(async () => (await shop.type("weft policy suggest orphaned")).output, SOON).toMatch(/^ {2}old:$/m);
    expect((await shop.type("weft policy suggest orphaned --write")).output).toContain("has no service old");
    await shop.must(`docker rm -f orphaned-old-1 && ${CONVERT} && weft policy suggest orphaned --write && weft observe off`);
    expect(await shop.must("docker compose config")).toMatch(/db:.*weft.egress.*web:.*weft.egress/s);
  });

  describe("restores the previous state", () => {
    const NEEDS_ROUTER = "ping -c 1 -W 2 192.0.2.254";
    const cases = [
      ["a container ends", `command: "sh -c '${NEEDS_ROUTER} || { echo no router; exit 3; }; exec serve 80'"`, /exit code 3.*no router/s],
      [
        "a container is unhealthy",
        `healthcheck: { test: "${NEEDS_ROUTER}", interval: 1s }`,
        /web-1 isn't healthy.*weft.egress has kept broken-web-1 from 192.0.2.254/s,
      ],
      ["a port is silent", `command: "sh -c '${NEEDS_ROUTER} || exec sleep 999; exec serve 80'"`, /doesn't answer at port 8080/],
    ] as const;
    it("and keeps closed what an allowlist had closed on the bridge", async () => {
      const needsWeft = `healthcheck: { test: "! ${NEEDS_ROUTER}", interval: 1s, retries: 1 }, labels: { weft.egress: "192.0.2.254" }`;
      const shop = await small("closed", SMALL.replace("depends_on", `${needsWeft}, depends_on`));
      const isHealthy = (): Promise<void> => expect.poll(() => shop.must("docker ps"), SOON).toContain("(healthy)");
      await isHealthy();
      expect((await shop.type(`${CONVERT} --timeout 25s`)).output).toContain("is back in its previous state, and works");
      await isHealthy();
      expect(await shop.must("weft status --format json")).toContain("allowlist-closed");
    });

    // The allowlist would close a new container on the bridge, but not one that goes back there.
    it.each(cases)("if %s", async (_, setting, said) => {
      const file = SMALL.replace("depends_on", `${setting}, init: true, depends_on`);
      const shop = await small("broken", file);
      await expect.poll(() => shop.must("docker ps"), SOON).not.toContain("starting");
      await shop.write("compose.yaml", file.replace("depends_on", 'labels: { weft.egress: "db:6379" }, depends_on'));
      const kept = await shop.kept();
      const { code, output } = await shop.type(`${CONVERT} --timeout 25s`);
      expect([code, output]).toEqual([1, expect.stringMatching(said)]);
      expect(output).toContain("is back in its previous state, and works");
      expect(await shop.kept()).toEqual(kept);
      expect(await shop.must("ls -A")).toBe("compose.yaml");
      await expectSmallWorks(shop, "bridge");
    });
  });

  describe("after an interruption", () => {
    const STEPS = [
      "^Stopping",
      "container stop",
      "network destroy",
      "network create",
      "container create",
      "container destroy",
      "container start",
      "^Checking",
    ];

    it.each(STEPS)("at %j, running it again finishes the job", async (step) => {
      const shop = await small("killed");
      const kept = await shop.kept();
      expect(await interrupt(shop, step, KILL)).not.toContain(wording("src/cli/converting/results.ts", "works as before"));
      expect(await shop.must(CONVERT)).toContain("An earlier run was interrupted");
      expect(await shop.kept()).toEqual(kept);
      await expectSmallWorks(shop, "weft");
      expect(await shop.must("ls -A")).toBe("compose.yaml");
      await shop.must(UNDO);
      expect(await shop.must("cat compose.yaml; echo .")).toBe(`${SMALL}.`);
    });

    it("and with another container on its network, running it again stops nothing, and says how to go on", async () => {
      const shop = await small("held");
      await interrupt(shop, "^Stopping", KILL);
      await shop.must("docker compose start web db && docker run -d --init --name holder --network held_default busybox");
      const refusal = await expectRefused(shop, CONVERT);
      await expectSmallWorks(shop, "bridge");
      await shop.must(`${commandsIn(refusal)[0]} && ${CONVERT} && docker start holder`);
      await expectSmallWorks(shop, "weft");
      expect(await host.must("docker exec holder wget -qO- http://db:6379/")).toBe("hello");
      await host.must("docker rm -f holder");
    });

    it("and a reboot, --undo goes back", async () => {
      const shop = await small("rebooted");
      const kept = await shop.kept();
      await interrupt(shop, "container create", KILL);
      await host.system.reboot();
      await shop.must(UNDO);
      expect(await shop.kept()).toEqual(kept);
      await expectSmallWorks(shop, "bridge");
      expect(await shop.must("ls -A")).toBe("compose.yaml");
    });

    it("by Ctrl-C, it goes back at once, but a closed terminal doesn't end it", async () => {
      const shop = await small("signalled");
      expect(await interrupt(shop, "network destroy", "kill -INT -$pid")).toContain("is back in its previous state");
      await expectSmallWorks(shop, "bridge");
      expect(await interrupt(shop, "network destroy", "kill -HUP -$pid")).toContain("works as before");
      await expectSmallWorks(shop, "weft");
    });
  });

  it("has Compose start what needs its secrets, also behind an unhealthy dependency", async () => {
    const file = `services:
      db: { image: redis, healthcheck: { test: "test -e /tmp/well", interval: 1s, retries: 1 } }
      web: { image: nginx, secrets: [token], depends_on: { db: { condition: service_healthy } } }
      worker: { image: nginx, secrets: [token], scale: 2 }
      idle: { image: nginx, secrets: [token] }\nsecrets: { token: { environment: TOKEN } }`;
    const up = "docker compose up -d db idle worker && docker compose up -d --no-deps web && docker stop hidden-idle-1 hidden-worker-2";
    const shop = await start("hidden", { "compose.yaml": file, ".env": "TOKEN=sesame\n" }, up);
    const refusal = await expectRefused(shop, CONVERT);
    await shop.must(/^ {2}(docker compose start .*)$/m.exec(refusal)![1]!);
    const said = await shop.must(`${CONVERT} 2>&1`);
    const tokenOf = (name: string): Promise<string> => shop.must(`docker exec hidden-${name} cat /run/secrets/token`);
    expect(await tokenOf("web-1")).toBe("sesame");
    expect(await tokenOf("worker-2")).toBe("sesame");
    // Older versions of Compose copy a secret when they create the container.
    const hasSecret = (await shop.type("docker cp hidden-idle-1:/run/secrets/token -")).code === 0;
    expect(said.includes("hidden-idle-1 is stopped, and only gets the secret token when Compose starts it")).toBe(!hasSecret);
    await shop.must("docker compose start idle");
    expect(await tokenOf("idle-1")).toBe("sesame");
  });

  // Debian 13's Compose has no hooks.
  if (suite === "current")
    it("runs hooks behind an unhealthy dependency, and goes back if one fails", async () => {
      const file = `services:
        db: { image: redis, healthcheck: { test: "false", interval: 1s, retries: 1 } }
        web:
          image: nginx
          volumes: ["./state:/state"]
          depends_on: { db: { condition: service_healthy } }
          post_start: [{ command: "sh -c 'touch /dev/shm/hooked; ! rm /state/fail'" }]`;
      const shop = await start("hooked", { "compose.yaml": file }, "docker compose up -d db && docker compose up -d --no-deps web");
      const failed = await shop.type(`sudo touch state/fail && ${CONVERT}`);
      expect(failed.output).toMatch(/is back in its previous state.*hook exited with status 1/s);
      await shop.must(`${CONVERT} && docker exec hooked-web-1 test -e /dev/shm/hooked`);
    });

  it("keeps the meaning of !override and !reset with `suggest --write`, which prints the project's own -f", async () => {
    const files = {
      "compose.yaml": "services: { admin: { image: nginx, ports: [8099:80] } }\n",
      "base.yaml": `services:
        proxy: { image: nginx, networks: [front], labels: { open: "yes" } }
        admin: { image: nginx, networks: [front, back], labels: { mode: "\${MODE}" } }
networks: { front: { driver: weft }, back: { driver: weft } }`,
      "prod.yaml": "services:\n  admin:\n    networks: !override [back]\n  proxy:\n    labels: !reset []\n",
      "prod.env": "MODE=closed\n",
    };
    await host.must("weft observe on");
    onTestFinished(async () => void (await host.must("weft observe off")));
    const shop = await start("tagged", files, "docker compose -f base.yaml -f prod.yaml --env-file prod.env up -d");
    const write = "weft policy suggest tagged --labels --write prod.yaml";
    await expect.poll(async () => (await shop.type(write)).output, SOON).toContain("services.proxy.labels has the tag !reset");
    await shop.must("sed -i 's/!reset \\[]/!override {}/' prod.yaml");
    const [, line] = /^To apply it, run `(.*)`$/m.exec(await shop.must(write.replace(" --labels", "")))!;
    expect(line).toBe("docker compose -f base.yaml -f prod.yaml --env-file prod.env up -d");
    await shop.must(line!);
    const format = "{{range $name, $_ := .NetworkSettings.Networks}}{{$name}} {{end}}{{.Config.Labels.mode}}{{.HostConfig.PortBindings}}";
    expect(await shop.must(`docker inspect -f '${format}' tagged-admin-1`)).toBe("tagged_back closedmap[]");
    expect(await shop.must("docker inspect tagged-proxy-1")).not.toContain('"open"');
    // The form of the lists follows from the version that Compose has written into the containers.
    expect((await shop.must("cat prod.yaml")).includes("driver_opts")).toBe(suite === "current");
    expect(await shop.must("weft policy check tagged")).toContain("The lists allow");
  });

  it("prints a command after `suggest --write` that only applies the lists, or says what else would change", async () => {
    const file = `services:
      web: { image: nginx, ports: ["\${BIND:-0.0.0.0}:8098:80"] }
      worker: { image: nginx }
      admin: { image: nginx, ports: ["8099:80"] }
      later: { image: nginx }\nnetworks: { default: { driver: weft } }`;
    await host.must("weft observe on");
    onTestFinished(async () => void (await host.must("weft observe off")));
    const up = "BIND=127.0.0.1 docker compose up -d --scale worker=2 web worker admin && docker compose stop admin";
    const shop = await start("exact", { "compose.yaml": file }, up);
    const kept = await shop.kept();
    await expect.poll(async () => (await shop.type("weft policy suggest exact")).code, SOON).toBe(0);
    const said = await shop.must("sudo weft policy suggest exact --write");
    expect(said).toMatch(/would change more than the lists:\n {2}web: it publishes port 80 only on 127.0.0.1/);
    expect(said).not.toContain(wording("src/cli/allowlists/summary.ts", "To apply it"));
    expect(await shop.must("stat -c %U compose.override.yaml")).toBe("me");
    const [, line] = /^To apply it, run `(.*)`$/m.exec(await shop.must("BIND=127.0.0.1 weft policy suggest exact --write"))!;
    expect((await shop.type(line!)).output).toContain("BIND: export it");
    await shop.must(`export BIND=127.0.0.1; ${line}`);
    expect(await shop.kept()).toEqual(kept);
    expect(await shop.must("docker inspect exact-worker-2")).toContain("weft.egress");
  });

  it("keeps sidecars connected, and the services of profiles as they are, with the command after `suggest --write`", async () => {
    const file = `services:
      vpn: { image: busybox, container_name: tunnel, ports: ["8097:6379"], pull_policy: always }
      torrent: { image: redis, network_mode: "service:vpn", profiles: [download] }
      proxy: { image: nginx, container_name: gate, ports: ["8096:6379"] }
      named: { image: redis, network_mode: "container:gate", depends_on: [proxy] }
      admin: { image: nginx, profiles: [admin] }\nnetworks: { default: { driver: weft } }`;
    await host.must("weft observe on");
    onTestFinished(async () => void (await host.must("weft observe off")));
    const up = "docker compose --profile '*' up -d --pull never && docker compose stop admin";
    const shop = await start("sided", { "compose.yaml": file, ".env": "COMPOSE_PROFILES=admin\n" }, up);
    const visits = (): Promise<string[]> => Promise.all([8096, 8097].map((port) => host.lan.visit(`http://${host.address}:${port}/`)));
    await shop.must("docker compose up -d --force-recreate --no-deps --pull never proxy");
    const status = async (): Promise<string> => (await shop.must("weft status")).replaceAll(/\s+/g, " ");
    await expect.poll(status, SOON).toContain("lost the network of container gate");
    await shop.must(/`(docker compose up -d --force-recreate --no-deps named)`/.exec(await status())![1]!);
    await expect.poll(visits, SOON).toEqual(["hello 200", "hello 200"]);

    const kept = await shop.kept();
    await expect.poll(async () => (await shop.type("weft policy suggest sided")).code, SOON).toBe(0);
    const [, line] = /^To apply it, run `(.*)`$/m.exec(await shop.must("weft policy suggest sided --write"))!;
    await shop.must(line!);
    expect(await shop.kept()).toEqual(kept);
    expect(await shop.must("docker inspect tunnel")).toContain("weft.egress");
    await expect.poll(visits, SOON).toEqual(["hello 200", "hello 200"]);
    expect(await shop.must("weft policy suggest sided --write")).not.toContain(wording("src/cli/allowlists/summary.ts", "To apply it"));
  });

  describe("changes nothing", () => {
    it("if an unset variable may explain a difference, and prints steps with the project's own options", async () => {
      const file = `services: { web: { image: nginx, user: "\${WHO:-0}", ports: ["\${BIND}:8095:80"] } }\n`;
      const up = "WHO=0:0 docker compose -f prod.yml --env-file prod.env up -d";
      const shop = await start("unset", { "prod.yml": file, "prod.env": "BIND=127.0.0.1\n" }, up);
      const said = await expectRefused(shop, CONVERT);
      expect(said).toContain("variables that aren't set now: WHO.");
      expect(said).not.toContain("docker compose");
      await shop.write("prod.yml", `${file.replace("image:", "restart: always, image:")}networks: { default: { driver: weft } }\n`);
      const [, steps] = /^ {2}(.*docker compose .* stop; .*)$/m.exec(await expectRefused(shop, `WHO=0:0 ${CONVERT}`))!;
      await shop.must(`export WHO=0:0; ${steps}`);
      expect(await shop.driver()).toBe("weft");
      expect(await shop.must("docker port unset-web-1")).toBe("80/tcp -> 127.0.0.1:8095");
    });

    it("if a variable differs, until the advised update", async () => {
      const shop = await small("varied", SMALL.replace("volumes", `environment: { MODE: "\${MODE:-old}" }, volumes`));
      await shop.write(".env", "MODE=new\n");
      const said = await expectRefused(shop, CONVERT);
      expect(said).toMatch(/db: it runs with another value of MODE.*default: \{ driver: weft, /s);
      await shop.must(/^ {2}(docker compose up -d .*)$/m.exec(said)![1]!);
      await shop.must(CONVERT);
      await expectSmallWorks(shop, "weft");
    });

    it("if a file, a volume's name or an image differs", async () => {
      const file = `${SMALL.replace('"/data"', '"data:/data"')}volumes: { data: { name: first } }\n`;
      const shop = await small("edited", file);
      await shop.write("compose.yaml", file.replace("8080", "8090"));
      expect(await expectRefused(shop, CONVERT)).toContain("web: its `ports` is 8080:80/tcp, but 8090:80/tcp in the files");
      await shop.write("compose.yaml", file.replace("first", "second"));
      expect(await expectRefused(shop, CONVERT)).toContain("db: the files have the volume second at /data, but it uses first");
      await shop.write("compose.yaml", file);
      await shop.must("docker tag busybox old && docker tag wiki busybox");
      const said = await expectRefused(shop, CONVERT).finally(() => shop.must("docker tag old busybox"));
      expect(said).toContain("idle: busybox is now another image");
    });

    it("with sudo for data in the user's home, and its advice keeps the data", async () => {
      await host.must("mkdir -p vault-data && echo row > vault-data/rows && echo key > vault-key");
      const file = `services:
        app: { image: nginx, volumes: ["~/vault-data:/data"] }
        keyed: { image: nginx, secrets: [key] }\nsecrets: { key: { file: "\${HOME}/vault-key" } }`;
      const vault = await start("vault", { "compose.yaml": file });
      const said = await expectRefused(vault, `sudo ${CONVERT}`);
      expect(said).toContain("app: it has /home/me/vault-data at /data, but the files now give /root/vault-data");
      expect(said).toContain("keyed: it has /home/me/vault-key at /run/secrets/key, but the files now give /root/vault-key");
      expect(said).not.toContain("docker compose");
      await vault.must(`${/^ {2}(sudo HOME=.*)$/m.exec(said)![1]} --yes`);
      expect(await vault.driver()).toBe("weft");
      expect(await vault.must("docker exec vault-app-1 cat /data/rows")).toBe("row");

      await host.must("weft observe on");
      onTestFinished(async () => void (await host.must("weft observe off")));
      await expect.poll(async () => (await vault.type("weft policy suggest vault")).code, SOON).toBe(0);
      const written = await vault.must("sudo weft policy suggest vault --write");
      expect(written).toMatch(/would change more than the lists.*app: it has \/home\/me\/vault-data at \/data/s);
      expect(written).not.toContain("docker compose up");
      await vault.must("docker compose up -d && weft policy check vault");
      expect(await vault.must("docker exec vault-app-1 cat /data/rows")).toBe("row");
    });

    it("without the shell's variables for a folder, a password, a secret or a config, and advises no deploy", async () => {
      const file = `services:
        folder: { image: nginx, volumes: ["\${DATA:-./other}:/data"] }
        password: { image: nginx, environment: [PASSWORD] }
        secret: { image: nginx, secrets: [token] }
        config: { image: nginx, configs: [{ source: login, target: /etc/login }] }
secrets: { token: { environment: TOKEN } }
configs: { login: { content: "password=\${LOGIN} costs $$5" } }`;
      const variables = "DATA=./data PASSWORD=sesame TOKEN='se$ame' LOGIN=sesame";
      const shop = await start("shell", { "compose.yaml": file }, `${variables} docker compose up -d`);
      const said = await expectRefused(shop, CONVERT);
      expect(said).toContain("folder: it has /home/me/shell/data at /data, but the files now give /home/me/shell/other");
      expect(said).toContain("password: it runs with a value of PASSWORD, but");
      expect(said).toContain("secret: the secret token needs the variable TOKEN, which isn't set now");
      expect(said).toContain("config: the config login needs the variable LOGIN, which isn't set now");
      expect(said).toContain("variables that aren't set now: DATA.");
      expect(said).not.toMatch(/docker compose|sesame|se\$ame/);
      expect(await expectRefused(shop, `${variables} TOKEN='se$amo' ${CONVERT}`)).toContain("differs from what the variable TOKEN has now");
      await shop.write(".env", "TOKEN='se$ame'\n");
      await shop.must(`DATA=./data PASSWORD=sesame LOGIN=sesame ${CONVERT}`);
      const kept = "docker exec shell-secret-1 cat /run/secrets/token; docker exec shell-config-1 cat /etc/login";
      expect(await shop.must(kept)).toBe("se$amepassword=sesame costs $5");
      expect(await expectRefused(shop, UNDO)).toContain("the config login needs the variable LOGIN");
    });

    it("if a secret has changed, until the advised update, but doesn't mind a config that the app has rewritten", async () => {
      const file = `services:
        web: { image: nginx, secrets: [token] }
        db: { image: nginx, configs: [{ source: conf, target: /etc/conf }], command: "sh -c 'echo more >> /etc/conf; exec httpd -f'" }
secrets: { token: { environment: TOKEN } }
configs: { conf: { content: "mode=\${MODE}" } }`;
      const shop = await start("rotated", { "compose.yaml": file, ".env": "TOKEN=old\n" }, "MODE=safe docker compose up -d");
      await shop.write(".env", "TOKEN=new\n");
      expect(await expectRefused(shop, CONVERT)).toContain("db: the config conf needs the variable MODE");
      const said = await expectRefused(shop, `MODE=safe ${CONVERT}`);
      await shop.must(`export MODE=safe; ${/^ {2}(.*docker compose up -d --force-recreate --no-deps web)$/m.exec(said)![1]}`);
      await shop.must(`MODE=safe ${CONVERT}`);
      expect(await shop.must("docker exec rotated-web-1 cat /run/secrets/token; docker exec rotated-db-1 cat /etc/conf")).toBe(
        "newmode=safemore",
      );
    });

    it("beside an override that the project runs without, and doesn't advise to deploy that", async () => {
      const files = {
        "compose.yaml": "services: { web: { image: nginx } }\n",
        "compose.override.yaml": "services: { web: { ports: [8099:80] } }\n",
      };
      const shop = await start("developed", files, "docker compose -f compose.yaml up -d");
      const said = await expectRefused(shop, CONVERT);
      expect(said).not.toContain("docker compose");
      await shop.must(`${/^ {2}(weft project convert .*)$/m.exec(said)![1]} --yes`);
      expect(await shop.driver()).toBe("weft");
      expect(await shop.must("docker port developed-web-1")).toBe("");
    });

    it("if the override is edited while it asks", async () => {
      const shop = await small("asked");
      const mine = "services: { db: { labels: { mine: ok } } }";
      const answer = `until grep -q y/N ../question; do sleep 0.1; done; echo '${mine}' > compose.override.yaml; echo y`;
      const { code, output } = await shop.type(`: > ../question; { ${answer}; } | weft project convert > ../question`);
      expect([code, output]).toEqual([1, expect.stringContaining("since the question, its files or variables have changed")]);
      expect([await shop.driver(), await shop.must("cat compose.override.yaml")]).toEqual(["bridge", mine]);
    });

    it("for an unknown project or folder, and says how to find the right one", async () => {
      const shop = await small("known");
      expect(await expectRefused(shop, `cd .. && ${CONVERT}`)).toContain("or name it: this host has known");
      expect(await expectRefused(shop, `${CONVERT} knwon`)).toContain("`docker compose ls --all`");
      expect(await host.must("docker compose ls --all")).toContain("known");
    });

    it("while a unit runs `up` in the foreground, until that is stopped", async () => {
      const running = "sudo systemd-run --unit unit --same-dir docker compose up";
      const shop = await start("unit", { "compose.yaml": SMALL }, running);
      await expect.poll(() => shop.must("docker compose ps -q | wc -l"), SOON).toBe("3");
      await shop.must("docker compose exec db sh -c 'echo row > /data/rows'");
      expect(await expectRefused(shop, CONVERT)).toContain("Stop unit.service, run this command, and start it again");
      await shop.must(`sudo systemctl stop unit; sudo systemctl reset-failed; docker compose stop && ${CONVERT} && docker compose start`);
      await expectSmallWorks(shop, "weft");
    });

    it("for a panel's project, and prints the lines to add", async () => {
      const up = "sudo install -D compose.yaml /data/compose/7/docker-compose.yml && cd /data/compose/7 && docker compose -p stack up -d";
      const stack = await start("stack", { "compose.yaml": SMALL }, up);
      const said = await expectRefused(stack, `${CONVERT} stack`);
      expect(said).toMatch(/Portainer.*networks:\n {4}default: \{ driver: weft, .*anonymous volumes of stack-db-1/s);
    });

    it("while another project holds its network, until that is stopped", async () => {
      const shop = await small("owner");
      // The label only serves the cleanup.
      await host.must(
        "docker run -d --name visitor -l com.docker.compose.project=wiki --network owner_default --network-alias passing busybox",
      );
      const other = "services: { app: { image: nginx, networks: { shared: { aliases: [guest] } } } }";
      const wiki = await start("wiki", { "compose.yaml": `${other}\nnetworks: { shared: { external: true, name: owner_default } }` });
      const kept = await wiki.kept();
      const said = await expectRefused(shop, CONVERT);
      expect(said).toContain("owner_default is in use by the container visitor, the project wiki");
      await host.must(`set -e; yes | { ${said.match(/(?<=^ {2}).*/gm)!.join("\n")}; }`);
      expect(await shop.driver()).toBe("weft");
      expect(await wiki.kept()).toEqual(kept);
      expect(await shop.must("docker exec owner-web-1 wget -qO- http://guest/ http://passing/")).toBe("hello\nhello");
    });
  });

  it("starts the containers that sleep when it goes back, but none that its user has stopped", async () => {
    const file = `services:
  web: { image: nginx, ports: ["8080:80"], labels: { weft.sleep: "5s,pause" } }
  db: { image: redis, volumes: ["data:/data"], labels: { weft.sleep: 5s } }
  idle: { image: nginx, labels: { weft.sleep: 1h } }
volumes: { data: }
networks:
  default: { driver: weft }
`;
    const nap = await small("nap", file);
    // Its first network is its own, so it can be reconnected.
    const guest = `services:
  app: { image: nginx, networks: [a, nap], labels: { weft.sleep: 5s } }
  neighbour: { image: nginx, networks: [a] }
networks:
  a: { driver: weft }
  nap: { external: true, name: nap_default }
`;
    await start("guest", { "compose.yaml": guest });
    const states = (): Promise<string> =>
      nap.must("docker inspect -f '{{.State.Status}}' nap-web-1 nap-db-1 nap-idle-1 guest-app-1 | xargs");
    await expect.poll(states, SOON).toBe("paused exited exited exited");
    const guestStart = (): Promise<string> => nap.must("docker inspect -f '{{.State.StartedAt}}' guest-app-1");
    const firstStart = await guestStart();
    const said = await nap.must(UNDO);
    expect(said).toContain("(idle won't be started)");
    expect(await nap.must("docker inspect -f '{{.State.Status}}' nap-web-1 nap-db-1 nap-idle-1 | xargs")).toBe("running running created");
    // The guest may sleep again by now.
    expect(await guestStart()).not.toBe(firstStart);
    await expectSmallWorks(nap, "bridge");
    expect(said).not.toContain(wording("src/docker/sleep/engine-sleeper.ts", "while it slept"));
    expect(said).not.toContain(wording("src/controller/plan/host-conflicts.ts", "takes precedence"));
    expect(await diagnosed(host, "container-not-wakeable", "subnet-conflict")).toEqual([]);
  });

  it("names the other projects' sites that lose their login when it goes back", async () => {
    const onWeft = (service: string): Record<string, string> => ({
      "compose.yaml": `services:\n  ${service}\nnetworks:\n  default: { driver: weft }\n`,
    });
    const auth = await start("auth", onWeft('login: { image: nginx, labels: { weft.health: "tcp:80" } }'));
    await start("wiki", onWeft('web: { image: nginx, labels: { weft.domain: "wiki.internal,auth=http://login.auth:80/" } }'));
    await expect.poll(() => auth.must(`${UNDO} --dry-run`), SOON).toContain("the login for wiki.internal, which then refuses");
  });

  it("amends the file of a project that was started with -f, -p and --env-file, from any folder", async () => {
    const files = { "prod.yml": SMALL.replace("8080", "$PORT"), "prod.env": "PORT=8080\n" };
    const options = "-f prod.yml -p chosen --env-file prod.env";
    const shop = await start("chosen", files, `docker compose ${options} up -d && docker exec chosen-db-1 sh -c 'echo row > /data/rows'`);
    await host.must(`sudo ${CONVERT} chosen`);
    await shop.must(`docker compose ${options} up -d`);
    await expectSmallWorks(shop, "weft");
    expect(await shop.must("stat -c '%n %U' $(ls -A)")).toBe("prod.env me\nprod.yml me");
  });
}
