// The lines are in the form of proc_pid_mountinfo(5).
import { expect, it } from "vitest";
import { mountsPropagate } from "../../../src/netns/dockerd.ts";

const mounts = (run: string, more = ""): string =>
  `22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n25 22 0:23 / /run rw,nosuid ${run ? `${run} ` : ""}- tmpfs tmpfs rw\n${more}`;

it.each([
  ["both are peers", mounts("shared:5"), mounts("shared:5"), true],
  ["Weft's mounts follow the host's", mounts("shared:5"), mounts("shared:90 master:5"), true],
  ["dockerd's mounts follow the host's", mounts("master:5"), mounts("shared:5"), false],
  ["dockerd has its own peer group", mounts("shared:15 master:5"), mounts("shared:5"), false],
  ["both are private", mounts(""), mounts(""), false],
  ["a private mount covers the folder", mounts("shared:5", "30 25 0:30 / /run/docker rw - tmpfs tmpfs rw\n"), mounts("shared:5"), false],
  ["a private mount is beside it", mounts("shared:5", "30 25 0:30 / /run/dock rw - tmpfs tmpfs rw\n"), mounts("shared:5"), true],
])("knows whether Weft sees dockerd's mounts if %s", (_, dockerd, weft, expected) => {
  expect(mountsPropagate(dockerd, weft, "/run/docker/netns")).toBe(expected);
});
