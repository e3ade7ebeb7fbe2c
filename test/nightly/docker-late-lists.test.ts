// Allowlists in labels hold from a container's first packet, whatever has happened to Docker's files. With real Dockers: the oldest mounts
// a container's namespace after Join, and the newest before.
// @needs partner:docker:newest partner:docker:debian12
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { BUSYBOX } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { CLOSED, DockerPaths, HOST_ADDRESS, OUTSIDE, OUTSIDE_ADDRESS } from "../support/docker/docker-paths.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { succeeded } from "../support/weft-host.ts";

const DOCKERS = { newest: await unpackPartner("docker", "newest"), debian12: await unpackPartner("docker", "debian12") };
const SOON = { timeout: 60_000, interval: 250 };
/** Each server answers with its client's address. */
const ANSWERED = /^[\d.]+$/;

describe.each(["newest", "debian12"] as const)("with the %s Docker", { timeout: 300_000 }, (edition) => {
  let world: DockerHosts;
  let host: DockerHost;
  let paths: DockerPaths;

  const shell = async (line: string): Promise<string> => succeeded("sh", [line], await host.machine.do(["sh", "-ec", line]));
  const status = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));
  const call = (server: string, seconds: number): string[] => ["/bin/sh", "-c", `busybox nc -w ${seconds} ${server} 80 || echo ${CLOSED}`];
  /** Runs a container that connects as its first act, and doesn't try again. */
  const job = async (server: string, ...options: string[]): Promise<string> =>
    (await host.command("run", "--rm", "--network", "shop", ...options, BUSYBOX, ...call(server, 20))).trim();
  const ofCompose = (...pairs: string[]): string[] =>
    ["project=shop", "service=app", ...pairs].flatMap((pair) => ["--label", `com.docker.compose.${pair}`]);

  async function expectListsToHold(): Promise<void> {
    expect(await job(OUTSIDE_ADDRESS)).toMatch(ANSWERED);
    expect(await job("db")).toMatch(ANSWERED);
    expect(await job(OUTSIDE_ADDRESS, "--label", "weft.egress=none")).toBe(CLOSED);
    expect(await job(OUTSIDE_ADDRESS, "--label", "weft.egress=db:80")).toBe(CLOSED);
    expect(await job("db", "--label", "weft.egress=db:80")).toMatch(ANSWERED);

    const service = (
      await host.command("create", "--label", "weft.egress=db:80", ...ofCompose("config-hash=1"), BUSYBOX, "/bin/sh")
    ).trim();
    const hook = ["--volumes-from", service, ...ofCompose("hook=pre_start")];
    expect([await job(OUTSIDE_ADDRESS, ...hook), await job("db", ...hook)]).toEqual([CLOSED, expect.stringMatching(ANSWERED)]);

    await paths.start("open", ["shop"], "-p", "8080:80");
    await paths.start("guarded", ["shop"], "-p", "8081:80", "--label", "weft.ingress=db:80");
    await paths.named("open", "guarded");
    expect(await paths.call(OUTSIDE, HOST_ADDRESS, 8080)).toMatch(ANSWERED);
    expect(await paths.call(OUTSIDE, HOST_ADDRESS, 8081)).toBe(CLOSED);
    await host.command("rm", "-f", "open", "guarded", service);
  }

  beforeAll(async () => {
    world = await dockerHosts(1, [], DOCKERS[edition]);
    host = world.hosts[0]!;
    paths = new DockerPaths(host);
    await shell(`cd ${host.disk}; mkdir -p docker other/volumes; ln -s ${host.disk}/other/volumes docker/volumes`);
    await host.startWeft();
    await host.startDocker();
    await host.command("network", "create", "-d", "weft", "shop");
    await Promise.all([paths.serve(OUTSIDE), paths.start("db", ["shop"])]);
  }, 600_000);
  afterAll(() => world?.end(), 120_000);

  it("reads Docker's files if its volumes are on another disk", async () => {
    await expectListsToHold();
    await expect(job("db", "--label", "weft.egres=none")).rejects.toThrow("looks like weft.egress");
  });

  describe("and files that can't be found", () => {
    beforeAll(async () => {
      await shell(`cd ${host.disk}/other/volumes; mv metadata.db other.db`);
      await host.killWeft();
      await host.startWeft();
    }, 120_000);

    it("takes the lists from Docker's API", expectListsToHold);

    it("gives a container without a list Docker's resolver back", async () => {
      await paths.start("plain", ["shop"]);
      const tables = (): Promise<string> => paths.run("plain", "nft", "list", "tables");
      await expect.poll(tables, SOON).not.toMatch(/weft_dns_only|weft_closed/);
      expect(await host.docker("exec", "plain", "nc", "-w", "20", "db", "80")).toMatch(ANSWERED);
    });

    it("lets no bridge carry a container's traffic past its list, and opens a container without one", async () => {
      // Docker gives the default route to the network whose name comes first.
      await host.command("network", "create", "a-proxy");
      const create = async (name: string, ...options: string[]): Promise<void> => {
        const program = ["/bin/sh", "-c", `${call(OUTSIDE_ADDRESS, 8).at(-1)}; echo; exec busybox sleep 1000`];
        await host.command("create", "--name", name, "--network", "shop", ...options, BUSYBOX, ...program);
        await host.command("network", "connect", "a-proxy", name);
        await host.command("start", name);
      };
      await create("free");
      await create("listed", "--label", "weft.egress=db:80");
      const printed = async (name: string): Promise<string> => (await host.command("logs", name)).trim();
      await expect.poll(() => printed("free"), SOON).toMatch(ANSWERED);
      await expect.poll(() => printed("listed"), SOON).toBe(CLOSED);
      const found = await expectRemedy("container-closed", status, () => host.command("rm", "-f", "listed"));
      expect(found.text).toContain("a-proxy");
    });

    it("keeps a container with a misspelt list closed", async () => {
      await paths.start("typo", ["shop"], "--label", "weft.egres=db:80");
      await expectRemedy("container-closed", status, async () => {
        expect(await paths.call("typo", OUTSIDE_ADDRESS)).toBe(CLOSED);
        await host.command("rm", "-f", "typo");
      });
    });
  });
});
