// The phases of a container's start, and the next action in each. test/sim/dockerd.test.ts runs them against a simulated Docker.
import { describe, expect, it } from "vitest";
import {
  type Action,
  awaitsLabels,
  type Cause,
  nextAction,
  type Phase,
  type Progress,
  progressOf,
  type Start,
  startIn,
} from "../../../../src/docker/gateway/phases.ts";
import type { StoredContainer } from "../../../../src/docker/mirror/files/container.ts";
import type { DockerEndpoint } from "../../../../src/docker/records.ts";
import { startingOn, storedEndpoint, storedNetwork } from "../../../support/docker/docker-places.ts";

const PATH = "/run/docker/netns/0123456789ab";
const JOINED: DockerEndpoint = { networkId: "n", ipv4: "10.0.0.2", ipv6: "", mac: "", interfaceName: "", joined: PATH, stopSignal: null };

const startOf = (endpoints: readonly Partial<DockerEndpoint>[]): Start =>
  startIn({ endpointsIn: () => endpoints.map((fields, at) => [`e${at}`, { ...JOINED, ...fields }] as const) }, PATH);

describe("a start", () => {
  it.each<[Partial<DockerEndpoint>[], Phase]>([
    [[], "ended"],
    [[{ held: "wf0" }], "held"],
    [[{ isClosed: true }], "closed"],
    [[{}], "joined"],
    [[{ arranged: "a" }], "arranged"],
    // It was opened without Docker's files.
    [[{ arranged: "" }], "arranged"],
    [[{ isClosed: true }, { held: "wf1" }], "held"],
    [[{ arranged: "a" }, { isClosed: true }], "closed"],
    [[{ arranged: "a" }, {}], "joined"],
  ])("with the endpoints %j is %s", (endpoints, phase) => {
    expect(startOf(endpoints).phase).toBe(phase);
  });

  it.each<[Partial<DockerEndpoint>[], boolean]>([
    [[{ path: "stub", arranged: "a" }], true],
    [[{ path: "gateway", isClosed: true }], true],
    [[{ path: "gateway", held: "wf0" }], true],
    [[{ path: "gateway" }], false],
    [[{ path: "gateway", isClosed: true, awaitsLists: true }], false],
  ])("with the endpoints %j needs arranging: %s", (endpoints, needsArranging) => {
    expect(startOf(endpoints).needsArranging).toBe(needsArranging);
  });

  it("awaits its lists while any endpoint does, even if it is arranged", () => {
    expect(startOf([{ arranged: "a" }, { arranged: "a", awaitsLists: true }])).toMatchObject({ phase: "arranged", awaitsLists: true });
    expect(startOf([{}]).awaitsLists).toBe(false);
  });

  it("awaits its labels until Docker's API has told the stop signal", () => {
    expect([JOINED, { ...JOINED, stopSignal: "SIGTERM" }, undefined].map(awaitsLabels)).toEqual([true, false, false]);
  });
});

describe("Docker's progress", () => {
  const front = storedNetwork("front");
  const own = storedEndpoint(front, { needsGatewayBridge: true });
  const stub = storedEndpoint(storedNetwork("docker_gwbridge"), { isOnGatewayBridge: true, hasPorts: true });
  const bound = { ...stub, bound: [{ Proto: 6, Port: 80, HostPort: 8080 }] };

  it.each<[string, Partial<StoredContainer> | null, boolean, Progress]>([
    ["without files", null, true, "unreadable"],
    ["before the endpoint is stored", {}, true, "connecting"],
    ["before the stub is", { endpoints: [own] }, true, "connecting"],
    ["before the ports are", { endpoints: [own, stub] }, true, "binding"],
    ["before the namespace exists", { endpoints: [own, bound] }, false, "starting"],
    ["with a program", { endpoints: [own, bound], isStarting: false }, true, "running"],
    ["after the program", { endpoints: [own, bound], isStarting: false }, false, "gone"],
  ])("%s", (_, fields, hasNamespace, progress) => {
    expect(progressOf({ ids: [own.id] }, fields && { ...startingOn([front]), ...fields }, hasNamespace)).toBe(progress);
  });
});

describe("the next action", () => {
  interface Rest {
    readonly hasStub?: boolean;
    readonly hasThread?: boolean;
    /** The last arrangement had the inputs "old". */
    readonly inputs?: string | null;
  }
  const actionIn = (phase: Phase, progress: Progress, cause: Cause, { hasStub = false, hasThread = false, inputs = "new" }: Rest): Action =>
    nextAction({ phase, hasStub, inputs: ["old"] }, { cause, progress, hasThread, inputs: () => inputs });

  it.each<[Phase, Progress, Cause, Rest, Action]>([
    ["held", "connecting", "finished", {}, "wait"],
    ["held", "binding", "look", {}, "wait"],
    ["held", "binding", "finished", {}, "arrange-later"],
    ["held", "starting", "look", {}, "arrange-later"],
    ["held", "starting", "look", { hasThread: true }, "wait"],
    ["held", "running", "finished", { hasThread: true }, "defer"],
    ["held", "starting", "look", { inputs: null }, "publish"],
    ["held", "running", "look", {}, "arrange"],
    ["closed", "binding", "look", {}, "wait"],
    ["closed", "binding", "finished", {}, "arrange"],
    ["closed", "starting", "look", {}, "arrange"],
    ["closed", "running", "look", {}, "arrange"],
    ["closed", "running", "finished", { inputs: "old" }, "publish"],
    ["closed", "gone", "finished", {}, "wait"],
    ["closed", "unreadable", "finished", {}, "fail"],
    ["closed", "unreadable", "listed", {}, "open"],
    ["closed", "unreadable", "listed", { hasStub: true }, "fail"],
    ["closed", "running", "listed", {}, "arrange"],
    ["joined", "starting", "finished", {}, "publish"],
    ["joined", "running", "look", {}, "arrange"],
    ["arranged", "running", "look", { inputs: "old" }, "publish"],
    ["arranged", "running", "look", { inputs: null }, "publish"],
    ["arranged", "running", "finished", {}, "arrange"],
    ["arranged", "connecting", "finished", {}, "wait"],
    ["ended", "running", "finished", {}, "wait"],
    ["ended", "unreadable", "listed", {}, "wait"],
  ])("of a start that is %s, while Docker is %s, for the cause %s and with %j, is %s", (phase, progress, cause, rest, action) => {
    expect(actionIn(phase, progress, cause, rest)).toBe(action);
  });

  it("never opens a container with a stub before Docker's files show all of its endpoints", () => {
    for (const phase of ["held", "closed"] as const)
      for (const progress of ["unreadable", "connecting", "gone"] as const)
        for (const cause of ["look", "finished", "listed"] as const)
          for (const inputs of ["old", "new", null])
            expect(["wait", "fail"]).toContain(actionIn(phase, progress, cause, { hasStub: true, inputs }));
  });
});
