// Users of this host by name or number, as options name them: "alice", "1000", "alice:staff", "1000:100".
import { readFileSync } from "node:fs";
import { UsageError } from "./errors.ts";

export interface User {
  readonly uid: number;
  readonly gid: number;
  /** Null: the user has no entry. */
  readonly name: string | null;
  readonly home: string | null;
}

const NUMBER = /^\d{1,9}$/;

/** The fields of the line in /etc/passwd or /etc/group that has this name or number. */
function entryOf(path: string, wanted: string): string[] | undefined {
  const entries = readFileSync(path, "utf8")
    .split("\n")
    .map((line) => line.split(":"));
  return entries.find(([name, , id]) => (NUMBER.test(wanted) ? id : name) === wanted);
}

/** A number needs no entry. Its group then has the same number. */
export function userOf(text: string): User {
  const [name = "", group] = text.split(":");
  const entry = entryOf("/etc/passwd", name);
  if (entry === undefined && !NUMBER.test(name))
    throw new UsageError(
      `/etc/passwd has no user ${name}: create one with \`useradd -m ${name}\`, or use the number that \`id -u ${name}\` prints if the user is defined elsewhere`,
    );
  const uid = Number(entry?.[2] ?? name);
  return { uid, gid: group === undefined ? Number(entry?.[3] ?? uid) : groupOf(group), name: entry?.[0] ?? null, home: entry?.[5] ?? null };
}

function groupOf(text: string): number {
  const entry = NUMBER.test(text) ? [] : entryOf("/etc/group", text);
  if (entry === undefined) throw new UsageError(`/etc/group has no group ${text}: use its number`);
  return Number(entry[2] ?? text);
}
