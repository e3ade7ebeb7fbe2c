// A damaged file that only one feature needs stops neither the daemon nor the sites, also when both start anew, as at a boot.
// @needs caddy-package
import { chmodSync, chownSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { debianArchitecture } from "../../scripts/package.ts";
import { caddyFor } from "../../scripts/release/caddy.ts";
import { DOOR_UID } from "../../src/config/defaults.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { startMember } from "../support/domains/door-hosts.ts";
import { type OneDoor, oneDoor } from "../support/domains/one-door.ts";
import { Lab, must } from "../support/hosts.ts";

const SITE = "https://app.example.org";
const WAITING = { timeout: 30_000 };

const lab = new Lab();
let door: OneDoor;

const warnings = async (): Promise<Shown[]> => fromStatus(await door.daemon.must("status", "--format", "json"));
const remove = (path: string): void => rmSync(path, { recursive: true, force: true });

/** Ends the daemon and Caddy, runs `damage`, and starts them again with these settings. */
async function restart(damage: () => void, ...settings: readonly string[]): Promise<void> {
  const { daemon } = door;
  const [{ State }] = await daemon.json("sandbox", "inspect", "door-a");
  expect(State.Pid).toBeGreaterThan(1);
  await daemon.sigterm();
  process.kill(State.Pid, "SIGKILL");
  await expect.poll(() => existsSync(`/proc/${State.Pid}`), WAITING).toBe(false);
  damage();
  await daemon.start(settings.flatMap((one) => ["--set", one]));
  await door.opened(SITE);
}

beforeAll(async () => {
  door = await oneDoor(lab, join(await caddyFor(debianArchitecture()), "caddy"), "door.accessLog=FOLDER/log");
  const domains = "app.example.org,port=5000 office.example.org,port=5000,from=192.0.2.1";
  await door.daemon.must("service", "create", "--network", "shop", "--domain", domains, "app");
  await startMember(door.daemon, "app-1", "app");
  await door.opened(SITE);
});
afterAll(() => lab.dispose());

describe("an access log that can't be opened", () => {
  const folder = (): string => join(door.folder, "log");
  const path = (): string => join(folder(), "door.log");
  const runCommand = ({ remedy }: Shown): Promise<string> => must(["sh", "-c", /`(.*?)`/.exec(remedy)![1]!]);

  async function expectLogged(): Promise<void> {
    remove(`${path()}.old`);
    const mark = `/${performance.now()}`;
    const visited = async (): Promise<string> => {
      await door.status(SITE + mark);
      return readFileSync(path(), "utf8");
    };
    await expect.poll(visited, WAITING).toContain(mark);
  }

  function rotate(): void {
    renameSync(path(), `${path()}.1`);
    writeFileSync(path(), "", { mode: 0o640 });
  }

  it("is reported as soon as root has rotated it", async () => {
    rotate();
    await expectRemedy("door-log-failed", warnings, runCommand);
    await expectLogged();
  });

  it.each([
    ["belongs to root", rotate],
    [
      "is a folder",
      () => {
        remove(path());
        mkdirSync(path());
        chownSync(path(), DOOR_UID, DOOR_UID);
      },
    ],
    ["is in a folder of root", () => chownSync(folder(), 0, 0)],
  ])("because it %s leaves the sites open", async (_, damage) => {
    await restart(damage);
    await expectRemedy("door-log-failed", warnings, runCommand);
    await expectLogged();
  });

  it("for a reason that only Caddy finds leaves the sites open", async () => {
    await restart(() => {
      remove(path());
      symlinkSync(join(door.folder, "only-root-may-create-this"), path());
    });
    const { text } = await expectRemedy("door-log-failed", warnings, () => remove(path()));
    expect(text).toContain("(permission denied)");
    await expectLogged();
  });

  it("because a file has the name of its folder leaves the sites open", async () => {
    await restart(() => {
      remove(folder());
      writeFileSync(folder(), "");
    });
    await expectRemedy("door-log-failed", warnings, () => remove(folder()));
    await expectLogged();
  });

  it("because its setting has a placeholder leaves the sites open", async () => {
    await restart(() => {}, `door.accessLog=${door.folder}/{env.HOME}`);
    expect(existsSync(join(door.folder, "{env.HOME}"))).toBe(false);
    await expectRemedy("door-log-failed", warnings, () => restart(() => {}));
    await expectLogged();
  });
});

describe("the daemon and the sites", () => {
  /** In the state directory, which also has the API's socket here. */
  const NAMES = `
    boot reserve observe docker-group history.gz history.gz.new store.lmdb-closed logs traps certificates clerk trial dns-helpers ended-grants
    cni-missed cni-away api.sock.flows api.sock.flows.limits api.sock.flows.waiting api.sock.flows.groups api.sock.names
    resolv.conf acme-root.pem plugins anchor-holder`
    .trim()
    .split(/\s+/);
  const inState = (name: string): string => join(door.daemon.stateDir, name);
  afterAll(() => {
    for (const name of NAMES) remove(inState(name));
  });

  function makeFolder(path: string): void {
    mkdirSync(join(path, "inner"), { recursive: true });
    chownSync(path, 1000, 1000);
    chmodSync(path, 0);
  }

  it.each<[string, (path: string) => void]>([
    ["missing", () => {}],
    ["another user's folder", makeFolder],
    ["a file with other content", (path) => writeFileSync(path, Buffer.alloc(3000, "{\u00ff\n"))],
    // Root can read any file, whatever its mode.
    ["unreadable", (path) => symlinkSync(path, path)],
    ["a link to a disk that isn't mounted", (path) => symlinkSync(join(door.folder, "unmounted/weft"), path)],
  ])("start if each optional file is %s", async (_, damage) => {
    const settings = [
      `resolvConf=${inState("resolv.conf")}`,
      `acme.root=${inState("acme-root.pem")}`,
      ...["sockets", "specs"].map((kind) => `plugins.${kind}=${JSON.stringify([inState("plugins")])}`),
    ];
    const damageAll = (): void => {
      for (const path of NAMES.map(inState)) {
        remove(path);
        damage(path);
      }
    };
    await restart(damageAll, ...settings);
    expect(await door.status("https://office.example.org")).toBe(403);
    const { daemon } = door;
    await daemon.must("service", "update", "--domain-add", "new.internal,port=5000", "app");
    await door.opened("https://new.internal");
    await daemon.must("service", "update", "--domain-rm", "new.internal", "app");
    expect(await daemon.must("run", "--rm", "--network", "shop", "--", "getent", "hosts", "app-1")).toContain("app-1");
    expect((await warnings()).filter(({ code }) => code.startsWith("door-"))).toEqual([]);
  });
});
