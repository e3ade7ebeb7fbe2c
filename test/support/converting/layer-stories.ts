// Converting keeps the files outside volumes, on a stock machine. The oracle is what the container's own tools say before and afterwards.
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import type { Suite } from "../stock/stock-systems.ts";
import { interrupt, KILL } from "./interrupting.ts";
import { expectRefused, type StockProject, useProjects } from "./projects.ts";

const CONVERT = "weft project convert --yes";
const UNDO = `${CONVERT} --undo`;

/** Runs in the container. It makes one of each kind of change. */
const CHANGES = String.raw`set -e
mkdir -p /app/data /app/empty /z && cd /app
echo 3-notes > data/notes.sqlite && chown -R 1000:2000 data && chmod 2750 data && chmod 600 data/notes.sqlite
head -c 3000000 /dev/urandom > random && chmod 4711 random
ln data/notes.sqlite /z/hard && ln /bin/busybox /app/busybox && ln /bin/busybox /z/busybox
ln -s data/notes.sqlite relative && ln -s /nowhere dangling && chown -h 7:8 dangling
mkfifo pipe
for name in 'a b' "$(printf 'line\nbreak')" -rf .wh.random '%2F?#&' ü "$(printf '\351\200')" "$(printf '\377')"; do echo "$name" > "./$name"; done
long=$(printf %090d 1); mkdir -p $long/$long/$long && echo deep > $long/$long/file && ln $long/$long/file $long/$long/$long/link
echo 1 > /tmp/app.pid && chmod 1777 /tmp && touch -d '2001-02-03 04:05:06' random
echo changed >> /bin/pg_isready && chown 5:6 /www/index.html
rm /bin/vi /bin/awk && rm -r /old/gone /old/refilled && mkdir /old/refilled && echo new > /old/refilled/new
rm /old/file && mkdir /old/file && echo inside > /old/file/inside
rm -r /old/folder && echo file > /old/folder
rm -r /old/linked && ln -s /data /old/linked
rm /old/link && mkdir /old/link && echo own > /old/link/rows
rm /top '/old/a ü?'
echo row > /data/rows`;

/** The image has a link on the way to a mount, as /var/run is. */
const IMAGE = `mkdir -p /old/gone/deep /old/refilled /old/folder /old/linked /run /var && cd /old
touch gone/deep/file refilled/old file folder/file linked/rows /top 'a ü?' && ln -s /data link && ln -s /run /var/run`;

/** It leaves out Docker's own files, and the times of folders, which mount points change. */
const LISTING = `cd /; all() { find . -xdev ! -path './etc/*' ! -path ./.dockerenv ! -path ./proc ! -path ./sys ! -path ./dev "$@"; }
{ all -type d -exec stat -c '%n %a %u:%g' {} +; all ! -type d -exec stat -c '%N %F %a %u:%g %s %Y' {} +; all -type f -exec md5sum {} +; } | sort
stat -c %h /z/hard /app/0*/0*/file; cat /data/rows`;

const FILE = `services:
  app: { image: aged, volumes: ["/data", "/etc/passwd:/var/run/mounted:ro", "/var/run/state"] }
`;
const PLAIN = "services: { app: { image: nginx } }\n";

