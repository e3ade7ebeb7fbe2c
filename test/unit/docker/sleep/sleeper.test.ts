// Which container keeps a network in use, and which sleeping ones Weft wakes before a prune can harm them.
import { expect, it } from "vitest";
import type { Listed } from "../../../../src/docker/mirror/answers.ts";
import { DockerSleeper, type DockerSleeperOptions } from "../../../../src/docker/sleep/sleeper.ts";
import type { SandboxRecord } from "../../../../src/records/records.ts";

type Container = Listed & { readonly isAsleep?: boolean };

const ANONYMOUS = { Type: "volume", Name: "a".repeat(64), Source: "/volume", Destination: "/data", RW: true };
const ONE_OFF = { Labels: { "com.docker.compose.oneoff": "True" } };
const on = (...names: string[]): Partial<Listed> => ({
  NetworkSettings: { Networks: Object.fromEntries(names.map((name) => [name, { NetworkID: name }])) },
});

function container(Id: string, state: string, more: Partial<Listed> = {}): Container {
  const Labels = { "com.docker.compose.project": "shop" };
  return { Id, State: state === "asleep" ? "exited" : state, isAsleep: state === "asleep", Labels, ...on("front"), ...more };
}

/** Docker's files, which say how each container has ended. */
const FILES = {
  findRoot: () => ({ text: (id: string) => JSON.stringify({ HasBeenManuallyStopped: id !== "crashed", State: { ExitCode: 1 } }) }),
};

function sleeperAmong(containers: readonly Container[]) {
  const woken: string[] = [];
  const asleep = containers.filter(({ isAsleep }) => isAsleep);
  const placeholders = asleep.map(({ Id: id }) => ({ id, asleep: { container: { engine: "docker", id } } }));
  const sleep = { placeholders: () => placeholders, wake: async (id: string) => woken.push(id) };
  const snapshot = { installation: "", containers, networks: ["front", "back"].map((Id) => ({ Id, Name: Id, Driver: "weft" })) };
  const sleeper = new DockerSleeper({ docker: { snapshot, files: FILES }, host: { sleep } } as unknown as DockerSleeperOptions);
  return { sleeper, snapshot, woken };
}

it.each<[string, Container[], string | undefined]>([
  ["no neighbour", [], "front"],
  ["a neighbour on only one of its networks", [container("db", "running")], "back"],
  ["a neighbour on both", [container("db", "running", on("front", "back"))], undefined],
  ["a paused neighbour", [container("db", "paused", on("front", "back"))], undefined],
  ["a stopped neighbour", [container("db", "exited", on("front", "back"))], "front"],
  ["a neighbour that Weft is stopping", [{ ...container("db", "running", on("front", "back")), isAsleep: true }], "front"],
  ["a job of `docker compose run`", [container("job", "running", { ...on("front", "back"), ...ONE_OFF })], "front"],
])("names the network that a container keeps in use with %s", (_, others, network) => {
  const { sleeper } = sleeperAmong([container("web", "running", on("bridge", "front", "back")), ...others]);
  expect(sleeper.keptNetwork({ container: { id: "web" } } as SandboxRecord, () => false)).toBe(network);
});

const [WEB, DB] = [container("web", "asleep"), container("db", "asleep", { Mounts: [ANONYMOUS] })];

it.each<[string, Container[], string[]]>([
  ["none beside a running container", [WEB, container("app", "running")], []],
  ["one on each unused network", [WEB, container("api", "asleep"), container("job", "asleep", on("back"))], ["web", "job"]],
  ["one with an anonymous volume", [DB, container("app", "running")], ["db"]],
  ["only that one, if it also keeps the network", [WEB, DB], ["db"]],
  ["none with an anonymous cache", [{ ...DB, Mounts: [{ ...ANONYMOUS, Destination: "/var/cache" }] }, container("app", "running")], []],
  ["one whose neighbour has crashed", [WEB, container("crashed", "exited")], ["web"]],
  ["one whose neighbour of another project was stopped", [WEB, container("proxy", "exited", { Labels: {} })], ["web"]],
  ["none of a project that a user has stopped", [WEB, DB, container("app", "exited")], []],
  ["none whose network is gone", [container("web", "asleep", on("front", "pruned"))], []],
])("wakes %s", (_, containers, expected) => {
  const { sleeper, snapshot, woken } = sleeperAmong(containers);
  sleeper.wakeEndangered(snapshot);
  expect(woken).toEqual(expected);
});
