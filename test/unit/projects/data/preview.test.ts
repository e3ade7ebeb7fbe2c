// What the daemon says beforehand: to `weft project data`, and to `weft project convert --cluster`.
import { describe, expect, it } from "vitest";
import type { DataPreview } from "../../../../src/controller/views/project-data/preview.ts";
import type { PlannedService } from "../../../../src/projects/data/mounts.ts";
import { told } from "../../../support/projects/id-stories.ts";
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
    ["a waits", "one", "db app", "member", "app stateless, db owner", "b>b"],
    ["a up db app", "one", "db app", "member", "app stateless, db spare", "a>a b>a"],
    ["a up db app", "one", "app", "member", "app stateless, db remote", "a>a b>a"],
    ["a up db:copies app", "one", "db:copies app", "member", "app stateless, db copy", "a>a b b>a b"],
    ["a up db app, b id two", "two", "db app", "other", "app own, db own", "a>a b>b"],
    ["a up db app:site", "one", "db app:other", "waiting", "app own, db own", "a>a b>b"],
  ])("after %s, with the id %s: b up %s", async (before, id, words, membership, roles, databases) => {
    const story = await told(before);
    const preview = previewOnB(story, [id], words.split(" ").map(planned));
    expect(preview.membership).toBe(membership);
    expect(rolesIn(preview)).toBe(roles);
    await story.tell(`b up ${words}`);
    expect(story.databases()).toBe(databases);
  });

  it("counts a read-only mount of what another container of the host writes", async () => {
    const story = await told("a up app");
    const web = { ...planned("blog"), mounts: [{ ...ROWS, readOnly: true }] };
    expect(previewOnB(story, ["one"], [web]).services[0]!.dataPaths).toEqual([]);
    expect(previewOnB(story, ["one"], [web], [planned("db")]).services[0]!.dataPaths).toEqual(["/data"]);
  });

  it("gives a sidecar the role of the service whose network it uses", async () => {
    const story = await told("a up db app");
    const sidecar = { ...planned("api"), spans: false, sharesWith: "db" };
    expect(rolesIn(previewOnB(story, ["one"], [planned("db"), sidecar]))).toBe("api spare, db spare");
  });

  it("knows that a member stays one with a new domain, and doesn't start with it after `down`", async () => {
    const story = await told("a up db app:site, b up db app:site");
    const services = [planned("db"), planned("app:other")];
    expect(rolesIn(previewOnB(story, ["one"], services))).toBe("app stateless, db spare");
    await story.tell("b down");
    expect(previewOnB(story, ["one"], services).explanation).toContain("Its containers wouldn't start");
  });

  it("refuses two ids", async () => {
    const story = await told("a up app");
    expect(() => previewOnB(story, ["one", "two"], [planned("app")])).toThrow(/one.*two/);
  });
});

describe("a conversion", () => {
  const checkOn = (story: DataStory, host: string) => story.at(host).on.controller.projects.checkId("shop");

  it("may make up an id on the owner's host only", async () => {
    const story = await told("a up db app, b up app", { withId: "" });
    expect(checkOn(story, "a")).toEqual({});
    expect(checkOn(story, "b").whyNone).toContain("its data is on a");
  });

  it("reuses the id on a member, and doesn't give it to a host that has never run the project", async () => {
    const story = await told("a up db app, b up app, a id one", { withId: "" });
    expect(checkOn(story, "b")).toEqual({ id: "one" });
    expect(checkOn(story, "c").whyNone).toContain("the cluster already has a project shop");
  });

  it("is refused while two copies of the data are in use", async () => {
    const story = await told("a up db app, b up db app", { withId: "" });
    expect(checkOn(story, "a").refusal).toContain("more than one copy of db is in use");
  });
});
