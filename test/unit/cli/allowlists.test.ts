// weft policy suggest and check, over a real socket and history. test/nightly/docker-suggestions.test.ts has real Dockers and Composes.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type Node, parse, parseDocument } from "yaml";
import type { ClosingPorts, Conversions, LayoutNetwork, LayoutService, PortsQuestion } from "../../../src/controller/state/engines.ts";
import type { Sighting } from "../../../src/history/types.ts";
import type { ComposeStart } from "../../../src/records/compose-start.ts";
import { type CliResult, cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { call, failed, visit } from "../../support/map/sightings.ts";
import { network, service } from "../../support/policies/layouts.ts";
import { wording } from "../../support/wording.ts";

let api: ServedApi;
let services: LayoutService[];
let networks: LayoutNetwork[];
let start: ComposeStart;
let closingPorts: (question: PortsQuestion) => Promise<ClosingPorts[]>;

beforeEach(async () => {
  api = await serveApi();
  services = [service("shop/app"), service("shop/db")];
  networks = [network("shop_default", "default"), network("proxy", "")];
  start = { folder: "", files: [], envFiles: [] };
  const layoutOfProject = async () => ({ services, networks, start, hostAddresses: ["192.168.1.2", "2001:db8::2"] });
  closingPorts = async () => [];
  const conversions: Conversions = {
    get: () => null,
    set: async () => {},
    isClosed: () => false,
    keepRules: async () => {},
    masqueradeObstacle: async () => null,
    firewallRules: async () => ({ interfaceName: "", interfaceChains: [], addresses: [], zones: [] }),
    closingPorts: (question) => closingPorts(question),
  };
  api.controller.engines.addPlugin({ hostWarnings: () => [], layoutOfProject, conversions });
  for (const { name } of services) api.history.present(name, true);
});
afterEach(() => api.close());

const record = (...sightings: Sighting[]): void => {
  for (const one of sightings) api.history.add(one);
};
const weft = (argv: string, typed = ""): Promise<CliResult> => cli(["policy", ...argv.split(" ")], { socketPath: api.socketPath, typed });
const suggested = async (name = "app"): Promise<string> =>
  parse((await weft("suggest shop")).stdout).services[name].networks.default.driver_opts["weft.egress"];
const fileWith = (labels: string): string => `services: { ${labels} }\nnetworks: { default: { driver: weft } }`;

async function lost(file: string): Promise<string[]> {
  const { code, stdout, stderr } = await weft("check shop -f - --format json", file);
  const rows = (JSON.parse(stdout || JSON.stringify(stderr)) as { Server: string; Port: number }[]).map(
    (one) => `${one.Server} ${one.Port}`,
  );
  expect(code).toBe(Number(rows.length > 0));
  return rows;
}

it("warns of a network that the files add to a service with a list, unless it is Weft's", async () => {
  const warnings = async (networks: string): Promise<string[]> => {
    const db = "db: { networks: [default, extra], labels: { weft.egress: none } }";
    const { stderr } = await weft("check shop -f -", `services: { ${db} }\nnetworks: { default: { driver: weft }, extra: ${networks} }`);
    return stderr.match(/the files add .*?:/g) ?? [];
  };
  expect(await warnings("{}")).toEqual(["the files add shop/db to network extra:"]);
  expect(await warnings("{ external: true, name: proxy }")).toEqual(["the files add shop/db to network proxy:"]);
  expect(await warnings("{ driver: weft }")).toEqual([]);
  expect(await warnings("{ external: true, name: shop_default }")).toEqual([]);
});

it("warns that the history lacks the calls of replicas on other hosts", async () => {
  const lacking = /history lacks the calls of shop\/app on other hosts, such as b: run this command there too/;
  record(call("shop/app", "pay.example", 443));
  expect((await weft("suggest shop")).stderr).not.toMatch(lacking);
  vi.spyOn(api.controller.projects, "namesElsewhere").mockReturnValue({ app: "b", "shop/app": "b" });
  const { stdout, stderr } = await weft("suggest shop");
  expect(stderr).toMatch(lacking);
  expect((await weft("check shop -f -", stdout)).stderr).toMatch(lacking);
});

it("keeps the lookups for calls through a tunnel, unless they use the tunnel too", async () => {
  record(call("shop/app", "93.184.216.34", 51820, { protocol: "udp", isDirect: true }));
  record(call("shop/app", "tracker.example", 6969, { isTunnelled: true, askedNames: ["tracker.example"] }));
  record(call("shop/app", "private.example", 443, { isTunnelled: true, askedNames: ["private.example"], isDirect: true }));
  expect(await suggested()).toBe("93.184.216.34:51820/udp, tracker.example:53");
  expect(await lost((await weft("suggest shop")).stdout)).toEqual([]);
  expect(await lost(fileWith('app: { labels: { weft.egress: "93.184.216.34:51820/udp" } }'))).toEqual(["tracker.example 0"]);
});

describe("suggest", () => {
  it("lists what has worked, says what it leaves out, and passes its own check", async () => {
    record(call("shop/app", "pay.example", 443), call("shop/app", "shop/db", 5432), visit("shop/app", "shop/db", 5432));
    record(call("shop/app", "fd00::7", 445), call("shop/app", "host", 11434), call("shop/app", "shop/db", 5433, failed("closed")));
    record(call("shop/app", "10.0.0.9", 514, { ...failed("unanswered"), protocol: "udp", sentBytes: 90 }));
    api.clock.now = "2026-03-01T00:00:00.000Z";
    record(call("shop/app", "late.example", 443), call("shop/app", "evil.example", 0, { ...failed("refused"), protocol: "" }));
    const { stdout } = await weft("suggest shop");
    expect(await suggested()).toBe("10.0.0.9:514/udp, 192.168.1.2:11434, [fd00::7]:445, db:5432, late.example:443, pay.example:443");
    expect(await suggested("db")).toBe("none");
    expect(stdout.match(/(?<=^ +# ).*/gm)).toEqual([
      "left out, because it never worked: shop/db:5433",
      "left out, because it was refused: evil.example",
      "new since 2026-03-01, so make sure that you expect it: late.example:443",
      "this host: 192.168.1.2:11434",
    ]);
    expect(await lost(stdout)).toEqual([]);
  });

  it("lists another name of the host with its address, and `check` wants both", async () => {
    services[0] = service("shop/app", { extraHosts: { "host.docker.internal": "host-gateway" } });
    record(call("shop/app", "office.example", 443, { hostAddress: "192.168.1.2" }));
    expect(await suggested()).toBe("192.168.1.2:443, office.example:443");
    expect(await lost((await weft("suggest shop")).stdout)).toEqual([]);
    const lostWith = (list: string): Promise<string[]> => lost(fileWith(`app: { labels: { weft.egress: "${list}" } }`));
    for (const list of ["office.example:443", "192.168.1.2:443", "internet", "office.example, 192.168.1.2:80"])
      expect(await lostWith(list), list).toEqual(["office.example 443"]);
    expect(await lostWith("internet, 192.168.1.2:443")).toEqual([]);
    record(call("shop/app", "office.example", 443));
    expect(await suggested()).toBe("office.example:443");
  });

  it("doesn't list the host's address for a site that is down, because that would open all others", async () => {
    record(call("shop/app", "api.example", 443, { hostAddress: "172.18.0.1" }));
    record(call("shop/app", "api.example", 443, { connections: 0, receivedBytes: 0, unanswered: 1, hostAddress: "192.168.1.2" }));
    expect(await suggested()).toBe("api.example:443");
  });

  it("lists the addresses of the host that were called, and `check` wants each", async () => {
    services[0] = service("shop/app", { extraHosts: { "host.docker.internal": "host-gateway" } });
    const calling = (client: string, address: string, more = {}): Sighting =>
      call(client, "host", 9900, { calledAddresses: [address], ...more });
    record(calling("shop/app", "192.168.1.2"), calling("shop/app", "172.17.0.1"), calling("shop/app", "2001:db8::2", failed("closed")));
    record(calling("shop/db", "172.17.0.1"));
    expect([await suggested(), await suggested("db")]).toEqual(["192.168.1.2:9900, host.docker.internal:9900", "172.17.0.1:9900"]);
    expect(await lost((await weft("suggest shop")).stdout)).toEqual([]);
    for (const list of ["192.168.1.2:9900", "host.docker.internal:9900"])
      expect(await lost(fileWith(`app: { labels: { weft.egress: "${list}" } }`)), list).toEqual(["host 9900"]);
  });

  it("opens the internet only on a port with more than 20 servers, and no public address without a name", async () => {
    for (let at = 0; at < 21; at++) record(call("shop/app", `feed${at}.example`, 443), call("shop/app", `old${at % 20}.example`, 80));
    record(call("shop/app", "9.9.9.9", 853));
    const entries = (await suggested()).split(", ");
    expect(entries.filter((one) => !one.startsWith("old"))).toEqual(["internet:443"]);
    expect(entries).toHaveLength(21);
    expect(await lost((await weft("suggest shop")).stdout)).toEqual(["9.9.9.9 853"]);
  });

  it("doesn't open the internet for peers that may have been clients", async () => {
    for (let at = 0; at < 21; at++) record(call("shop/app", `feed${at}.example`, 443));
    record(call("shop/app", "x", 0, { protocol: "udp", peer: { kind: "internet", name: "", isPublic: true } }));
    expect(await suggested()).toBe("internet:443");
  });

  it("opens the internet for a service with more peers and ports than the history keeps", async () => {
    for (let at = 1; at < 1000; at++) record(call("shop/app", `9.9.${at >> 8}.${at & 255}`, 1000 + at));
    expect(await suggested()).toBe("internet");
  });

  it.each(["internet", "none", "localhost", "*.com", "a.example,internet", 'a"\n  privileged: true', "\x1b[2J", "$HOME"])(
    "doesn't let the name %j mean anything else",
    async (name) => {
      record(call("shop/app", "x", 443, { peer: { kind: "name", name, isPublic: true } }));
      const { stdout } = await weft("suggest shop");
      expect(parse(stdout).services.app).toEqual({ networks: { default: { driver_opts: { "weft.egress": "none" } } } });
      expect(stdout).toMatch(/^[\n -#%-~]*$/);
    },
  );

  it("leaves alone what isn't the project's own, and counts a shared namespace as its owner", async () => {
    services = [
      ...[service("shop/app", { networks: ["shop_default", "proxy"] }), service("shop/db", { composeVersion: "2.26.1" })],
      service("shop/torrent", { networks: [], networkMode: "container", sharesWith: "shop/db" }),
      ...[service("shop/edge", { networks: ["proxy"] }), service("shop/home", { networks: [], networkMode: "host" })],
    ];
    record(call("shop/torrent", "tracker.example", 80), call("shop/app", "shop/torrent", 9091), call("shop/gone", "a.example", 80));
    const { stdout, stderr } = await weft("suggest shop");
    expect(parse(stdout)).toEqual({
      services: {
        app: { networks: { default: { driver_opts: { "weft.egress": "shop/db:9091" } } } },
        db: { labels: { "weft.egress": "tracker.example:80" } },
      },
      networks: { default: { driver: "weft" } },
    });
    expect(stderr.match(/\w+(?= gets no list)/g)).toEqual(["edge", "home", "torrent", "gone"]);
  });

  it.each(["bridge", "overlay"])("doesn't repeat weft.driver=%s, so that the project's file can change it", async (kind) => {
    networks[0] = network("shop_default", "default", { driver: "weft", options: { "weft.driver": kind } });
    record(call("shop/app", "api.pay.example", 443));
    expect(parse((await weft("suggest shop")).stdout).networks).toEqual({ default: { driver: "weft" } });
  });

  it("keeps a list where it is, and doesn't bring back what the user has removed", async () => {
    services[0] = service("shop/app", { lists: [{ key: "weft.egress", network: "", text: "*.pay.example" }] });
    networks[0] = network("shop_default", "default", { driver: "weft" });
    record(call("shop/app", "api.pay.example", 443), call("shop/app", "telemetry.example", 443));
    const { stdout } = await weft("suggest shop");
    expect(parse(stdout)).toMatchObject({ services: { app: { labels: { "weft.egress": "*.pay.example" } } } });
    expect(parse(stdout).networks).toEqual({ default: { driver: "weft" } });
  });

  it("names a service in one way in all lists, and marks ports that the internet has reached", async () => {
    services = [service("shop/app", { networks: ["shop_default", "proxy"] }), service("shop/db"), service("shop/job")];
    api.history.present("shop/job", true);
    record(call("shop/app", "shop/db", 6379), call("shop/job", "shop/db", 6379), visit("internet", "shop/db", 6379));
    expect([await suggested(), await suggested("job")]).toEqual(["shop/db:6379", "shop/db:6379"]);
    expect((await weft("suggest shop")).stdout.match(/\w+:\n +# the internet has reached it on \d+/g)).toEqual([
      "db:\n    # the internet has reached it on 6379",
    ]);
  });

  it("drops a nameless connection from before the history once a restart has shown a name", async () => {
    services.push(service("shop/old"));
    api.history.present("shop/old", false);
    record(call("shop/old", "9.9.9.9", 7000), call("shop/old", "9.9.9.8", 7000, { isDirect: true }));
    const file = fileWith('old: { labels: { weft.egress: "feed.example:7000" } }');
    expect(await lost(file)).toEqual(["9.9.9.8 7000", "9.9.9.9 7000"]);
    api.history.present("shop/old", true);
    record(call("shop/old", "feed.example", 7000));
    expect(await lost(file)).toEqual(["9.9.9.8 7000"]);
  });

  it("warns of a short history, and of a missing start", async () => {
    services.push(service("shop/old"));
    api.history.present("shop/old", false);
    services.push(service("shop/more"));
    api.history.present("shop/more", true);
    const { stdout, stderr } = await weft("suggest shop");
    expect(stderr).toMatch(/and 1 other covers only less than [\s\S]*no start of shop\/old was recorded/);
    expect(stdout.match(/\w+(?=:\n +# may lack connections that were already open and idle)/g)).toEqual(["old"]);
  });
});

describe("in audit mode", () => {
  const AUDIT = { connections: 0, sentBytes: 0, receivedBytes: 0, isAudited: true } as const;
  const passMinute = (): void => {
    api.clock.now = new Date(Date.parse(api.clock.now) + 60_000).toISOString();
  };
  const listed = async (): Promise<string> => parse((await weft("suggest shop")).stdout).services.app.labels["weft.egress"];

  beforeEach(() => {
    services[0] = service("shop/app", { audited: true, lists: [{ key: "weft.egress", network: "", text: "one.example:443" }] });
    passMinute();
  });

  it("adds a server whose later connections only observation has reported", async () => {
    record(call("shop/app", "shop/db", 5432, AUDIT), call("shop/app", "shop/db", 5432));
    passMinute();
    record(call("shop/app", "shop/db", 5432));
    expect(await listed()).toBe("one.example:443, db:5432");
  });

  it("adds the port of a name that shares its address with a listed one", async () => {
    record(call("shop/app", "one.example", 443), call("shop/app", "two.example", 0, { ...AUDIT, protocol: "" }));
    passMinute();
    record(call("shop/app", "two.example", 443));
    expect(await listed()).toBe("one.example:443, two.example:443");
  });

  it("takes a sidecar's connection for the one that the audit has reported", async () => {
    services.push(service("shop/side", { sharesWith: "shop/app" }));
    record(call("shop/app", "two.example", 443, AUDIT), call("shop/side", "two.example", 443));
    expect(await listed()).toBe("one.example:443, two.example:443");
    expect((await weft("suggest shop")).stdout).not.toContain(wording("src/cli/allowlists/entries.ts", "left out"));
  });

  it("leaves out what the service only called before the audit", async () => {
    record(call("shop/app", "evil.example", 443));
    expect(await listed()).toBe("one.example:443");
  });

  it("no longer marks a connection once a new container's list has it", () => {
    const marks = (): unknown[] => api.history.contents().rows.flatMap(({ port, isAudited }) => (port === 443 ? [isAudited] : []));
    record(call("shop/app", "two.example", 0, { ...AUDIT, protocol: "" }), call("shop/app", "two.example", 443, AUDIT));
    expect(marks()).toEqual([true]);
    passMinute();
    api.history.present("shop/app", true);
    record(call("shop/app", "two.example", 443));
    expect(marks()).toEqual([undefined]);
  });
});

describe("many subdomains", () => {
  it.each([
    ["bucketN.storage.googleapis.com", 3, "*.storage.googleapis.com:443"],
    ["serviceN.eu-west-1.amazonaws.com", 10, "*.eu-west-1.amazonaws.com:443"],
    ["bucketN.s3.eu-central-1.wasabisys.com", 3, "*.s3.eu-central-1.wasabisys.com:443"],
    ["bucketN.fsn1.your-objectstorage.com", 3, "*.fsn1.your-objectstorage.com:443"],
    ["accountN.r2.cloudflarestorage.com", 3, "*.r2.cloudflarestorage.com:443"],
    ["podN.blob.example.com", 30, "*.blob.example.com:443"],
    ["video.nodeN.example.co.uk", 10, "*.example.co.uk:443"],
  ])("%s, %d times, stay exact names, and only a note offers %s", async (form, count, wildcard) => {
    const names = Array.from({ length: count }, (_, at) => form.replace("N", String(at)));
    for (const name of names) record(call("shop/app", name, 443));
    expect((await suggested()).split(", ")).toEqual(names.map((name) => `${name}:443`).sort());
    const notes = (await weft("suggest shop")).stdout.match(/(?<=^ +# ).*/gm);
    expect(notes).toEqual([expect.stringContaining(`add ${wildcard} yourself`)]);
  });

  it.each(["co.uk", "github.io", "s3.amazonaws.com", "blob.core.windows.net", "lan"])(
    "get no offer of a wildcard for all of %s",
    async (suffix) => {
      for (let at = 0; at < 12; at++) record(call("shop/app", `name${at}.${suffix}`, 443));
      expect((await suggested()).split(", ")).toHaveLength(12);
      expect((await weft("suggest shop")).stdout).not.toContain("*.");
    },
  );
});

it("keeps no name that was only looked up, and says what it therefore can't tell", async () => {
  api.history.lookedUp("shop/app", "private.example");
  expect(JSON.stringify(api.history.contents())).not.toContain("private");
  expect(await suggested()).toBe("internet:53");
  const check = (): Promise<CliResult> => weft("check shop -f -", fileWith("app: { labels: { weft.egress: '*.example' } }"));
  expect(await check()).toMatchObject({ stdout: expect.stringContaining("can't tell"), stderr: expect.stringContaining("weft.audit") });
  record(call("shop/app", "private.example", 443));
  expect([await suggested(), (await check()).stdout]).toEqual(["private.example:443", expect.stringContaining("allow every")]);
});

it("narrows a list once a restarted service uses its resolver", async () => {
  const usual = call("shop/app", "pay.example", 443, { askedNames: ["pay.example"] });
  record({ ...usual, isDirect: true }, usual);
  expect(await suggested()).toBe("internet:443");
  api.history.present("shop/app", true);
  record(usual);
  expect(await suggested()).toBe("pay.example:443");
});

it("prints labels for a panel, with the service's weft.ingress", async () => {
  services[1] = service("shop/db", { lists: [{ key: "weft.ingress", network: "", text: "app:5432" }] });
  const { db } = parse((await weft("suggest shop --labels")).stdout).services;
  expect(db).toEqual({ labels: { "weft.egress": "none", "weft.ingress": "app:5432" } });
  expect((await weft("check shop -f -", fileWith("db: { labels: { weft.egress: none } }"))).stderr).toContain(
    "the files lack the weft.ingress",
  );
});

describe("suggest --write", () => {
  const path = (): string => join(api.folder, "compose.override.yaml");
  const write = async (text: string, main = "services: { app: {}, db: {} }"): Promise<CliResult & { text: string }> => {
    record(call("shop/app", "pay.example", 443), call("shop/app", "a.own.example", 443));
    writeFileSync(join(api.folder, "compose.yaml"), main);
    writeFileSync(path(), text);
    return { ...(await weft(`suggest shop --labels --write ${path()}`)), text: readFileSync(path(), "utf8") };
  };

  it.each([
    `    labels:\n      weft.egress: "\${OWN:-*.own.example}@" # ours\n      weft.domain: shop.example.com\n`,
    "    labels:\n      # ours\n      - weft.egress=*.own.example@\n      - weft.ingress=door\n",
    "    networks:\n      default:\n        driver_opts:\n          weft.egress: a.own.example, unused.example@\n",
  ])("only adds to what the user has written, and only once: %j", async (app) => {
    const before = `# Mine.\nservices:\n  app:\n${app}`;
    const { text } = await write(before.replace("@", ""));
    const more = '  db:\n    labels:\n      weft.egress: "none"\nnetworks:\n  default:\n    driver: weft\n';
    expect(text).toBe(before.replace("@", ", pay.example:443") + more);
    expect(await write(text)).toMatchObject({ text, stdout: expect.stringContaining("needs no change") });
  });

  it.each(["{ labels: *own }", "{ <<: *base }", "*base"])("doesn't widen a list that another service shares, with %s", async (form) => {
    const { text } = await write(
      `x-a: &own { weft.egress: a.own.example, team: b }\nx-b: &base { labels: *own }\nservices: { app: ${form}, db: ${form} }`,
    );
    expect(parse(text, { merge: true }).services).toEqual({
      app: { labels: { "weft.egress": "a.own.example, pay.example:443", team: "b" } },
      db: { labels: { "weft.egress": "a.own.example", team: "b" } },
    });
  });

  it("leaves a valid list when a variable that defaults to none is unset later", async () => {
    writeFileSync(join(api.folder, ".env"), "OWN=a.own.example");
    const { text } = await write(`services: { app: { labels: { weft.egress: "\${OWN:-none}" } } }`);
    writeFileSync(join(api.folder, ".env"), "");
    expect((await weft("check shop -q -f -", text)).stdout).toBe("a.own.example\n");
  });

  it("keeps the indentation and the line ends", async () => {
    const before = "services:\r\n    app:\r\n        image: nginx\r\n";
    expect((await write(before)).text).toContain(`${before}        labels:\r\n`);
  });

  const applying = async (main: string): Promise<string | undefined> =>
    /^To apply it, run `(.*)`$/m.exec((await write("", main)).stdout)?.[1];

  it("advises the command that converts, if a network gets another driver", async () => {
    expect(await applying("services: { app: {}, db: {} }")).toBe("weft project convert shop");
  });

  it.each([
    { copies: [], line: "docker compose up -d --no-deps app" },
    { copies: ["node-a"], line: "docker compose up -d --no-deps app db" },
  ])("only advises to start a stopped database that isn't a spare: $line", async ({ copies, line }) => {
    services = [service("shop/app"), service("shop/db", { addresses: [] })];
    networks = networks.map((one) => ({ ...one, driver: "weft" }));
    const owners = [{ service: "db", host: "b", copies, spares: [], separate: [] }];
    const shop = { name: "shop", hosts: [], services: [], networks: [], owners };
    vi.spyOn(api.controller.projects, "list").mockReturnValue([shop] as never);
    vi.spyOn(api.controller.projects, "namesElsewhere").mockReturnValue({ db: "b", "shop/db": "b" });
    expect(await applying("name: shop\nservices: { app: {}, db: {} }\nnetworks: { default: { driver: weft } }")).toBe(line);
  });

  const createdByFirstCompose = (): void => {
    services = services.map((one) => ({ ...one, composeVersion: "1.29.2" }));
  };

  it("advises steps that keep the volumes for Compose 1, with -p if the files and the folder don't name the project", async () => {
    createdByFirstCompose();
    const steps = "COMPOSE --profile '*' stop; docker network rm shop_default; COMPOSE up -d --force-recreate";
    expect(await applying("name: shop\nservices: { app: {}, db: {} }")).toBe(steps.replaceAll("COMPOSE", "docker-compose"));
    expect(await applying("services: { app: {}, db: {} }")).toBe(steps.replaceAll("COMPOSE", "docker-compose -p shop"));
  });

  it("advises steps that bring the services of profiles back as they were", async () => {
    services.push(service("shop/admin", { addresses: ["10.1.0.9"] }), service("shop/job", { addresses: [] }));
    createdByFirstCompose();
    const line = await applying("name: shop\nservices: { app: {}, db: {}, admin: { profiles: [a] }, job: { profiles: [b] } }");
    expect(line?.split("; ").slice(3)).toEqual([
      "docker-compose up -d --force-recreate --no-deps admin",
      "docker-compose up --no-start --force-recreate --no-deps job",
    ]);
  });

  it("writes no override that Compose wouldn't read", async () => {
    const { stderr } = await cli(["policy", "suggest", "shop", "--write"], { socketPath: api.socketPath, env: { COMPOSE_FILE: "a.yml" } });
    expect(stderr).toContain("COMPOSE_FILE is a.yml");
  });

  it.each(["2048", "1.10", "1e3", "0x1f", "2001-01-01", "no"])("writes the name %s of a service or network as text", async (name) => {
    services = [service(`shop/${name}`)];
    networks = [network("shop_default", name)];
    api.history.present(`shop/${name}`, true);
    writeFileSync(join(api.folder, "compose.yaml"), `services: { "${name}": {} }`);
    for (const before of ["", `services: { "${name}": { networks: ["${name}"] } }`]) {
      writeFileSync(path(), before);
      expect((await weft(`suggest shop --write ${path()}`)).code).toBe(0);
      const root = parse(readFileSync(path(), "utf8"), { version: "1.1", mapAsMap: true });
      const maps = [root.get("services"), root.get("services").get(name).get("networks"), root.get("networks")];
      expect(maps.map((one) => [...one.keys()])).toEqual([[name], [name], [name]]);
    }
  });

  it.each(['{ v: "1.10", n: 7 }', "[v=1.10]"])("keeps the types of the labels %s, which it copies from an anchor", async (labels) => {
    const { text } = await write(`x-base: &base { labels: ${labels} }\nservices: { app: { <<: *base }, db: {} }`);
    const copied = parse(text, { merge: true }).services.app.labels;
    expect(copied).toMatchObject(labels.startsWith("[") ? ["v=1.10", expect.stringContaining("weft.egress=")] : { v: "1.10", n: 7 });
  });

  it("keeps a file's comments if it has nothing else", async () => {
    expect((await write("# Mine.\n")).text).toContain("# Mine.");
  });

  describe("for a VPN container", () => {
    const OPTIONS = { "com.docker.network.driver.mtu": "1400" };
    const WITH_OPTIONS = `networks: { default: { driver_opts: ${JSON.stringify(OPTIONS)} } }`;
    const GATEWAY = { "weft.gateway": "true" };

    beforeEach(() => {
      services[0] = service("shop/app", { netAdmin: true, hasPorts: true });
    });

    it("adds weft.gateway to the network's options, says what else that does, and passes its own check", async () => {
      const { text, stdout } = await write(WITH_OPTIONS);
      expect(parse(text).networks.default).toEqual({ driver: "weft", driver_opts: { ...OPTIONS, ...GATEWAY } });
      expect(stdout).toMatch(/gets weft.gateway.*docker ps.*`weft project convert shop`/s);
      expect((await weft("check shop -f -", text)).stderr).not.toContain(wording("src/cli/allowlists/bypasses.ts", "it has NET_ADMIN"));
      expect(await write(text)).toMatchObject({ text });
    });

    it("advises recreating a Weft network, until it has the option", async () => {
      networks[0] = network("shop_default", "default", { driver: "weft" });
      const { text, stdout } = await write("networks: { default: { driver: weft } }", "name: shop\nservices: { app: {}, db: {} }");
      expect(parse(text).networks.default).toEqual({ driver: "weft", driver_opts: GATEWAY });
      const advice = ["To apply it, run `weft project apply shop`", "gets weft.gateway"];
      for (const words of advice) expect(stdout).toContain(words);
      networks[0] = network("shop_default", "default", { driver: "weft", options: GATEWAY });
      const again = await write(text);
      for (const words of advice) expect(again.stdout).not.toContain(words);
      expect(parse((await weft("suggest shop")).stdout).networks.default.driver_opts).toEqual(GATEWAY);
    });

    it.each([
      ["other projects use", { shared: true }],
      ["has weft.gateway=false", { options: { "weft.gateway": "false" } }],
    ])("only notes the need for a network that %s", async (_, more) => {
      networks[0] = network("shop_default", "default", { driver: "weft", ...more });
      const { text, stdout } = await write("");
      expect(text).not.toContain("weft.gateway");
      expect(stdout).toContain("with NET_ADMIN and this list, it won't start until you recreate network shop_default");
    });

    it("refuses a suggestion that would close a port, unless the command that applies it does so", async () => {
      const closing = { container: "shop-app-1", ports: "8080/tcp", firewall: "ufw", commands: ["ufw allow 8080/tcp"] };
      closingPorts = async ({ networks, services }) =>
        networks[0]?.options["weft.gateway"] === "true" && services[0]?.name === "shop/app" ? [closing] : [];
      const vpn = { netAdmin: true, hasPorts: true, addresses: ["172.18.0.2"] };
      const refusal = /ufw would close port 8080\/tcp of shop-app-1 to other machines.*\n {2}ufw allow 8080\/tcp\n/s;
      services[0] = service("shop/app", vpn);
      expect((await write("")).stdout).toContain("To apply it, run `weft project convert shop`");
      expect(await weft("suggest shop --labels")).toMatchObject({ stdout: "", stderr: expect.stringMatching(refusal) });
      services[0] = service("shop/app", { ...vpn, composeVersion: "1.29.2" });
      expect(await write("")).toMatchObject({ text: "", stderr: expect.stringMatching(refusal) });
      closingPorts = async () => [];
      expect((await write("")).stdout).toContain("docker-compose");
    });

    it("leaves the network alone if the container has no ports", async () => {
      services[0] = service("shop/app", { netAdmin: true });
      expect((await write("")).text).not.toContain("weft.gateway");
    });
  });

  describe("with Compose's tags", () => {
    const MAIN = "services: { app: { labels: { weft.egress: internet, weft.domain: a.example } }, db: {} }";
    const tagAt = (text: string, ...keys: string[]): unknown => (parseDocument(text).getIn(["services", "app", ...keys], true) as Node).tag;

    it.each([
      "services: { app: { labels: !override { a: b } } }",
      "services: { app: { labels: !override [a=b] } }",
      "services: { app: { labels: !override null } }",
      "x-a: &own !override { a: b }\nservices: { app: { labels: *own } }",
      "x-a: &own !override [a=b]\nservices: { app: { labels: *own } }",
      "x-a: &base { labels: !override { a: b } }\nservices: { app: { <<: *base } }",
    ])("keeps the tag, and doesn't take the list that it hides for the present one: %j", async (before) => {
      const { text } = await write(before, MAIN);
      expect(tagAt(text, "labels")).toBe("!override");
      expect(text).toContain("a.own.example:443, pay.example:443");
      expect(text).not.toMatch(/internet|weft.domain/);
    });

    it("doesn't put a service back on a network that had its list", async () => {
      const main = "services: { app: { networks: { front: { driver_opts: { weft.egress: none } }, default: {} } }, db: {} }";
      await write("services: { app: { networks: !override [default] } }", main);
      expect(readFileSync(path(), "utf8")).not.toContain("front");
      writeFileSync(path(), "services: { app: { networks: !override [default] } }");
      await weft(`suggest shop --write ${path()}`);
      const text = readFileSync(path(), "utf8");
      expect(tagAt(text, "networks")).toBe("!override");
      expect(Object.keys(parse(text, { logLevel: "error" }).services.app.networks)).toEqual(["default"]);
    });

    it.each([
      ["services: { app: { labels: !reset null } }", "services.app.labels"],
      ["services: { app: { labels: !reset [] } }", "services.app.labels"],
      ["services: { app: { labels: { weft.egress: !reset null } } }", "services.app.labels.weft.egress"],
      ["x-a: &base { labels: !reset {} }\nservices: { app: { <<: *base } }", "services.app.labels"],
      ["x-a: &none !reset {}\nservices: { app: { labels: *none } }", "services.app.labels"],
      ["networks: { default: !reset null }", "networks.default"],
    ])("changes nothing in %j", async (text, where) => {
      expect(await write(text, MAIN)).toMatchObject({ code: 2, text, stderr: expect.stringContaining(`${where} has the tag !reset`) });
    });

    it.each(["!reset [weft.egress=none]", "!override { a: b }"])("doesn't let `check` count a list under %s", async (labels) => {
      const { code, stderr } = await weft("check shop -f -", `${MAIN}\n---\nservices: { app: { labels: ${labels} } }`);
      expect([code, stderr]).toEqual([2, expect.stringContaining("no service or network has weft.egress")]);
    });

    it("doesn't let `check` count an item of a list that a later file resets", async () => {
      const files = ["[weft.egress=none]", "{ weft.egress: !reset null }"].map((labels) => `services: { app: { labels: ${labels} } }`);
      const { code, stderr } = await weft("check shop -f -", files.join("\n---\n"));
      expect([code, stderr]).toEqual([2, expect.stringContaining("no service or network has weft.egress")]);
    });
  });

  describe("for a project that runs with other files than the default ones", () => {
    const BASE = "name: shop\nservices: { app: {}, db: {} }\nnetworks: { default: { driver: weft } }";
    const at = (name: string): string => join(api.folder, name);
    const writeTo = (name: string): Promise<CliResult> => weft(`suggest shop --labels --write ${at(name)}`);
    const commandFor = async (name: string): Promise<string | undefined> =>
      /^To apply it, run `(.*)`$/m.exec((await writeTo(name)).stdout)?.[1]?.replaceAll(`${api.folder}/`, "");

    function startedWith(files: Record<string, string>, envFiles: string[] = []): void {
      for (const [name, text] of Object.entries(files)) writeFileSync(at(name), text);
      start = { folder: api.folder, files: Object.keys(files).map(at), envFiles: envFiles.map(at) };
    }

    beforeEach(() => {
      networks[0] = network("shop_default", "default", { driver: "weft" });
      writeFileSync(at("compose.yaml"), "services: { app: { labels: { weft.egress: internet } }, db: {} }");
    });

    it("reads only these, and prints them in the command", async () => {
      startedWith({ "my base.yaml": BASE, "prod.yaml": "" }, ["prod.env"]);
      expect(await commandFor("prod.yaml")).toBe("docker compose -f 'my base.yaml' -f prod.yaml --env-file prod.env up -d");
      expect(parse(readFileSync(at("prod.yaml"), "utf8")).services.app.labels).toEqual({ "weft.egress": "none" });
      expect((await weft("suggest shop")).stdout).toMatch(/^(?!.*docker compose up).*--write prod.yaml`/s);
    });

    it("adds a new file to them, also for converting", async () => {
      startedWith({ "prod.yaml": BASE });
      expect(await commandFor("lists.yaml")).toBe("docker compose -f prod.yaml -f lists.yaml up -d");
      networks[0] = network("shop_default", "default");
      expect(await commandFor("lists.yaml")).toBe("weft project convert shop -f prod.yaml -f lists.yaml");
    });

    it("refuses an override for development, and names the file to use", async () => {
      startedWith({ "compose.yaml": BASE, "prod.yaml": "" });
      const text = "services: { db: { ports: ['5432:5432'] } }";
      writeFileSync(path(), text);
      const { code, stderr } = await writeTo("compose.override.yaml");
      expect([code, readFileSync(path(), "utf8")]).toEqual([2, text]);
      expect((await weft(/`weft policy (.*?)`/.exec(stderr)![1]!)).stdout).toContain(`Wrote ${at("prod.yaml")}`);
    });

    it("tells converting to leave out an override that the project runs without", async () => {
      startedWith({ "compose.yaml": BASE });
      writeFileSync(path(), "services: { db: { ports: ['5432:5432'] } }");
      networks[0] = network("shop_default", "default");
      expect(await commandFor("compose.yaml")).toBe("weft project convert shop -f compose.yaml");
    });

    it("refuses a file whose list a later one would replace", async () => {
      startedWith({ "base.yaml": BASE, "prod.yaml": "services: { app: { labels: !override { a: b } } }" });
      expect((await writeTo("base.yaml")).stderr).toContain("a later file overrides services.app.labels.weft.egress");
      expect(readFileSync(at("base.yaml"), "utf8")).toBe(BASE);
    });

    it("takes the file's folder for the project's, if that is on another machine", async () => {
      startedWith({ "prod.yaml": BASE });
      start = { folder: "/nowhere/shop", files: ["/nowhere/shop/prod.yaml"], envFiles: [] };
      expect(await commandFor("prod.yaml")).toBe("docker compose -f prod.yaml up -d");
    });

    it("prints no command that would run, if the daemon doesn't tell the files", async () => {
      writeFileSync(at("prod.yaml"), BASE);
      expect(await commandFor("prod.yaml")).toBe("docker compose -f YOUR_FILES up -d");
    });
  });

  it("leaves other values as they are spelt", async () => {
    const before =
      "services:\n  app:\n    environment:\n      UMASK: 022\n      ID: 123456789012345678901\n      V: 1.10\n    ports: !reset []\n";
    expect((await write(before)).text).toContain(before);
  });

  it.each([
    ["services: [", undefined, "compose.override.yaml: "],
    ["", "services: { blog: {} }", "has no service app"],
    ["services: { app: { labels: &a { b: c } }, db: { labels: *a } }", undefined, "has the anchor &a"],
  ])("changes nothing in %j beside %j", async (text, main, message) => {
    expect(await write(text, main)).toMatchObject({ code: 2, text, stderr: expect.stringContaining(message) });
  });
});

describe("check", () => {
  beforeEach(() => {
    record(
      call("shop/app", "pay.example", 443),
      call("shop/app", "nas.lan", 445, { peer: { kind: "name", name: "nas.lan", isPublic: false } }),
    );
    record(
      call("shop/app", "shop/db", 5432),
      visit("shop/app", "shop/db", 5432),
      visit("internet", "shop/app", 80),
      visit("host", "shop/db", 5432),
    );
  });

  it.each([
    ['app: { labels: ["weft.egress=internet, db"] }', ["nas.lan 445"]],
    ['app: { labels: { weft.egress: "*.example:443/udp, nas.lan:400-500, shop/db:5432" } }', ["pay.example 443"]],
    ["db: { labels: { weft.ingress: none } }", ["shop/db 5432"]],
    ['db: { labels: { weft.ingress: "app:5432" } }, app: { labels: { weft.ingress: 10.0.0.0/8 } }', ["shop/app 80"]],
    [`app: { labels: { weft.egress: "\${MORE:-nas.lan}, db\${PORT:+:1}" } }`, ["pay.example 443"]],
  ])("judges %s", async (lists, expected) => {
    expect(await lost(fileWith(lists))).toEqual(expected);
  });

  it("only warns if public clients may be those of the list", async () => {
    expect(await lost(fileWith('app: { labels: { weft.ingress: "11.22.33.44:81" } }'))).toEqual(["shop/app 80"]);
    const file = join(api.folder, "compose.yaml");
    writeFileSync(file, fileWith('app: { labels: { weft.ingress: "11.22.33.44:80" } }'));
    expect(await weft(`check shop -f ${file}`)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("can't tell whether weft.ingress allows the public clients of shop/app on port 80"),
    });
  });

  it("can't judge a first weft.ingress for the clients that weft.ports.masquerade has shown as the host", async () => {
    const file = fileWith('db: { labels: { weft.ingress: "app:5432" } }');
    services[1] = service("shop/db", { hasPorts: true });
    networks[0] = network("shop_default", "default", { driver: "weft" });
    expect((await weft("check shop -f -", file)).stdout).toContain("The lists allow every");
    networks[0] = network("shop_default", "default", { driver: "weft", options: { "weft.ports.masquerade": "true" } });
    expect(await weft("check shop -f -", file)).toMatchObject({
      stdout: expect.stringContaining("can't tell whether the lists allow everything"),
      stderr: expect.stringContaining("has shown those on other networks as the host"),
    });
  });

  it("applies the network's list too, and no list to neighbours on Docker's bridge", async () => {
    services = [service("shop/app", { networks: ["shop_default", "proxy"] }), service("shop/db", { networks: ["proxy"] })];
    const file =
      "services: { app: { labels: { weft.egress: nas.lan } } }\nnetworks: { default: { driver: weft, driver_opts: { weft.egress: pay.example } } }";
    expect(await lost(file)).toEqual(["nas.lan 445", "pay.example 443"]);
  });

  it("knows the front door by the name that lists have for it", async () => {
    record(visit("x", "shop/db", 80, { peer: { kind: "service", name: "host-door-vm1", isPublic: false } }));
    expect(await lost(fileWith('db: { labels: { weft.ingress: "app, door:80" } }'))).toEqual([]);
    expect(await lost(fileWith("db: { labels: { weft.ingress: app } }"))).toEqual(["shop/db 80"]);
  });

  it("reads anchors, CRLF, .env and several files", async () => {
    const [first, second] = [join(api.folder, "compose.yaml"), join(api.folder, "more.yaml")];
    writeFileSync(join(api.folder, ".env"), 'HOSTS="pay.example nas.lan,"\r\n');
    writeFileSync(first, fileWith("app: { labels: { weft.egress: none } }"));
    writeFileSync(second, 'x-list: &list\r\n  weft.egress: "$HOSTS"\r\nservices:\r\n  app:\r\n    labels:\r\n      <<: *list\r\n');
    expect((await weft(`check shop -q -f ${first} -f ${second}`)).stdout).toBe("shop/db\n");
  });

  it.each([
    ["app: { labels: { weft.egress: $UNSET } }", "service app: weft.egress: the variable UNSET isn't set"],
    ["app: { labels: { weft.egress: [a, b] } }", "write its entries in one string"],
    ["app: { labels: { weft.egress: a.example, db } }", "a comma"],
    ["app: { labels: { weft.ingress: a.example } }", "clients outside can only be identified by address"],
    ["app: { labels: { weft.egress: a }, networks: { default: { driver_opts: { weft.egress: b } } } }", "it has two values"],
    ['app: { labels: { weft.egress: "internet, !9.9.9.9" } }', "has no deny entries"],
    ["app: { labels: { weft.egres: none, weft.ingress: none } }", "service app: weft.egres would restrict nothing: write weft.egress"],
    ["app: { image: wiki }", "no service or network has weft.egress or weft.ingress"],
    ["ap: { labels: { weft.egress: none } }", "ap isn't checked"],
  ])("refuses %s", async (lists, message) => {
    const { code, stdout, stderr } = await weft("check shop -f -", fileWith(lists));
    expect({ isFailed: code !== 0, stdout, stderr }).toEqual({ isFailed: true, stdout: "", stderr: expect.stringContaining(message) });
  });

  it("fails for the empty file that a failed `suggest` leaves, also beside another file", async () => {
    const override = join(api.folder, "compose.override.yaml");
    writeFileSync(override, (await weft("suggest blog")).stdout);
    for (const files of [`-f ${override}`, `-f - -f ${override}`]) {
      const result = await weft(`check shop ${files}`, fileWith("db: { labels: { weft.egress: none } }"));
      expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining("compose.override.yaml is empty") });
    }
  });

  describe("after a deliberate block", () => {
    const lists = [{ key: "weft.egress", network: "", text: "nas.lan, db" }];
    const file = fileWith('app: { labels: { weft.egress: "nas.lan, db" } }');

    beforeEach(() => {
      services[0] = service("shop/app", { lists });
      networks[0] = network("shop_default", "default", { driver: "weft" });
    });

    it.each(["check shop", "check shop -f -"])("only notes what is already refused: %s", async (argv) => {
      expect(await weft(argv, file)).toMatchObject({
        code: 0,
        stdout: "The lists allow every recorded connection that still works.\n",
        stderr: expect.stringContaining("note: shop/app is already refused by weft.egress of shop/app: pay.example (443/tcp)\n"),
      });
    });

    it("still fails for a further loss", async () => {
      expect(await lost(fileWith("app: { labels: { weft.egress: db } }"))).toEqual(["nas.lan 445"]);
    });

    it("still fails if the container's list isn't enforced now", async () => {
      services[0] = service("shop/app", { lists, audited: true });
      expect(await lost(file), "audited").toEqual(["pay.example 443"]);
      services[0] = service("shop/app", { lists, networks: ["shop_default", "proxy"] });
      networks[1] = network("proxy", "", { driver: "macvlan" });
      expect(await lost(file), "another way out").toEqual(["pay.example 443"]);
      services[0] = service("shop/app", { lists });
      networks[0] = network("shop_default", "default");
      expect(await lost(file), "on a bridge").toEqual(["pay.example 443"]);
    });
  });

  describe("of a list that won't be enforced", () => {
    const BOTH = { networks: ["shop_default", "proxy"] };
    const VPN = { netAdmin: true, hasPorts: true };
    const EGRESS = "labels: { weft.egress: internet }";
    const INGRESS = "labels: { weft.ingress: internet }";
    const warnings = async (file: string): Promise<string[]> =>
      (await weft("check shop -f -", file)).stderr.split("\n").filter((line) => line.includes("warning") && !line.includes("history"));

    it.each<[string, Partial<LayoutService>, Partial<LayoutNetwork>, string]>([
      [EGRESS, { networks: [], networkMode: "host" }, {}, "it has network_mode: host: remove that"],
      [`${EGRESS}, network_mode: host`, {}, {}, "it has network_mode: host: remove that"],
      [EGRESS, { networks: [], networkMode: "container", sharesWith: "shop/db" }, {}, "it uses the network of shop/db"],
      [`${EGRESS}, network_mode: "service:db"`, {}, {}, "it uses the network of shop/db"],
      [EGRESS, BOTH, {}, "proxy carries the traffic with its neighbours there past them"],
      [INGRESS, BOTH, { ipv6: true }, "proxy carries all IPv6 traffic"],
      [EGRESS, BOTH, { driver: "macvlan" }, "proxy carries its outbound traffic and its ports"],
      [INGRESS, { ...BOTH, preferredNetwork: "proxy" }, {}, "proxy carries its outbound traffic and its ports"],
      [EGRESS, { ...BOTH, preferredNetwork: "proxy" }, { ipv6: true }, "proxy carries the traffic with its neighbours"],
      [EGRESS, VPN, {}, 'add `weft.gateway: "true"` to the driver_opts of network shop_default'],
      [`${EGRESS}, cap_add: [NET_ADMIN], ports: ["80:80"]`, {}, {}, 'add `weft.gateway: "true"`'],
      [EGRESS, { hostAccess: "privileged" }, {}, "privileged makes it root on the host"],
      [`${EGRESS}, cap_add: [CAP_SYS_ADMIN]`, {}, {}, "SYS_ADMIN makes it root on the host"],
      [`${EGRESS}, volumes: ["/var/run/docker.sock:/s:ro"]`, {}, {}, "Docker's socket makes it root on the host"],
      [EGRESS, { audited: true }, {}, "it has the label weft.audit"],
      ['labels: { weft.egress: internet, weft.audit: "true" }', {}, {}, "it has the label weft.audit"],
      [`${INGRESS}, deploy: { ${EGRESS} }`, {}, {}, "the list in deploy.labels of app restricts nothing"],
    ])("warns for { %s } with %j and %j", async (settings, app, proxy, expected) => {
      services[0] = service("shop/app", app);
      networks[1] = network("proxy", "", proxy);
      expect(await warnings(fileWith(`app: { ${settings} }`))).toEqual([expect.stringContaining(expected)]);
    });

    it("warns of a sidecar's NET_ADMIN, but not once the network has the option", async () => {
      services = [service("shop/app", { hasPorts: true }), service("shop/db", { networks: [], sharesWith: "shop/app", netAdmin: true })];
      const file = (options: string): string => `services: { app: { ${EGRESS} } }\nnetworks: { default: { driver: weft, ${options} } }`;
      expect(await warnings(file(""))).toEqual([expect.stringContaining("won't start with its lists, because it has NET_ADMIN")]);
      expect(await warnings(file('driver_opts: { weft.gateway: "true" }'))).toEqual([]);
    });

    it("warns if the file moves the network back to a bridge", async () => {
      networks[0] = network("shop_default", "default", { driver: "weft" });
      const file = `services: { app: { ${EGRESS} } }\nnetworks: { default: { driver: bridge } }`;
      expect(await warnings(file)).toEqual([expect.stringContaining("isn't on a Weft network")]);
    });

    it("warns if a bridge is the only way out", async () => {
      services[0] = service("shop/app", BOTH);
      networks[0] = network("shop_default", "default", { internal: true });
      expect(await warnings(fileWith(`app: { ${EGRESS} }`))).toEqual([expect.stringContaining("shop/app won't start with weft.egress")]);
    });

    it("warns of a network's list on a bridge, or beside a network without one", async () => {
      const file = (driver: string): string => `networks: { default: { driver: ${driver}, driver_opts: { weft.egress: internet } } }`;
      expect(await warnings(file("bridge"))).toEqual([
        expect.stringContaining("would close or stop its containers, because its driver is bridge"),
      ]);
      services[0] = service("shop/app", BOTH);
      networks[1] = network("proxy", "", { driver: "weft" });
      expect(await warnings(file("weft"))).toEqual([expect.stringContaining("of shop_default doesn't restrict shop/app on proxy")]);
    });
  });

  it("warns of a list or an entry that would have no effect", async () => {
    const file = "services: { app: { labels: { weft.egress: dbb } } }";
    expect((await weft("check shop -f -", file)).stderr).toContain("isn't on a Weft network");
    expect((await weft("check shop -f -", `${file}\nnetworks: { default: { driver: weft } }`)).stderr).toContain(
      "has dbb, but no container",
    );
    expect((await weft("check blog")).stderr).toContain("no container of the Compose project blog");
  });
});
