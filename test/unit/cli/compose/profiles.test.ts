// Which profiles converting and its advice activate, and which containers count as a service's.
import { describe, expect, it } from "vitest";
import { deployedServices, deployLines } from "../../../../src/cli/compose/commands.ts";
import type { Resolved } from "../../../../src/cli/compose/compose.ts";
import type { Config, JobConfig } from "../../../../src/cli/compose/config.ts";
import { profilesFor } from "../../../../src/cli/compose/profiles.ts";
import { isService } from "../../../../src/cli/compose/project.ts";
import { profileOptions } from "../../../../src/cli/converting/active-profiles.ts";
import { container } from "../../../support/converting/answers.ts";

const NIGHTLY: JobConfig = { triggers: { schedule: [{ cron: "0 3 * * *" }] } };

const CONFIG: Config = {
  services: {
    web: { depends_on: { cache: { required: false } } },
    cache: { profiles: ["cache"] },
    admin: { profiles: ["cron", "tools"] },
    report: { profiles: ["cron"] },
    db: { profiles: ["data"] },
    api: { profiles: ["api"], depends_on: { db: { required: true } } },
    docs: { profiles: ["api"] },
    sidecar: { profiles: ["side"], network_mode: "service:cache" },
    shell: { profiles: ["debug"] },
  },
  jobs: {
    backup: { ...NIGHTLY, profiles: ["cron"] },
    seed: { profiles: ["debug"], triggers: {}, depends_on: { db: {} } },
  },
};

it.each([
  ["none for an optional dependency", "web", ""],
  ["the one without a scheduled job", "admin", "tools"],
  ["those of dependencies", "api", "api data"],
  ["those that an unused service of the same profile needs", "docs", "api data"],
  ["those that a manual job of the same profile needs", "shell", "data debug"],
  ["that of a namespace's owner", "sidecar", "cache side"],
])("activates %s", (_, service, profiles) => {
  expect(profilesFor(CONFIG, [service]).join(" ")).toBe(profiles);
});

describe("converting", () => {
  const optionsFor = (config: Config, services: readonly string[], profiles = ["--profile", "*"]): string =>
    profileOptions({ name: "shop" }, { config, profiles } as unknown as Resolved, services).join(" ");
  const ALWAYS: Config = { services: { web: {} }, jobs: { backup: NIGHTLY } };

  it("names only the profiles in use, and always overrides COMPOSE_PROFILES", () => {
    expect(optionsFor(CONFIG, ["web", "admin", "db"])).toBe("--profile data --profile tools");
    expect(optionsFor(CONFIG, ["web"])).toBe("--profile weft-no-profile");
  });

  it("refuses a scheduled job without a profile, or in a service's only one", () => {
    const refusal = /project shop stays as it is.*registering the scheduled job backup.*`profiles: \[jobs\]`/s;
    expect(() => optionsFor(ALWAYS, ["web"])).toThrow(refusal);
    expect(() => optionsFor(CONFIG, ["report"])).toThrow(refusal);
  });

  it("doesn't mind a job if it recreates nothing", () => {
    expect(optionsFor(ALWAYS, [])).toBe("");
  });

  it("counts each job that Compose has shown, if that couldn't read all profiles", () => {
    expect(() => optionsFor(CONFIG, ["admin"], [])).toThrow("scheduled job backup");
    expect(optionsFor({ services: CONFIG.services }, ["admin"], [])).toBe("");
  });
});

it("advises commands with the profiles that their services need", () => {
  const containers = [container("web"), container("admin"), container("api", { status: "exited" })];
  expect(deployLines("docker compose", deployedServices(CONFIG, containers), false)).toEqual([
    "docker compose --profile tools up -d --no-deps admin web",
    "docker compose --profile api --profile data up --no-start --no-deps api",
  ]);
});

it.each(["com.docker.compose.relay", "com.docker.compose.hook", "com.docker.job.id"])(
  "takes no container with %s for a service",
  (label) => {
    const plain = container("db");
    const helper = { ...plain, Config: { ...plain.Config, Labels: { ...plain.Config.Labels, [label]: "1" } } };
    expect([isService(plain, "shop"), isService(helper, "shop")]).toEqual([true, false]);
  },
);
