import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { render } from "../../../src/base/phrase.ts";
import { whyDockerIsHidden } from "../../../src/netns/dockerd.ts";

test.each([
  ["run/user/1000/docker.sock", "doesn't support rootless Docker"],
  ["home/me/.docker/desktop/docker.sock", "doesn't support Docker Desktop"],
  ["run/user/1000/bus", null],
])("a host with only /%s", (file, text) => {
  const root = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(dirname(join(root, file)), { recursive: true });
  writeFileSync(join(root, file), "");
  const why = whyDockerIsHidden("/run/docker.sock", root);
  expect(why && render(why)).toEqual(text && expect.stringContaining(text));
});
