// The groups in /etc/group. Those of a directory service, such as LDAP, aren't found.
import { readFileSync } from "node:fs";
import { hostPath } from "./platform.ts";

export interface Group {
  readonly name: string;
  readonly gid: number;
  /** The users who have it as a supplementary group from their next login on. */
  readonly members: readonly string[];
}

/** Returns no groups if the file can't be read. */
export function hostGroups(path = hostPath("/etc/group")): readonly Group[] {
  try {
    const entries = readFileSync(path, "utf8").matchAll(/^([^:\n]+):[^:\n]*:(\d+):(.*)$/gm);
    return Array.from(entries, ([, name = "", gid, members = ""]) => ({ name, gid: Number(gid), members: members.split(",") }));
  } catch {
    return [];
  }
}
