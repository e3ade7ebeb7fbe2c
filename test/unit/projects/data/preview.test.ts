// What the daemon says beforehand: to `weft project data`, and to `weft project share`.
import { describe, expect, it } from "vitest";
import type { SharePreview } from "../../../../src/controller/views/project-data/choices.ts";
import type { DataPreview } from "../../../../src/controller/views/project-data/preview.ts";
import type { PlannedService } from "../../../../src/projects/data/mounts.ts";
import { told, toldOfMembers } from "../../../support/projects/stories.ts";
import { type DataStory, labelsIn, serviceIn } from "../../../support/sim/data-stories.ts";

const ROWS = { type: "volume", source: "rows", target: "/data", readOnly: false, volumeOptions: {} };

function planned(word: string): PlannedService {
  const labels = labelsIn(word);
  const mounts = labels.volume === undefined ? [] : [ROWS];
  return { name: serviceIn(word), labels, mounts, spans: true, sharesWith: "", externalNetworks: [] };
}

function previewOnB(story: DataStory, ids: string[], services: PlannedService[], otherServices: PlannedService[] = []): DataPreview {
  return story.at("b").on.controller.projects.previewData({ name: "shop", ids, services, otherServices, folder: "/srv/shop" });
}

const rolesIn = ({ services }: DataPreview): string => services.map(({ name, role }) => `${name} ${role}`).join(", ");

describe("the preview tells what the start then does", () => {
  it.each([
    ["a waits", "", "db app", "member", "app stateless, db owner", "b>b"],
    ["a up db app, b share", "", "db app", "member", "app stateless, db spare", "a>a b>a"],
    ["a up db app, b share", "", "app", "member", "app stateless, db remote", "a>a b>a"],
    ["a up db:copies app, b share", "", "db:copies app", "member", "app stateless, db copy", "a>a b b>a b"],
    ["a up db app:site, b share", "", "db app:other", "member", "app stateless, db spare", "a>a b>a"],
    ["a up db app, b id two", "two", "db app", "other", "app own, db own", "a>a b>b"],
    ["a up db app, b separate", "", "db app", "separate", "app own, db own", "a>a b>b"],
  ])("after %s, with the id '%s': b up %s", async (before, id, words, membership, roles, databases) => {
    const story = await told(before);
    const preview = previewOnB(story, [id], words.split(" ").map(planned));
    expect([preview.membership, rolesIn(preview)]).toEqual([membership, roles]);
    await story.tell(`b up ${words}`);
    expect(story.databases()).toBe(databases);
  });

  it.each([
    ["a up db app", ""],
    ["a id one, b id one, a up db app", "one"],
    ["a up db app, b share, b id two", "two"],
  ])("after %s, it has the error of the start", async (before, id) => {
    const story = await told(before);
    const { membership, explanation } = previewOnB(story, [id], [planned("app")]);
    const error = await story.tell("b up app").catch(({ message }: Error) => message);
    expect([membership, explanation]).toEqual(["waiting", `It wouldn't start on the cluster's networks: ${error}.`]);
  });

  it("knows that a project from before the join keeps running on its own network", async () => {
    const story = await told("a up db app, b up db app, b join", "a");
    const preview = previewOnB(story, [], [planned("db"), planned("app")]);
    expect([preview.membership, rolesIn(preview)]).toEqual(["waiting", "app own, db own"]);
    expect(preview.explanation).toMatch(/^It would stay on this host.*`weft project share shop`.*`weft project separate shop`/);
    await story.tell("b up db app api");
    expect(story.databases()).toBe("a>a b>b");
  });

  it("counts a read-only mount of what another container of the host writes", async () => {
    const story = await told("a up app");
    const web = { ...planned("blog"), mounts: [{ ...ROWS, readOnly: true }] };
    expect(previewOnB(story, [], [web]).services[0]!.dataPaths).toEqual([]);
    expect(previewOnB(story, [], [web], [planned("db")]).services[0]!.dataPaths).toEqual(["/data"]);
  });

  it("gives a sidecar the role of the service whose network it uses", async () => {
    const story = await toldOfMembers("a up db app");
    const sidecar = { ...planned("api"), spans: false, sharesWith: "db" };
    expect(rolesIn(previewOnB(story, [], [planned("db"), sidecar]))).toBe("api spare, db spare");
  });

  it("refuses two ids", async () => {
    const story = await told("a up app");
    expect(() => previewOnB(story, ["one", "two"], [planned("app")])).toThrow(/one.*two/);
  });
});

describe("the preview of `share`", () => {
  const shareOnB = (story: DataStory, name = "shop"): SharePreview => story.at("b").on.controller.projects.previewShare(name);
  const [UNUSED, SPARE] = ["/data", ""].map((unusedPath) => [{ service: "db", owner: "a", unusedPath }]);
  const WAITING = { membership: "waiting", hosts: ["a"], spares: SPARE, hostOnlyNetworks: [] };

  it.each([
    ["a new host", "b join", WAITING],
    ["a copy from before the join", "b up db app, b join", { ...WAITING, spares: UNUSED, hostOnlyNetworks: ["shop_default"] }],
    ["a copy on Docker's bridge", "b join, b bridge db app", { ...WAITING, spares: UNUSED }],
    ["a member, whose spare is unused already", "b join, b share, b up db app", { ...WAITING, membership: "member" }],
    ["the owner", "b join, a stop db, a move shop b", { ...WAITING, membership: "member", spares: [] }],
    ["a host outside the cluster", "b up db app", { membership: "local", hosts: [], spares: [], hostOnlyNetworks: [] }],
    [
      "a separate copy",
      "b join, b separate, b up db app",
      { ...WAITING, membership: "separate", spares: UNUSED, hostOnlyNetworks: ["shop_default"] },
    ],
  ])("for %s", async (_, steps, expected) => {
    const story = await told(`a up db app, ${steps}`, "a");
    expect(shareOnB(story)).toEqual(expected);
  });

  it("counts the volumes of a refused container, which may be older than it, and chooses nothing", async () => {
    const story = await told("a up db app");
    await expect(story.tell("b up db app")).rejects.toThrow("once you choose");
    expect(shareOnB(story)).toEqual({ ...WAITING, spares: UNUSED });
    await expect(story.tell("b up db app")).rejects.toThrow("once you choose");
  });

  it.each([
    ["db:copies", []],
    ["db", UNUSED],
  ])("only has no spare if both hosts ask for copies, with %s here", async (word, spares) => {
    const story = await told(`a up db:copies app, b separate, b up ${word} app`);
    expect(shareOnB(story).spares).toEqual(spares);
  });

  it("names no owner that has left the cluster", async () => {
    const story = await told("c up db app, c crash, a expel c", "a b c");
    expect(shareOnB(story)).toEqual({ ...WAITING, hosts: [], spares: [{ service: "db", owner: "", unusedPath: "" }] });
  });

  it("refuses what `share` refuses", async () => {
    const story = await told("a id one, b id two, a up db app, b up app");
    expect(() => shareOnB(story)).toThrow("it is another project");
    expect(() => shareOnB(story, "Shop")).toThrow("invalid project name");
    expect(shareOnB(story, "shoe")).toEqual({ membership: "member", hosts: [], spares: [], hostOnlyNetworks: [] });
  });
});
