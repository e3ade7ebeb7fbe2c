// What a conversion and --undo write into a project's files, and the file that it leaves while it runs.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { parse } from "yaml";
import type { Compose, Source } from "../../../../src/cli/compose/compose.ts";
import { BRIDGE, type Config } from "../../../../src/cli/compose/config.ts";
import { writeDraft } from "../../../../src/cli/compose/drafts.ts";
import type { Setting } from "../../../../src/cli/compose/editing/set.ts";
import { exists, readText, writeText } from "../../../../src/cli/compose/files.ts";
import type { Invocation } from "../../../../src/cli/compose/invocation.ts";
import { panelOf } from "../../../../src/cli/compose/project.ts";
import { PLACEHOLDER, targetAt } from "../../../../src/cli/compose/targets.ts";
import { type Drafting, draftChange, NoConsent } from "../../../../src/cli/converting/drivers/drafting.ts";
import type { FileEdits } from "../../../../src/cli/converting/drivers/edits.ts";
import { idSetting, masqueradeSetting } from "../../../../src/cli/converting/drivers/settings.ts";
import { readPlan } from "../../../../src/cli/converting/plan.ts";
import { container } from "../../../support/converting/answers.ts";
import { temporaryFolder } from "../../../support/folders.ts";

it("recognises panels by their folders", () => {
  const folders = ["/data/compose/12", "/var/lib/casaos/apps/wiki", "/opt/stacks/wiki", "/data/compose/wiki"];
  const panels = folders.map((folder) =>
    panelOf({ name: "shop", containers: [container("web", { labels: { "project.working_dir": folder } })], others: [], networks: [] }),
  );
  expect(panels).toEqual(["Portainer", "CasaOS", null, null]);
});

