// What `weft project data` prints for the daemon's answers, and its errors.
import { writeFileSync } from "node:fs";
import { beforeEach, describe, expect, it } from "vitest";
import type { ServicePreview } from "../../../../src/api/generated/weft/v1/ServicePreview.ts";
import { remoteUseOf } from "../../../../src/cli/command.ts";
import { type CliRun, programFor } from "../../../../src/cli/index.ts";
import { network } from "../../../support/converting/answers.ts";
import { PreviewBench } from "../../../support/project-data/bench.ts";

const WEB = { image: "nginx" };
const NETWORKS = { default: { driver: "weft", ipam: { driver: "weft" }, labels: { "weft-project-id": "k3v9" } } };

let bench: PreviewBench;

function answerWith(...services: ServicePreview[]): void {
  bench.answer = { host: "b", clusterId: "k3v9", membership: "member", explanation: "It is a part of the cluster's project.", services };
}

describe("a preview", () => {
  beforeEach(async () => {
    bench = await PreviewBench.start();
    writeFileSync("compose.yaml", "services: {}\n");
    bench.resolvesTo({ services: { web: WEB }, networks: NETWORKS });
  });

  it("names each mount that counts, its owner, and the outcome", async () => {
    bench.images.set("postgres", ["/var/lib/postgresql/data"]);
    const volumes = [
      { type: "bind", source: `${bench.folder}/nginx.conf`, target: "/etc/nginx/nginx.conf" },
      { type: "bind", source: "/etc/localtime", target: "/etc/localtime" },
      { type: "volume", source: "uploads", target: "/srv", read_only: true },
    ];
    bench.resolvesTo({ services: { db: { image: "postgres" }, proxy: { ...WEB, volumes }, web: WEB }, networks: NETWORKS });
    answerWith(
      { name: "db", dataPaths: ["/var/lib/postgresql/data"], owner: "a", role: "spare" },
      { name: "proxy", dataPaths: ["/etc/nginx/nginx.conf", "/srv"], owner: "a", role: "spare" },
      { name: "web", role: "stateless" },
    );
    const { stdout, stderr } = await bench.run();
    expect(stderr).toBe("");
    expect(stdout).toMatchInlineSnapshot(`
      "Project shop (id k3v9) on host b, if you run \`docker compose up -d\`:
      It is a part of the cluster's project.

      SERVICE  DATA                                  OWNER  AFTER UP -D
      db       (anonymous):/var/lib/postgresql/data  a      spare: clients use a's
      proxy    ./nginx.conf:/etc/nginx/nginx.conf    a      spare: clients use a's
               shop_uploads:/srv:ro
      web      -                                     -      answers; has no data

      A mount that is only read, such as a configuration file, isn't data if you add \`:ro\` on all hosts.
      "
    `);
  });

  it.each<[ServicePreview, string]>([
    [{ role: "owner" }, "- +becomes the owner"],
    [{ role: "owner", owner: "b" }, "b +stays the owner"],
    [{ role: "spare", ownerLeft: true }, "a former host +spare: gets no clients"],
    [{ role: "idle", owner: "a" }, "a +is refused: it would idle"],
    [{ role: "copy", owner: "a" }, "a +answers beside a's"],
    [{ role: "own", owner: "a" }, "a +only answers on this host"],
    [{ role: "remote", owner: "a" }, "a +isn't started; clients use a's"],
    [{ role: "remote", owner: "b" }, "b +is left as it is"],
    [{ role: "of-a-later-version" }, "- +of-a-later-version"],
  ])("has words for %j", async (preview, words) => {
    answerWith({ name: "web", ...preview });
    const { stdout } = await bench.run();
    expect(stdout).toMatch(new RegExp(`^web .* ${words}$`, "m"));
    expect(stdout).not.toContain(":ro");
  });

  it("doesn't claim that a service answers while the host has to choose", async () => {
    bench.answer = { host: "b", membership: "waiting", services: [{ name: "web", role: "own" }] };
    expect((await bench.run()).stdout).toMatch(/^web .* waits for your choice$/m);
  });

  it("names the command for some services", async () => {
    answerWith();
    expect((await bench.run("--profile", "tools", "web")).stdout).toContain("`docker compose --profile tools up -d --no-deps web`");
  });

  it("doesn't claim that a service which isn't started has no data", async () => {
    answerWith({ name: "db", owner: "a", role: "remote" });
    expect((await bench.run("web")).stdout).toMatch(/^db +\(not examined\) +a /m);
  });

  it("shows a sidecar with the service whose network it uses", async () => {
    const volumes = [{ type: "volume", source: "rows", target: "/data" }];
    bench.resolvesTo({ services: { app: { ...WEB, network_mode: "service:vpn", volumes }, vpn: WEB }, networks: NETWORKS });
    answerWith({ name: "app", dataPaths: ["/data"], role: "own" }, { name: "vpn", dataPaths: ["/data"], role: "owner" });
    const { stdout } = await bench.run("app");
    expect(bench.requests[0]).toMatchObject({ ids: ["k3v9"], services: [{ name: "app" }, { name: "vpn" }] });
    expect(stdout).toMatch(/^app +shop_rows:\/data +- +uses the network of vpn$/m);
    expect(stdout).toMatch(/^vpn +shop_rows:\/data +- +becomes the owner$/m);
  });

  it("says to load the data before a move if the owner has left", async () => {
    answerWith({ name: "web", role: "spare", ownerLeft: true });
    expect((await bench.run()).stdout).toMatch(/Load its data into this copy, and only then run\s`weft project move shop\/web b`/);
  });

  it("fits long mounts into 100 columns, and shortens none", async () => {
    const source = "/srv/customers/example/applications/shop/uploads";
    const target = "/var/www/html/wp-content/uploads";
    bench.resolvesTo({ services: { web: { ...WEB, volumes: [{ type: "bind", source, target }] } } });
    answerWith({ name: "web", dataPaths: [target], owner: "a", role: "spare" });
    const { stdout } = await bench.run();
    expect(stdout.split("\n").filter((line) => line.length > 100)).toEqual([]);
    expect(stdout).toMatch(new RegExp(`${source}: .*\n +${target}\n`));
  });

  it("doesn't claim that a service has no data while its image is missing", async () => {
    bench.resolvesTo({ services: { app: { build: {} }, db: { image: "postgres" } } });
    answerWith({ name: "app", role: "stateless" }, { name: "db", role: "stateless" });
    const { stdout, stderr } = await bench.run();
    expect(stdout).toMatch(/^db +\(unknown\) +- +answers, unless it has data$/m);
    expect(stdout).toMatch(/^app +\(unknown\) +- +answers, unless it has data$/m);
    expect(stderr).toMatch(/the image postgres isn't on this host, so its volumes are unknown.* `docker compose pull db`/);
    expect(stderr).toMatch(/the image shop-app isn't on this host.* `docker compose build app`/);
  });

  it("is also JSON, with what is unknown", async () => {
    const volumes = [{ type: "volume", source: "rows", target: "/data" }];
    bench.resolvesTo({ services: { db: { image: "postgres", volumes } }, networks: NETWORKS });
    answerWith({ name: "db", dataPaths: ["/data"], owner: "a", role: "spare" });
    expect(JSON.parse((await bench.run("--format", "json")).stdout)).toEqual({
      Project: "shop",
      Id: "k3v9",
      ClusterId: "k3v9",
      Host: "b",
      Command: "docker compose up -d",
      Membership: "member",
      Explanation: "It is a part of the cluster's project.",
      Services: [
        {
          Service: "db",
          Starts: true,
          SharesWith: "",
          Data: [{ Type: "volume", Source: "shop_rows", Target: "/data", ReadOnly: false }],
          Unknown: [{ Kind: "image", Name: "postgres" }],
          Owner: "a",
          OwnerLeft: false,
          Role: "spare",
          Copies: null,
        },
      ],
      Warnings: [expect.stringContaining("the image postgres isn't on this host")],
    });
  });

  it("warns of a network that differs from the files", async () => {
    const IPAM = { Driver: "weft", Config: [] };
    bench.networks.push(network("default", { IPAM }));
    expect((await bench.run()).stderr).toMatch(/shop_default and the files differ in their weft-project-id.*`weft project apply shop`/);
    bench.networks[0] = network("default");
    expect((await bench.run()).stderr).toContain("differ in their IPAM driver");
    bench.networks[0] = network("default", { IPAM, Labels: { "weft-project-id": "k3v9" } });
    expect((await bench.run()).stderr).toBe("");
  });

  it("has the label weft.copies in JSON", async () => {
    bench.resolvesTo({ services: { web: { ...WEB, labels: { "weft.copies": "true" } } } });
    answerWith({ name: "web", owner: "a", role: "copy" });
    expect((await bench.run("--format", "{{range .Services}}{{.Copies.Value}}{{end}}")).stdout).toBe("true\n");
  });

  it.each([
    [["wbe"], 1, "project shop has no service wbe: choose among web"],
    [["-f", "live.yaml"], 1, "live.yaml isn't there"],
    [["--env-file", "live.env"], 1, "live.env isn't there"],
    [["-f", "-"], 2, "name a file"],
  ])("is refused for %j", async (words, code, message) => {
    expect(await bench.run(...words)).toMatchObject({ code, stdout: "", stderr: expect.stringContaining(message) });
  });
});

it("needs a Compose file and Compose", async () => {
  bench = await PreviewBench.start();
  expect((await bench.run()).stderr).toContain("shop has no Compose file: run this in the project's folder, or name its files with -f");
  writeFileSync("compose.yaml", "services: {}\n");
  expect((await bench.run()).stderr).toContain("install Compose");
});

it("refuses -H, because the files and Docker are this computer's", async () => {
  const { commands } = await programFor(["project"], {} as CliRun);
  const project = commands.find((one) => one.name() === "project")!;
  expect(remoteUseOf(project.commands.find((one) => one.name() === "data")!)).toBe("refused");
});
