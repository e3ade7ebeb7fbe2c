// What `weft project data` asks Compose and the daemon.
import { mkdirSync, writeFileSync } from "node:fs";
import { beforeEach, describe, expect, it } from "vitest";
import type { PreviewDataRequest__Output } from "../../../../src/api/generated/weft/v1/PreviewDataRequest.ts";
import type { Container } from "../../../../src/cli/compose/docker.ts";
import { container } from "../../../support/converting/answers.ts";
import { PreviewBench } from "../../../support/project-data/bench.ts";

const WEB = { image: "nginx" };
const SPANNING = { driver: "weft", ipam: { driver: "weft" } };

let bench: PreviewBench;

beforeEach(async () => {
  bench = await PreviewBench.start();
  writeFileSync("compose.yaml", "services: {}\n");
  bench.resolvesTo({ services: { web: WEB } });
});

async function requestOf(...words: readonly string[]): Promise<PreviewDataRequest__Output> {
  const { code, stderr } = await bench.run(...words);
  expect(code, stderr).toBe(0);
  return bench.requests.at(-1)!;
}

const startedBy = async (...words: readonly string[]): Promise<string[]> => (await requestOf(...words)).services.map(({ name }) => name);

async function mountsOf(service: string): Promise<string[]> {
  const { mounts } = (await requestOf()).services.find(({ name }) => name === service)!;
  return mounts.map(({ type, source, target, readOnly }) => `${type} ${source || "-"} ${target} ${readOnly ? "ro" : "rw"}`);
}

describe("the mounts", () => {
  it("include those of the other services that have containers here", async () => {
    bench.resolvesTo({ services: { web: WEB, app: { ...WEB, volumes: ["rows:/a"] }, db: WEB } });
    bench.containers.push(container("app"), container("web"), container("renamed"));
    const { otherServices } = await requestOf("web");
    expect(otherServices).toMatchObject([{ name: "app", mounts: [{ source: "shop_rows", readOnly: false }] }]);
  });

  it("are those of the file, and the image's volumes that none of them covers", async () => {
    bench.images.set("postgres", ["/data/", "/covered", "/scratch"]);
    const volumes = [
      { type: "volume", source: "rows", target: "/covered" },
      { type: "bind", source: "/srv/a$$b", target: "/conf", read_only: true },
      { type: "volume", target: "/own" },
    ];
    bench.resolvesTo({ services: { db: { image: "postgres", volumes, tmpfs: ["/scratch:size=1m"] } }, volumes: { rows: { name: "old" } } });
    expect(await mountsOf("db")).toEqual([
      "bind /srv/a$b /conf ro",
      "volume old /covered rw",
      "volume - /data rw",
      "volume - /own rw",
      "tmpfs - /scratch rw",
    ]);
  });

  it("may be in the short form of Compose 1", async () => {
    bench.resolvesTo({ services: { web: { ...WEB, volumes: ["rows:/a:rw", "/srv/ro:/b:ro,z", "/srv:/c:z,ro", "/d"], tmpfs: "/e" } } });
    expect(await mountsOf("web")).toEqual([
      "volume shop_rows /a rw",
      "bind /srv/ro /b ro",
      "bind /srv /c ro",
      "volume - /d rw",
      "tmpfs - /e rw",
    ]);
  });

  it("have a volume's driver_opts", async () => {
    const options = { type: "nfs", o: "addr=192.0.2.9", device: ":/files" };
    const volumes = [{ type: "volume", source: "files", target: "/files" }];
    bench.resolvesTo({ services: { web: { ...WEB, volumes } }, volumes: { files: { driver_opts: options } } });
    expect((await requestOf()).services[0]!.mounts[0]!.volumeOptions).toEqual(options);
  });

  it("include another service's, with one name for an anonymous volume", async () => {
    bench.images.set("shop-app", ["/code"]);
    bench.resolvesTo({ services: { app: { build: {}, tmpfs: ["/tmp"] }, web: { ...WEB, volumes_from: ["app:ro"] } } });
    expect(await mountsOf("app")).toEqual(["volume app:/code /code rw", "tmpfs - /tmp rw"]);
    expect(await mountsOf("web")).toEqual(["volume app:/code /code ro"]);
  });

  it("include another container's", async () => {
    const Mounts = [{ Type: "volume", Name: "files", Source: "/var/lib/docker/volumes/files/_data", Destination: "/files", RW: true }];
    bench.containers.push({ ...container("store", { project: "other" }), Mounts });
    bench.resolvesTo({ services: { web: { ...WEB, volumes_from: ["container:other-store-1"] } } });
    expect(await mountsOf("web")).toEqual(["volume files /files rw"]);
  });
});