export function layerStories(suite: Suite): void {
  const projects = useProjects(suite);
  const inside = async (project: StockProject, script: string, name = "app-1"): Promise<string> =>
    project.must(`echo ${Buffer.from(script).toString("base64")} | base64 -d | docker exec -i ${project.name}-${name} sh`);
  const notes = (project: StockProject, name = "app-1", path = "/notes"): Promise<string> =>
    project.must(`docker cp ${project.name}-${name}:${path} - | tar -xO`);
  const withNotes = async (name: string, file = PLAIN): Promise<StockProject> => {
    const project = await projects.start(name, { "compose.yaml": file });
    await inside(project, "echo first > /notes; rm /bin/vi");
    return project;
  };
  const indented = (said: string): string => said.match(/(?<=^ {2}).*/gm)!.join("\n");

  async function expectKept(project: StockProject, driver: string, text = "first"): Promise<void> {
    expect(await inside(project, "cat /notes; test ! -e /bin/vi")).toBe(text);
    expect([await project.driver(), await project.must("ls -A")]).toEqual([driver, "compose.yaml"]);
  }

  beforeAll(async () => {
    await projects.host.must(`docker run --name aging nginx sh -c "${IMAGE}" && docker commit -c 'CMD ["/bin/serve", "80"]' aging aged`);
    await projects.host.must("docker rm aging");
  });

  it("keeps each kind of change with convert, apply and --undo, and leaves Compose nothing to recreate", async () => {
    const store = await projects.host.must("docker info -f '{{.DriverStatus}}'");
    expect(store.includes("io.containerd.snapshotter")).toBe(suite === "current");
    const project = await projects.start("kinds", { "compose.yaml": FILE });
    await inside(project, CHANGES);
    const before = await inside(project, LISTING);
    expect(before).toContain("./app/data 2750 1000:2000");
    for (const command of [CONVERT, "weft project apply --yes --network kinds_default", UNDO]) {
      const id = await project.must("docker compose ps -q");
      const said = await project.must(command);
      expect(said.match(/^(Saving|Copying|.*warning).*/gm)).toEqual([
        "Saving the files of kinds-app-1",
        "Copying the saved files to kinds-app-1",
      ]);
      expect(await project.must("docker compose ps -q")).not.toBe(id);
      expect(await inside(project, LISTING)).toBe(before);
      const converted = await project.fingerprint();
      await project.must("docker compose up -d");
      expect([await project.fingerprint(), await project.must("ls -A")]).toEqual([converted, "compose.yaml"]);
    }
  });

  it("keeps each container's own files: replicas, sidecars, stopped and sleeping ones, and one without a shell", async () => {
    const file = `services:
      app: { image: nginx, scale: 2 }
      sidecar: { image: redis, network_mode: "service:vpn" }
      vpn: { image: busybox, init: true }
      idle: { image: busybox }
      stopping: { image: nginx, labels: { weft.sleep: 5s } }
      pausing: { image: nginx, labels: { weft.sleep: "5s,pause" } }
      bare: { image: busybox, command: [/bin/busybox, httpd, -f], init: true }
      sealed: { image: nginx, read_only: true, tmpfs: [/cache], volumes: [/new/data] }`;
    const project = await projects.start("many", { "compose.yaml": file });
    const names = ["app-1", "app-2", "sidecar-1", "vpn-1", "idle-1", "stopping-1", "pausing-1", "bare-1"];
    // A file in another folder would keep that container awake.
    const pathIn = (name: string): string => (name === "stopping-1" ? "/tmp/notes" : "/notes");
    for (const name of names) await inside(project, `echo ${name} > ${pathIn(name)}`, name);
    await project.must(`docker exec many-bare-1 rm /bin/sh /bin/rm && docker stop many-idle-1 many-app-2 && ${CONVERT}`);
    const states = (): Promise<string> => project.must("docker inspect -f '{{.State.Status}}' many-stopping-1 many-pausing-1 | xargs");
    await expect.poll(states, { timeout: 90_000, interval: 250 }).toBe("exited paused");
    await project.must(UNDO);
    for (const name of names) expect(await notes(project, name, pathIn(name))).toBe(name);
    expect((await project.type("docker exec many-bare-1 /bin/sh -c true")).code).not.toBe(0);
  });

  it("skips secrets, configs and sockets, but keeps a hard link to a secret, and a file's capabilities", async () => {
    const file = `services: { app: { image: nginx, secrets: [token], configs: [conf] } }
secrets: { token: { environment: TOKEN } }
configs: { conf: { content: original } }`;
    const project = await projects.start("skipped", { "compose.yaml": file, ".env": "TOKEN=sesame\n" });
    await inside(project, "echo more >> /conf; ln /run/secrets/token /tmp/token; echo > /tmp/capable");
    const inRoot = (code: string): Promise<string> =>
      project.must(
        `sudo python3 -c "import os, socket; os.chdir('/proc/$(docker inspect -f '{{.State.Pid}}' skipped-app-1)/root'); ${code}"`,
      );
    // CAP_NET_RAW, with a byte that isn't UTF-8.
    const capability = "0100000280200000000000000000000000000000";
    await inRoot(
      `socket.socket(socket.AF_UNIX).bind('tmp/socket'); os.setxattr('tmp/capable', 'security.capability', bytes.fromhex('${capability}'))`,
    );
    await project.must(CONVERT);
    expect(await inside(project, "cat /conf /run/secrets/token /tmp/token; ls /tmp")).toBe("originalsesamesesamecapable\ntoken");
    expect(await inRoot("print(os.getxattr('tmp/capable', 'security.capability').hex())")).toBe(capability);
  });

  it("writes nothing into a volume whose link the app has changed", async () => {
    const project = await projects.start("moved", { "compose.yaml": 'services: { app: { image: aged, volumes: ["/var/run/state"] } }' });
    await inside(project, "echo row > /run/state/rows; chown 9 /run/state; rm /var/run; ln -s /tmp /var/run");
    await project.must("docker restart moved-app-1");
    await inside(project, "echo other > /run/state/rows");
    await project.must(CONVERT);
    expect(await inside(project, "cat /var/run/state/rows; stat -c %u /var/run/state")).toBe("row\n9");
  });

  it("goes back after a failure with what the new container has written", async () => {
    // Its second run fails. One that ended at once would be started again.
    const command = "sh -c 'echo start >> /starts; test $$(wc -l < /starts) != 2 && exec serve 80; sleep 2; exit 1'";
    const project = await withNotes("failing", `services: { app: { image: nginx, init: true, command: "${command}" } }`);
    expect((await project.type(`${CONVERT} --timeout 25s`)).output).toContain("is back in its previous state, and works");
    await expectKept(project, "bridge");
    expect(await inside(project, "wc -l < /starts")).toBe("3");
  });

  describe("on a small disk", () => {
    async function onSmallDisk(name: string): Promise<StockProject> {
      await projects.host.must(`mkdir ${name} && sudo mount -t tmpfs -o size=30m,uid=$(id -u) small ${name}`);
      onTestFinished(async () => void (await projects.host.must(`sudo umount ${name}`)));
      return withNotes(name);
    }

    it("refuses before anything stops, until there is space", async () => {
      const project = await onSmallDisk("full");
      await inside(project, "head -c 40000000 /dev/urandom > /big");
      for (const command of [CONVERT, "weft project convert --dry-run"])
        expect(await expectRefused(project, command)).toMatch(
          /needs 50\.\d MB in \/home\/me\/full, where 31\.\d MB are free \(full-app-1 has 40/,
        );
      await project.must(`sudo mount -o remount,size=60m . && ${CONVERT}`);
      await expectKept(project, "weft");
      expect(await inside(project, "wc -c < /big")).toBe("40000000");
    });

    it("starts the same container again if a file has grown since the check", async () => {
      const project = await onSmallDisk("grown");
      await inside(project, "sed -i 's|exit 0|head -c 40000000 /dev/urandom > /big; exit 0|' /bin/serve");
      await project.must("docker restart grown-app-1");
      const id = await project.must("docker compose ps -q");
      expect((await project.type(CONVERT)).output).toMatch(/is back in its previous state.*a copy of grown-app-1:\/big needs 50/s);
      expect(await project.must("docker compose ps -q")).toBe(id);
      await expectKept(project, "bridge");
    });
  });

  describe("after a crash", () => {
    it.each(["^Saving", "network destroy", "container create", "container destroy", "^Copying", "container extract-to-dir", "^Starting"])(
      "at %j, running it again keeps the files",
      async (step) => {
        const project = await withNotes("killed");
        await interrupt(project, step, KILL);
        expect(await project.must(CONVERT)).toContain("An earlier run was interrupted");
        await expectKept(project, "weft");
      },
    );

    it("and a reboot, the copy is private, and --undo puts it back", async () => {
      const project = await withNotes("rebooted");
      await interrupt(project, "container destroy", KILL);
      expect(await project.must("stat -c %a .weft-convert-rebooted.files{,/*} | xargs")).toBe("700 600 600");
      await projects.host.system.reboot();
      await project.must(UNDO);
      await expectKept(project, "bridge");
    });

    it("an old container that has run again has newer files than its copy", async () => {
      const project = await withNotes("again", "services: { app: { image: nginx }, more: { image: nginx, depends_on: [app] } }");
      await inside(project, "head -c 200000000 /dev/zero > /slow", "more-1");
      await interrupt(project, "^Saving the files of again-more-1", KILL);
      await project.must("docker compose start");
      await inside(project, "echo second > /notes");
      await project.must(CONVERT);
      await expectKept(project, "weft", "second");
    });

    it("a new container that has run without its files gets them, and its own move to an archive", async () => {
      const project = await withNotes("hasty");
      await interrupt(project, "container destroy", KILL);
      await project.must("docker compose up -d && docker compose exec app sh -c 'echo second > /notes; touch /notes-wal'");
      const said = await project.must(CONVERT);
      expect(said).toContain("hasty-app-1 has run without its files. It gets them back");
      const [, archive] = /is now in (\S+):/.exec(said)!;
      expect(await project.must(`stat -c %a ${archive} && tar -xOf ${archive} notes && rm ${archive}`)).toBe("600\nsecond");
      expect(await inside(project, "ls /notes*")).toBe("/notes");
      await expectKept(project, "weft");
    });

    it.each(["^Saving", "network destroy", "container destroy", "^Starting"])(
      "at %j and an edit, the advice keeps the files",
      async (step) => {
        const project = await withNotes("edited");
        // `docker start` may have been sent before the kill.
        await interrupt(project, step, `${KILL}; docker compose stop`);
        await project.must("sed -i 's/image: nginx/image: nginx, hostname: other/' compose.yaml");
        await project.must(indented(await expectRefused(project, CONVERT)));
        expect(await inside(project, "cat /notes")).toBe("first");
        expect(await project.must("ls -A")).toBe("compose.yaml");
      },
    );

    it("and without the plan, it refuses until the files are back", async () => {
      const project = await withNotes("planless");
      await interrupt(project, "^Copying", KILL);
      await project.must("rm .weft-convert-planless.json && docker compose up -d --force-recreate");
      await project.must(indented(await expectRefused(project, UNDO)));
      await project.must(UNDO);
      expect(await inside(project, "cat /notes")).toBe("first");
    });
  });

  it("goes back if something starts a container while the files are saved", async () => {
    const file = `services: { job: { image: busybox, command: "sh -c 'echo run >> /notes'" }, app: { image: nginx, depends_on: [job] } }`;
    const project = await withNotes("cron", file);
    const said = await interrupt(
      project,
      "^Saving the files of cron-app-1",
      "kill -STOP $pid; docker start -a cron-job-1; kill -CONT $pid",
    );
    expect(said).toMatch(/is back in its previous state.*something has started cron-job-1/s);
    expect(await notes(project, "job-1")).toBe("run\nrun");
    await expectKept(project, "bridge");
  });

  // It is the last, because Docker then has other images.
  it("keeps the owners under userns-remap", async () => {
    const { host } = projects;
    await host.must(`docker save nginx > nginx.tar && echo '{ "userns-remap": "default" }' | sudo tee /etc/docker/daemon.json`);
    await host.must("sudo systemctl restart docker && docker load < nginx.tar");
    expect(await host.must("docker info -f '{{.SecurityOptions}}'")).toContain("name=userns");
    // A stock machine hides parts of /proc, so no container can start in a user namespace.
    const project = await projects.start("remapped", { "compose.yaml": PLAIN }, "docker compose create");
    await project.must("tar -c --owner=1000 --group=2000 compose.yaml | docker cp - remapped-app-1:/www");
    expect(await project.must(CONVERT)).toContain("Copying the saved files to remapped-app-1");
    expect(await project.must("docker export remapped-app-1 | tar -tv --numeric-owner www | awk '{ print $2, $6 }'")).toBe(
      "0/0 www/\n1000/2000 www/compose.yaml\n0/0 www/index.html",
    );
  });
}