describe("the files", () => {
  const WEFT = { driver: "weft", ipam: "default" };
  const CLUSTER = { driver: "weft", ipam: "weft" };
  const MAIN = "services:\n  web: {}\n";
  let main: string;
  let override: string;
  let edits: readonly FileEdits[];

  beforeEach(() => {
    const folder = temporaryFolder();
    main = join(folder, "compose.yaml");
    override = join(folder, "compose.override.yaml");
    writeFileSync(main, MAIN);
    edits = [];
  });

  /** A Compose that only merges networks, and resolves no variable but one for the driver. */
  function configOf(sources: readonly Source[]): Config {
    const networks: Record<string, object> = {};
    for (const one of sources) {
      const text = (typeof one === "string" ? readFileSync(one, "utf8") : one.text).replace(`\${NET:-bridge}`, "bridge");
      for (const [key, defined] of Object.entries(parse(text, { merge: true })?.networks ?? {}))
        networks[key] = { ...networks[key], ...(defined as object) };
    }
    return { services: { web: {} }, networks };
  }

  async function change(
    paths: readonly string[],
    key: string,
    drivers = WEFT,
    more: Partial<Drafting> = {},
    needsConsent = false,
  ): Promise<Config> {
    const invocation: Invocation = { name: "shop", folder: "", files: [main, override].filter(exists), envFiles: [], chosenBy: "default" };
    const compose = { invocation, config: async (sources: Source[]) => ({ config: configOf(sources) }) } as unknown as Compose;
    const targets = await Promise.all(paths.map(async (path) => ({ ...(await targetAt(path, invocation, {})), needsConsent })));
    const changed = await draftChange({
      resolved: { compose, config: configOf(invocation.files), profiles: [], services: ["web"] },
      targets,
      wanted: new Map([[key, drivers]]),
      settings: [],
      optional: drivers === BRIDGE ? [] : [masqueradeSetting(key)],
      unmasqueraded: [],
      edits,
      mayEdit: async () => false,
      ...more,
    });
    writeDraft(changed);
    edits = changed.edits;
    return changed.config;
  }

  it.each([
    ["", "default"],
    ["\ufeff# mine\r\nservices:\r\n    web:\r\n        user: 022 # octal", "default"],
    ["networks:\n  back:\n    internal: true\n", "back"],
    ["networks: { back: {} }\n", "back"],
    ["networks:\n  default: ~ # usual\n", "default"],
    [`networks:\n  default:\n    driver: \${NET:-bridge} # overlay in production\n`, "default"],
    ['{"networks": {"default": {}}}', "default"],
  ])("%j gets the driver for %s, and has the same bytes after --cluster and --undo", async (text, key) => {
    writeFileSync(override, text);
    expect((await change([override], key)).networks?.[key]).toMatchObject({
      driver: "weft",
      driver_opts: { "weft.ports.masquerade": "true" },
    });
    expect((await change([override], key, CLUSTER)).networks?.[key]?.ipam?.driver).toBe("weft");
    await change([override], key, BRIDGE);
    expect(readText(override)).toBe(text);
    expect(readText(main)).toBe(MAIN);
  });

  describe("with the id and the label that 0.7.0 wrote", () => {
    const ID_COMMENT = "The same on all hosts. A staging copy needs another id.";
    const ID: Setting = [["networks", "default", "labels", "weft-project-id"], "k3", ID_COMMENT];
    const COPIES = ["services", "web", "labels", "weft.copies"];
    const WITH_ID: Partial<Drafting> = { settings: [ID, [COPIES, "false", "Only needed by Weft 0.6. Change it here to get real copies."]] };
    const BLOCK = "services:\n  web:\n    image: nginx\n";
    const FLOW = "services:\r\n  web: { image: nginx } # mine\r\nnetworks: { default: { labels: { a: b } } }\r\n";

    it.each([
      [BLOCK, true],
      [BLOCK, false],
      [FLOW, true],
      [FLOW, false],
    ])("%j has the same bytes after --undo, with a record: %s", async (text, hasRecord) => {
      writeFileSync(main, text);
      await change([main], "default");
      await change([main], "default", CLUSTER, WITH_ID);
      expect(readText(main)).toContain("# The same on all hosts.");
      expect(readText(main)).toContain("# Only needed by Weft 0.6.");
      if (!hasRecord) edits = [];
      await change([main], "default", BRIDGE);
      expect(readText(main)).toBe(text);
    });

    it.each([true, false])("lose both steps if the id came later, with a record of the first: %s", async (hasRecord) => {
      await change([override], "default", CLUSTER, { settings: [[COPIES, "false"]] });
      if (!hasRecord) edits = [];
      await change([override], "default", CLUSTER, { settings: [ID], optional: [] });
      expect(readText(override)).toContain(`weft-project-id: k3 # ${ID_COMMENT}`);
      await change([override], "default", BRIDGE);
      expect(readText(override)).toBe(PLACEHOLDER);
    });

    it("keep an id that the user had typed before", async () => {
      const text = `${MAIN}networks: { default: { labels: { weft-project-id: mine } } }\n`;
      writeFileSync(main, text);
      await change([main], "default", CLUSTER, { settings: [idSetting("default", "mine")] });
      await change([main], "default", BRIDGE);
      expect(readText(main)).toBe(text);
    });
  });

  it("keep what the user has added since, and get the user's own driver back", async () => {
    const text = `${MAIN}networks:\n  default:\n    driver: \${NET:-bridge} # mine\n`;
    writeFileSync(main, text);
    await change([main], "default");
    writeFileSync(main, `# Later.\n${readText(main)}    internal: true\n`);
    await change([main], "default", BRIDGE);
    expect(readText(main)).toBe(`# Later.\n${text}    internal: true\n`);
  });

  it.each([true, false])("keep a new override without settings, with a record: %s", async (hasRecord) => {
    await change([override], "default");
    if (!hasRecord) edits = [];
    await change([main, override], "default", BRIDGE);
    expect(readText(override)).toBe(PLACEHOLDER);
    expect(readText(main)).toBe(MAIN);
  });

  it("get an override beside a main file that isn't UTF-8, and lose its lines again", async () => {
    writeFileSync(main, Buffer.from(`# caf\xe9\n${MAIN}`, "latin1"));
    await change([main, override], "default");
    await change([main, override], "default", BRIDGE);
    expect(readText(override)).toBe(PLACEHOLDER);
  });

  it("get the driver in the main file although the override has it, and lose it in both", async () => {
    writeFileSync(override, "networks:\n  default:\n    driver: weft\n");
    await change([main, override], "default");
    expect(configOf([main]).networks?.default?.driver).toBe("weft");
    await change([main, override], "default", BRIDGE);
    expect(readText(main)).toBe(MAIN);
    expect(readText(override)).toBe(PLACEHOLDER);
  });

  it("lose Weft's weft.ports.masquerade if the cluster rules it out", async () => {
    await change([main], "default");
    const config = await change([main], "default", CLUSTER, { optional: [], unmasqueraded: ["default"] });
    expect(config.networks).toEqual({ default: { driver: "weft", ipam: { driver: "weft" } } });
    await change([main], "default", BRIDGE);
    expect(readText(main)).toBe(MAIN);
  });

  it("get an override where an anchor would change other networks too, and are refused without one", async () => {
    const text = `${MAIN}networks: { a: &n { internal: true }, b: *n }`;
    writeFileSync(main, text);
    await expect(change([main], "a")).rejects.toThrow("has the anchor &n");
    expect((await change([main, override], "a")).networks?.b).toEqual({ internal: true });
    expect(readText(main)).toBe(text);
  });

  it("stay without consent, which is only needed if the driver is missing", async () => {
    await expect(change([main], "default", WEFT, {}, true)).rejects.toThrow(NoConsent);
    const text = `${MAIN}networks: { default: { driver: weft } }`;
    writeFileSync(main, text);
    await change([main], "default", WEFT, {}, true);
    await expect(change([main], "default", BRIDGE, {}, true)).rejects.toThrow(NoConsent);
    expect(readText(main)).toBe(text);
    expect(readdirSync(join(main, ".."))).toEqual(["compose.yaml"]);
  });

  it("are restored to the byte, and refused if that isn't possible", () => {
    const bytes = Buffer.from("\ufeffservices: {}\r\n");
    writeFileSync(override, bytes);
    const found = readText(override);
    writeText(override, "networks: {}\n", override);
    writeText(override, found, override);
    expect(readFileSync(override)).toEqual(bytes);
    writeFileSync(override, Buffer.from("# caf\xe9", "latin1"));
    expect(() => readText(override)).toThrow("is not UTF-8");
  });
});