it("has the labels, networks and ids of the services", async () => {
  bench.resolvesTo({
    services: {
      app: { ...WEB, network_mode: "service:web" },
      job: { ...WEB, networks: { local: null } },
      web: { ...WEB, labels: { "weft.domain": "shop.example.com" }, networks: { default: null, proxy: null } },
    },
    networks: {
      default: { ...SPANNING, labels: { "weft-project-id": "k3v9" } },
      local: { driver: "weft", labels: { "weft-project-id": "of-this-host" } },
      proxy: { name: "traefik", external: true },
      unused: { ...SPANNING, labels: { "weft-project-id": "unused" } },
    },
  });
  expect(await requestOf()).toMatchObject({
    name: "shop",
    ids: ["k3v9"],
    services: [
      { name: "app", spans: false, sharesWith: "web" },
      { name: "job", spans: false, externalNetworks: [] },
      { name: "web", spans: true, labels: { "weft.domain": "shop.example.com" }, externalNetworks: ["traefik"] },
    ],
  });
});

describe("the services", () => {
  beforeEach(() => {
    const services = {
      db: WEB,
      debug: { ...WEB, profiles: ["tools"] },
      idle: { ...WEB, scale: 0 },
      off: { ...WEB, deploy: { replicas: 0 } },
      web: { ...WEB, depends_on: { db: {} } },
    };
    bench.resolvesTo({ services });
  });

  it.each([
    [[], ["db", "web"]],
    [["web"], ["web"]],
    [["debug", "idle"], ["debug"]],
    [
      ["--profile", "tools"],
      ["db", "debug", "web"],
    ],
  ])("for %j are %j", async (words, started) => {
    expect(await startedBy(...words)).toEqual(started);
  });

  it("follow COMPOSE_PROFILES, unless --profile is given", async () => {
    writeFileSync(".env", "COMPOSE_PROFILES=other,tools\n");
    expect(await startedBy()).toContain("debug");
    expect(await startedBy("--profile", "other")).not.toContain("debug");
  });
});

describe("the files", () => {
  function startedAs(project: string, folder: string, file: string): Container {
    return container("web", { project, labels: { "project.working_dir": folder, "project.config_files": `${folder}/${file}` } });
  }

  beforeEach(() => {
    writeFileSync("compose.override.yaml", "services: {}\n");
    writeFileSync("live.yaml", "services: {}\n");
  });

  it("are the folder's if there is no container, also from a folder below it", async () => {
    mkdirSync("src");
    process.chdir("src");
    await requestOf();
    expect(bench.firstComposeCall).toContain("--project-directory . --file ./compose.yaml --file ./compose.override.yaml --profile");
  });

  it("are those of COMPOSE_FILE", async () => {
    writeFileSync(".env", "COMPOSE_FILE=compose.yaml:live.yaml\n");
    await requestOf();
    expect(bench.firstComposeCall).toContain("--file ./compose.yaml --file ./live.yaml --profile");
  });

  it("are those that the project was started with, and so is its name", async () => {
    bench.containers.push(startedAs("live", bench.folder, "live.yaml"));
    expect((await bench.run()).stdout).toContain("`docker compose -p live -f live.yaml up -d`");
    expect(bench.firstComposeCall).toContain("--project-name live --project-directory . --file ./live.yaml --profile");
  });

  it("aren't those of a project with that name in another folder", async () => {
    bench.containers.push(startedAs("shop", "/srv/shop", "live.yaml"));
    await requestOf("-p", "shop");
    expect(bench.firstComposeCall).toContain("--file ./compose.yaml");
  });

  it("are those of the options", async () => {
    bench.containers.push(startedAs("shop", bench.folder, "compose.yaml"));
    writeFileSync("live.env", "");
    expect((await requestOf("-p", "live", "-f", "live.yaml", "--env-from", "live.env")).name).toBe("live");
    expect(bench.firstComposeCall).toContain("--project-name live --project-directory . --file ./live.yaml --env-file ./live.env");
  });

  it("need -p if two projects were started in the folder", async () => {
    bench.containers.push(startedAs("shop", bench.folder, "compose.yaml"), startedAs("live", bench.folder, "live.yaml"));
    expect((await bench.run()).stderr).toMatch(/the projects live, shop were started in .*: choose one with -p/);
    expect((await requestOf("-p", "live")).name).toBe("live");
  });
});
