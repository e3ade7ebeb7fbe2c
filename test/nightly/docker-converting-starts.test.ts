// `weft project convert` and `suggest --write` for the ways in which people start a project: its next deploy must keep the change.
// @needs stock:current
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { commandsIn, expectRefused, type StockProject, useProjects } from "../support/converting/projects.ts";
import { inTerminal } from "../support/converting/terminal.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";

const CONVERT = "weft project convert --yes";
const UNDO = `${CONVERT} --undo`;
const SOON = { timeout: 90_000, interval: 250 };
const PAIR = `# Mine.
services:
    web:
        image: nginx   # aligned
        ports: ["8080:80"]
    db: {image: redis, volumes: ["/data"]}
`;
const ROW = "docker compose exec db sh -c 'echo row > /data/rows'";
const GIT = "git init -q --template= . && git add -A && git -c user.name=a -c user.email=a@example.com commit -qm first";
const WITH_F = "docker compose -f compose.yaml up -d";

const projects = useProjects("current");
const diagnostics = async (): Promise<Shown[]> => fromStatus((await projects.host.type("weft status --format json")).output);

beforeAll(async () => {
  copyFileSync("/usr/bin/git", join(projects.host.lan.shared, "git"));
  await projects.host.must("sudo install /share/git /usr/local/bin");
});

async function expectWorks(project: StockProject, driver: string): Promise<void> {
  expect(await project.driver()).toBe(driver);
  expect(await project.must(`docker exec ${project.name}-db-1 cat /data/rows`)).toBe("row");
  expect(await project.must(`docker exec ${project.name}-web-1 wget -qO- http://db:6379/`)).toBe("hello");
}

async function withUnit(project: StockProject): Promise<string> {
  const { name } = project;
  await project.write("../unit", `[Service]\nType=oneshot\nExecStart=/usr/bin/docker compose -f /home/me/${name}/compose.yaml up -d\n`);
  await project.must(`sudo mv ../unit /etc/systemd/system/${name}.service`);
  onTestFinished(async () => void (await projects.host.must(`sudo rm /etc/systemd/system/${name}.service`)));
  return `sudo systemctl start ${name}`;
}

async function observe(project: StockProject): Promise<void> {
  await project.must("weft observe on");
  onTestFinished(async () => void (await projects.host.must("weft observe off")));
  await expect.poll(async () => (await project.type(`weft policy suggest ${project.name}`)).code, SOON).toBe(0);
}

