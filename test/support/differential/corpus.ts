// The cases of the differential test: Compose files for Docker's bridge, in test/fixtures/compose. Each file there maps names to cases.
// Every service runs the server of probe.c, so it needs no image.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { ROOT } from "../../../src/base/paths.ts";
import { EDITION } from "../packages/partners.ts";

export const IMAGE = "probe";
export const GROUPS = ["apps", "host", "options", "routers", "daemon", "defaults", "events"] as const;
export type Group = (typeof GROUPS)[number];

/** The major version that the tests run with. */
export const DOCKER = process.env.WEFT_TEST_DOCKER === "moby" ? 29 : EDITION === "newest" ? 28 : 20;

export interface Service {
  readonly network_mode?: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly [key: string]: unknown;
}

export interface Network {
  /** Absent: the driver under test. */
  readonly driver?: string;
  /** Then `driver` only tells the test which one `before` uses. */
  readonly external?: boolean;
  readonly internal?: boolean;
  readonly driver_opts?: Readonly<Record<string, string | number>>;
  readonly [key: string]: unknown;
}

/** Commands run on the host, and may use $DRIVER, $COMPOSE, `inside SERVICE COMMAND...` and `ask SERVICE QUESTION...` (probe.c). */
export interface Case {
  readonly name: string;
  readonly services: Readonly<Record<string, Service>>;
  readonly networks?: Readonly<Record<string, Network>>;
  /** The oldest Docker that has its constructs. */
  readonly since?: number;
  /** dockerd's flags, which are the same as the settings of daemon.json. */
  readonly dockerd?: readonly string[];
  /** More that each container tries: NAME is looked up, and NAME:PORT is visited. */
  readonly names?: readonly string[];
  /** Commands before `up`, after `up`, and after `down`. */
  readonly before?: string;
  readonly started?: string;
  readonly after?: string;
  /** Commands that replace or restart containers after `up`. */
  readonly changes?: string;
  /** Whether dockerd restarts after `up`. */
  readonly restartsDocker?: boolean;
  /** Commands that run last, in turn. Their output is compared. */
  readonly steps?: Readonly<Record<string, string>>;
}

/** All cases of a file, for any Docker. */
export function casesOf(group: Group): Case[] {
  const text = readFileSync(join(ROOT, "test/fixtures/compose", `${group}.yml`), "utf8");
  return Object.entries(parse(text, { merge: true }) as Record<string, Omit<Case, "name">>).map(([name, one]) => ({ name, ...one }));
}

/** Servers that share a network namespace with another need their own ports. */
export const portOf = ({ network_mode: mode = "" }: Service): number => (mode === "host" ? 9080 : mode.startsWith("service:") ? 82 : 80);

/** The Compose file of a case. Only the networks' driver differs between the two sides. */
export function composeFile({ services, networks = { default: {} } }: Case, driver: string): string {
  const service = (name: string, keys: Service): object => ({
    ...{ image: IMAGE, ...keys },
    environment: { NAME: name, PORT: String(portOf(keys)), ...keys.environment },
  });
  return JSON.stringify({
    services: Object.fromEntries(Object.entries(services).map(([name, keys]) => [name, service(name, keys)])),
    networks: Object.fromEntries(
      Object.entries(networks).map(([name, keys]) => [
        name,
        keys.external ? { external: true, name: keys.name ?? name } : { driver, ...keys },
      ]),
    ),
  });
}
