// Who owns a database after the manager has gone back to a backup or a snapshot that is older than the last move.
import { describe, expect, it } from "vitest";
import { idOf, ownerOf, toldOfMembers } from "../../../support/projects/stories.ts";
import { sample } from "../../../support/sample.ts";
import type { DataStory } from "../../../support/sim/data-stories.ts";

const SITE = "a up db app:site, b up db app:site";
const MOVE = "a stop db, a move shop/db b";
/** The new manager is another host than the lost one, so it has to choose. */
const RESTORE = "a reinstall, a restore, a share";

const told = (steps: string, joined = "a b c"): Promise<DataStory> => toldOfMembers(steps, joined);

describe("a living server's newer move beats the backup", () => {
  it.each(
    sample(3, [
      [`${SITE}, a backup, ${MOVE}, ${RESTORE}`, "b>b"],
      [`${SITE}, a backup, ${MOVE}, b restart, ${RESTORE}`, "b>b"],
      [`${SITE}, a backup, ${MOVE}, ${RESTORE}, a waits, a up db app:site`, "a>b b>b"],
      [`${SITE}, a backup, ${MOVE}, b crash, ${RESTORE}, a waits, b reboot`, "b>b"],
      [`${SITE}, c up app:site, a backup, ${MOVE}, b down, ${RESTORE}, a waits, b up db app:site`, "b>b c>b"],
      [`${SITE}, a snapshot, ${MOVE}, a rollback`, "a>b b>b"],
      [`c up db app:site, b up db app:site, a backup, a move shop/db b force, ${RESTORE}`, "b>b c>b"],
      [`c up db app:site, b up db app:site, a backup, c cut, a move shop/db b force, ${RESTORE}, c mend`, "b>b c>b"],
      [`${SITE}, c up db app:site, a backup, a move shop/db c force, c cut, a move shop/db b force, ${RESTORE}, c mend`, "b>b c>b"],
    ]),
  )("%s", async (steps, databases) => {
    const story = await told(`${steps}, a waits`);
    expect(story.databases()).toBe(databases);
    expect(ownerOf(story)).toBe("b");
  });

  it("and that server never gives its database up meanwhile", async () => {
    const story = await told(`${SITE}, a backup, ${MOVE}`);
    for (const step of [...RESTORE.split(", "), "a waits"]) {
      await story.tell(step);
      expect(story.databases(), step).toBe("b>b");
    }
    expect(story.codes()).toEqual([]);
  });

  it("also if the new manager's plain `up` comes before the worker reconnects", async () => {
    const story = await told(`${SITE}, a backup, ${MOVE}, b cut, ${RESTORE}, a up db app:site, a waits, b mend, a waits`);
    expect(story.databases()).toBe("a>b b>b");
    expect(story.codes()).toEqual(["a second-copy"]);
  });

  it("also if only a host with the app knows of it", async () => {
    const story = await told(`${SITE}, c up app:site, a backup, ${MOVE}, b crash, ${RESTORE}, a waits`);
    expect(ownerOf(story)).toBe("b");
  });

  it("and is stored, so it outlasts that server's `down`", async () => {
    const story = await told(`${SITE}, a backup, ${MOVE}, ${RESTORE}, a waits, b down, a waits, a reboot`);
    expect(ownerOf(story)).toBe("b");
  });
});

it("a move after the restore beats what a returning server remembers", async () => {
  const lost = `${SITE}, c up db app:site, a backup, ${MOVE}, b crash, ${RESTORE}, a waits`;
  const story = await told(`${lost}, a move shop/db c force, b reboot, a waits`);
  expect(story.databases()).toBe("b>c c>c");
});

it("a laptop's claim of a move doesn't count", async () => {
  const before = "c up db app, b up app, b up db, l up app, a backup";
  const story = await told(`${before}, c cut, a move shop/db b force, b crash, ${RESTORE}, a waits`, "a b c l");
  expect(ownerOf(story)).toBe("c");
  expect(ownerOf(story, "l")).toBe("c");
});

describe("`weft project rm` isn't undone by a host's memory", () => {
  const FORGOTTEN = `${SITE}, ${MOVE}, a down, b down, a waits, a forget`;

  it("while the project is down", async () => {
    const story = await told(`${FORGOTTEN}, b reboot, a waits`);
    expect(ownerOf(story)).toBeUndefined();
  });

  it("when the former owner only starts the app", async () => {
    const story = await told(`${FORGOTTEN}, b up app:site, c share, c up db app:site`);
    expect(story.databases()).toBe("b>c c>c");
  });

  it("when the former owner comes up after another host", async () => {
    const story = await told(`${FORGOTTEN}, c up db app:site, b share, b up db app:site`);
    expect(story.databases()).toBe("b>c c>c");
  });

  it("when a former spare comes up first", async () => {
    const story = await told("a up db app:site, b up db app:site, a down, b down, a waits, a forget, b up db app:site");
    expect(story.databases()).toBe("b>b");
  });
});

it("a restored manager's empty database gets no clients until `move`", async () => {
  const story = await told(`a up db app:site, b up app:site, a backup, ${RESTORE}, a waits, a up db app:site`);
  expect(story.databases()).toBe("a> b>");
  await story.tell("a move shop/db a");
  expect(story.databases()).toBe("a>a b>a");
});

it("a backup from before the id loses neither the id nor the move", async () => {
  const story = await told(`${SITE}, a backup, a id one, b id one, ${MOVE}, ${RESTORE}, a waits, a id one, a up db app:site`);
  expect([story.databases(), idOf(story)]).toEqual(["a>b b>b", "one"]);
});

it("a backup from before the database's first start leaves it its owner", async () => {
  const story = await told(`b up app, a backup, c up db app, b up db, ${RESTORE}, a waits`);
  expect([story.databases(), ownerOf(story)]).toEqual(["b>c c>c", "c"]);
});