it("edits a lone main file, which a start with -f reads too, and so does `suggest --write` afterwards", async () => {
  const shop = await projects.start("lone", { "compose.yaml": PAIR }, `${WITH_F} && ${ROW}`);
  await shop.must(`${CONVERT} && ${WITH_F}`);
  await expectWorks(shop, "weft");
  expect(await shop.must("ls -A")).toBe("compose.yaml");
  expect(await shop.must("cat compose.yaml")).toContain(PAIR);
  await shop.must(`${UNDO} && ${WITH_F}`);
  await expectWorks(shop, "bridge");
  expect(await shop.must("cat compose.yaml; echo .")).toBe(`${PAIR}.`);

  await shop.must(CONVERT);
  await observe(shop);
  await shop.must(`weft policy suggest lone --write && ${WITH_F}`);
  expect(await shop.must("docker inspect lone-db-1")).toContain("weft.egress");
  await shop.must(UNDO);
  expect(await shop.must("cat compose.yaml")).toMatch(/^(?!.*(driver:|masquerade)).*# aligned.*weft.egress/s);
});

describe("a main file that git tracks", () => {
  const tracked = (name: string): Promise<StockProject> => projects.start(name, { "compose.yaml": PAIR }, `${GIT} && ${WITH_F} && ${ROW}`);

  it("stays as it is with --yes, and the override outlasts --undo for the starts that name it", async () => {
    const shop = await tracked("clone");
    expect(await shop.must(CONVERT)).toContain("must also name compose.override.yaml");
    expect(await shop.must("git status --short")).toBe("?? compose.override.yaml");
    await shop.must(`${UNDO} && docker compose -f compose.yaml -f compose.override.yaml up -d`);
    await expectWorks(shop, "bridge");
    await shop.must(`${CONVERT} && docker compose up -d`);
    await expectWorks(shop, "weft");
  });

  it.each([
    { answer: "y", status: "M compose.yaml" },
    { answer: "n", status: "?? compose.override.yaml" },
  ])("is edited in a terminal if the answer $answer allows it", async ({ answer, status }) => {
    const shop = await tracked(`asked-${answer}`);
    expect(await shop.must(inTerminal("weft project convert", answer, "y"))).toContain("Edit compose.yaml? [y/N]");
    expect(await shop.must("git status --short")).toBe(status);
    await shop.must(`${UNDO} && git diff --exit-code`);
  });

  it("isn't converted with --yes if a unit starts it with -f, until the user names it", async () => {
    const shop = await tracked("served");
    const deploy = await withUnit(shop);
    const said = await expectRefused(shop, CONVERT);
    expect(said).toContain("/etc/systemd/system/served.service starts the project without an override");
    await shop.must(`${commandsIn(said)[0]} --yes && ${deploy}`);
    await expectWorks(shop, "weft");
    await observe(shop);
    expect((await shop.type("weft policy suggest served --write")).output).toContain("git tracks it");
    await shop.must(`${UNDO} && git diff --exit-code && ${deploy}`);
    await expectWorks(shop, "bridge");
  });

  it("causes an urgent warning after a start that ignores the override, and both remedies repair the project", async () => {
    const shop = await tracked("ignored");
    await shop.must(`${CONVERT} && ${WITH_F}`);
    await expectRemedy("conversion-lost", diagnostics, ({ steps }) => shop.must(`${steps[1]!.text} --yes`));
    await expectWorks(shop, "bridge");

    await shop.must(`${CONVERT} && ${WITH_F}`);
    await expectRemedy("conversion-lost", diagnostics, async ({ steps }) => {
      const said = await expectRefused(shop, `${steps[0]!.text} --yes`);
      await shop.must(`${commandsIn(said)[0]} --yes && ${WITH_F}`);
    });
    await expectWorks(shop, "weft");
  });
});

it("converts a project again whose file an update has replaced", async () => {
  const shop = await projects.start("updated", { "compose.yaml": PAIR }, `docker compose up -d && ${ROW}`);
  await shop.must(CONVERT);
  await shop.write("compose.yaml", `# Version 2.\n${PAIR}`);
  await shop.must("docker compose up -d");
  await expectRemedy("conversion-lost", diagnostics, ({ steps }) => shop.must(`${steps[0]!.text} --yes`));
  await expectWorks(shop, "weft");
  await shop.must(UNDO);
  expect(await shop.must("cat compose.yaml; echo .")).toBe(`# Version 2.\n${PAIR}.`);
});

it("brings a service with a list from the host's network to Weft, and keeps the other services' files", async () => {
  const file = (mode: string): string => `${PAIR}    hub: { image: nginx, ${mode}labels: { weft.egress: "db:6379" } }\n`;
  const shop = await projects.start("hosted", { "compose.yaml": PAIR }, `docker compose up -d && ${ROW}`);
  await shop.must("docker compose exec web sh -c 'echo kept > /upload'");
  await shop.write("compose.yaml", file("network_mode: host, "));
  await shop.must("docker compose up -d");
  await expectRemedy("allowlist-closed", diagnostics, async ({ steps }) => {
    await shop.write("compose.yaml", file(""));
    await shop.must(`${steps[0]!.text} && ${steps[1]!.text} --yes`);
  });
  await expectWorks(shop, "weft");
  expect(await shop.must("docker exec hosted-web-1 cat /upload")).toBe("kept");
  expect(await shop.must("docker exec hosted-hub-1 wget -qO- http://db:6379/")).toBe("hello");
});

it("writes its lines into an update's new file before the deploy, and restarts nothing", async () => {
  const limited = PAIR.replace("ports:", 'labels: { weft.egress: "db:6379" }\n        ports:');
  const shop = await projects.start("careful", { "compose.yaml": limited }, `docker compose up -d && ${ROW} && ${CONVERT}`);
  const ids = "docker network inspect -f '{{.Id}}' careful_default; docker inspect -f '{{.State.StartedAt}}' careful-db-1";
  const before = await shop.must(ids);
  await shop.write("compose.yaml", PAIR.replace("ports:", "environment: [NEW=1]\n        ports:"));
  expect(await shop.must(CONVERT)).toMatch(/Nothing was restarted.*the files lack these settings.*web: weft.egress: "db:6379"/s);
  await shop.must("docker compose up -d");
  expect(await shop.must(ids)).toBe(before);
  await expectWorks(shop, "weft");
});

it("says which files it has read in the folder of a new release, and names a service that only its override still has", async () => {
  const files = { "1/compose.yaml": PAIR, "2/compose.yaml": PAIR };
  const shop = await projects.start("released", files, `cd 1 && docker compose -p released up -d && ${CONVERT}`);
  const [, line] = /its next version, run `(.*)`/.exec(await shop.must(`cd 2 && ${CONVERT} released`))!;
  await shop.must(`cd 2 && ${line} --yes && docker compose -p released up -d`);
  expect(await shop.driver()).toBe("weft");

  await shop.write("2/compose.override.yaml", "services: { gone: { labels: { weft.egress: none } } }");
  const said = await expectRefused(shop, `cd 2 && ${UNDO} released -f compose.yaml -f compose.override.yaml`);
  expect(said).toContain("remove its lines from /home/me/released/2/compose.override.yaml");
  expect(commandsIn(said)).toEqual([]);
});

it("names the projects that share its files, keeps its lists from them, and warns if they return to the bridge", async () => {
  const file = PAIR.replace('"8080:80"', '"80"');
  const staging = await projects.start("staging", { "compose.yaml": file }, `docker compose up -d && ${ROW}`);
  const live = await projects.start("live", { empty: "" }, "cd ../staging && docker compose -p live up -d");
  const [forLive] = commandsIn(await staging.must(`${CONVERT} staging`));
  await staging.must(`${forLive} --yes`);
  expect(await live.driver()).toBe("weft");

  await observe(staging);
  const refusal = (await staging.type("weft policy suggest staging --write")).output;
  const [, line] = /^To apply it, run `(.*)`$/m.exec(await staging.must(/live would get these lists too.*?`(.*?)`/.exec(refusal)![1]!))!;
  await staging.must(`${line} && docker compose -p live up -d`);
  expect(await staging.must("docker inspect staging-db-1")).toContain("weft.egress");
  expect(await staging.must("docker inspect live-db-1")).not.toContain("weft.egress");

  expect(commandsIn(await staging.must(`${UNDO} staging`))).toContain("weft project convert live --undo");
  await staging.must("docker compose -p live up -d");
  await expectRemedy("conversion-lost", diagnostics, ({ steps }) => staging.must(`${steps[1]!.text} --yes`));
  expect(await staging.must("docker exec live-web-1 wget -qO- http://db:6379/")).toBe("hello");
});

it("appends an override to COMPOSE_FILE, and takes it out again", async () => {
  const variables = '# Mine.\r\nCOMPOSE_FILE="compose.yaml:extra/compose.yaml" # both\r\nTZ=UTC';
  const files = {
    "compose.yaml": PAIR,
    "extra/compose.yaml": "services: { extra: { image: nginx, env_file: .env } }\n",
    ".env": variables,
  };
  const shop = await projects.start("listed", files, `docker compose up -d && ${ROW}`);
  const hashes = "sha256sum .env compose.yaml extra/compose.yaml";
  const found = await shop.must(hashes);
  for (const _ of ["with a new override", "with the one that --undo has left"]) {
    await shop.must(`${CONVERT} && docker compose up -d`);
    await expectWorks(shop, "weft");
    expect(await shop.must("cat .env")).toBe(variables.replace('" #', ':compose.override.yaml" #'));
    await shop.must(`${UNDO} && docker compose up -d`);
    await expectWorks(shop, "bridge");
    expect(await shop.must(hashes)).toBe(found);
  }
});

it("appends one for `suggest --write` too, although the containers get .env", async () => {
  const file = "services: { web: { image: nginx, env_file: .env } }\nnetworks: { default: { driver: weft } }\n";
  const shop = await projects.start("locked", { "base.yml": file, ".env": "COMPOSE_FILE=base.yml\n" });
  await observe(shop);
  expect(await shop.must("weft policy suggest locked --write")).toContain("To apply it, run `docker compose up -d`");
  expect(await shop.must("docker compose up -d && docker inspect locked-web-1")).toContain("weft.egress");
  expect(await shop.must("cat base.yml; echo .")).toBe(`${file}.`);
});

it("undoes a conversion of 0.6.0", async () => {
  const override = 'networks:\n  default:\n    driver: weft\n    driver_opts:\n      weft.ports.masquerade: "true"\n';
  const shop = await projects.start("early", { "compose.yaml": PAIR, "compose.override.yaml": override }, `docker compose up -d && ${ROW}`);
  await shop.must(`${UNDO} && docker compose -f compose.yaml -f compose.override.yaml up -d`);
  await expectWorks(shop, "bridge");
  expect(await shop.must("cat compose.override.yaml")).not.toMatch(/driver/);
});

it("shows an app the clients of its ports as the bridge does", async () => {
  const app = await projects.start("app", {
    "compose.yaml": "services: { app: { image: busybox, ports: [8123:80], command: httpd -f -v } }",
  });
  const proxy = await projects.start("proxy", { "compose.yaml": "services: { proxy: { image: nginx } }" });
  const client = (): Promise<string> =>
    app.must(
      `docker exec proxy-proxy-1 wget -qO- ${projects.host.address}:8123 >/dev/null 2>&1; docker logs --tail 1 app-app-1 2>&1 | grep -oE '([0-9]+\\.){3}[0-9]+'`,
    );
  const onBridge = await client();
  await app.must(CONVERT);
  expect(await client()).toBe(onBridge);
  await proxy.must(CONVERT);
  expect(await client()).toBe(onBridge);
});

it("starts sidecars after the container that they name, in both directions", async () => {
  const file = `services:
  a-torrent: { image: redis, network_mode: "container:tunnel" }
  a-monitor: { image: busybox, pid: "container:tunnel", volumes_from: ["container:tunnel"] }
  vpn: { image: busybox, container_name: tunnel, ports: ["8097:6379"], volumes: ["/data"] }\n`;
  const shop = await projects.start("sided", { "compose.yaml": file }, "docker compose up -d vpn && docker compose up -d");
  const kept = await shop.kept();
  for (const line of [CONVERT, UNDO]) {
    await shop.must(line);
    expect(await shop.kept()).toEqual(kept);
    expect(await projects.host.lan.visit(`http://${projects.host.address}:8097/`)).toBe("hello 200");
  }
});

it("keeps the names from --compatibility and from `docker rename`", async () => {
  const up = "docker compose --compatibility up -d && docker rename named_db_1 database";
  const shop = await projects.start("named", { "compose.yaml": PAIR }, up);
  await shop.must(CONVERT);
  expect(await shop.must("docker compose ps --format '{{.Name}}' | sort")).toBe("database\nnamed_web_1");
  expect(await shop.must("docker exec named_web_1 wget -qO- http://database:6379/ http://db:6379/")).toBe("hello\nhello");
  expect(await shop.must(CONVERT)).toContain("`docker compose --compatibility up -d`");
});

it("converts from anywhere, with PWD in a mount, a comma in the folder's name and a dollar in the network's", async () => {
  const file = 'name: odd\nservices: { db: { image: redis, volumes: ["$PWD/data:/data"] } }\nnetworks: { default: { name: "my $$net" } }\n';
  const shop = await projects.start("odd", { "a,b/compose.yaml": file }, "cd a,b && docker compose up -d");
  const kept = await shop.kept();
  expect(await projects.host.must(`${CONVERT} odd 2>&1`)).toMatch(/my \$net: bridge -> weft.*recreated +db/s);
  expect(await shop.kept()).toEqual(kept);
});

describe("a slow starter", () => {
  /** It only serves once ./state/ready exists. */
  const SLOW = `services:
  web:
    image: busybox
    volumes: ["./state:/state"]
    command: "sh -c 'until rm /state/ready; do sleep 0.2; done; touch /dev/shm/well; exec httpd -f'"
    healthcheck: { test: "test -e /dev/shm/well", interval: 1s }\n`;
  const slow = (name: string): Promise<StockProject> =>
    projects.start(name, { "compose.yaml": SLOW, "state/ready": "" }, "docker compose up -d --wait");
  const readyAfter = (pattern: string, count: number, line: string): string =>
    `: > ../said; { until [ $(grep -c '${pattern}' ../said) -ge ${count} ]; do sleep 0.1; done; touch state/ready; } & ${line} > ../said; code=$?; cat ../said; exit $code`;

  it("gets more time in a terminal, and needs no answer once it works", async () => {
    const shop = await slow("patient");
    const said = await shop.must(readyAfter("Keep waiting", 2, inTerminal(`${CONVERT} --timeout 10s`, "y")));
    expect(said).toMatch(/Keep waiting\? \[Y\/n\].*works as before/s);
  });

  it("goes back if the user says so", async () => {
    const shop = await slow("impatient");
    const { output } = await shop.type(
      readyAfter("Restoring", 1, inTerminal(`${CONVERT} --timeout 10s`, "n")).replace("touch", "docker wait impatient-web-1; touch"),
    );
    expect(output).toContain("is back in its previous state, and works");
    expect(await shop.must("cat compose.yaml; echo .")).toBe(`${SLOW}.`);
  });
});

it("prints a way back that works while the daemon is down, and leaves other projects alone", async () => {
  const { host } = projects;
  const sleepy = PAIR.replace("ports:", "labels: { weft.sleep: 5s }\n        ports:");
  const shop = await projects.start("outage", { "compose.yaml": sleepy }, `docker compose up -d && ${ROW} && ${CONVERT}`);
  await projects.start("bystander", { "compose.yaml": PAIR.replace("8080", "8081") }, `docker compose up -d && ${CONVERT}`);
  expect((await host.type("sudo weft daemon --release-port 8080:80")).output).toContain("the daemon is running");
  await expect.poll(() => shop.must("docker inspect -f '{{.State.Status}}' outage-web-1"), SOON).toBe("exited");
  const units = "weft.socket weft-docker.socket weft.service";
  await host.must(`sudo systemctl stop ${units}`);
  try {
    const said = await expectRefused(shop, UNDO);
    expect(said).toContain("Remove `driver: weft` from /home/me/outage/compose.yaml");
    await shop.must(`sed -i '/driver: weft/d' compose.yaml && ${commandsIn(said).join(" && ")}`);
    await expectWorks(shop, "bridge");
    for (const port of [8080, 8081]) expect(await host.lan.visit(`http://${host.address}:${port}/`)).toBe("hello 200");
  } finally {
    await host.must(`sudo systemctl start ${units}`);
  }
  await expectRemedy("conversion-lost", diagnostics, ({ steps }) => shop.must(`${steps[1]!.text} --yes`));
  for (const port of [8080, 8081]) await expect.poll(() => host.lan.visit(`http://${host.address}:${port}/`), SOON).toBe("hello 200");
  const codes = async (): Promise<string[]> => (await diagnostics()).flatMap(({ code, text }) => (text.includes("outage") ? code : []));
  await expect.poll(codes, SOON).toEqual(["labels-without-network"]);
});