describe("the plan", () => {
  it("takes a damaged one for an interrupted conversion, and not for none", () => {
    const path = join(temporaryFolder(), "plan.json");
    expect(readPlan(path)).toBeNull();
    writeFileSync(path, '{"format": 1');
    expect(() => readPlan(path)).toThrow("an interrupted conversion has left");
  });

  it("reads one of 0.7.0, which has an id", () => {
    const path = join(temporaryFolder(), "plan.json");
    const drivers = { driver: "weft", ipam: "weft" };
    const network = { id: "1", key: "default", name: "shop_default", from: drivers, to: drivers, subnets: [], changes: [] };
    const side = (text: string): object => ({ files: ["/a"], texts: { "/a": text }, previous: null, conversion: null });
    const kept = { format: 2, goal: "cluster", digest: "d", keepsClosed: true, containers: [], guests: [], found: { "/a": "old" } };
    const plan = { ...kept, to: side("new"), from: side("old") };
    const networks = [{ ...network, idChange: "the label weft-project-id: not set -> k3" }];
    writeFileSync(path, JSON.stringify({ ...plan, networks, identity: { id: "k3", whyNone: "", otherId: "" } }));
    expect(readPlan(path)).toEqual({ ...plan, networks: [network] });
  });

  it("reads one of 0.6.0", () => {
    const path = join(temporaryFolder(), "plan.json");
    const network = { id: "1", key: "default", name: "shop_default", from: BRIDGE, to: { driver: "weft", ipam: "default" }, subnets: [] };
    const texts = { found: null, to: "new", from: null };
    writeFileSync(
      path,
      JSON.stringify({ format: 1, goal: "weft", files: ["/a", "/b"], texts, digest: "d", networks: [network], containers: [], guests: [] }),
    );
    expect(readPlan(path)).toMatchObject({
      found: { "/b": null },
      to: { files: ["/a", "/b"], texts: { "/b": "new" } },
      from: { files: ["/a"], texts: { "/b": null } },
      networks: [network],
    });
  });
});
