// Users of this host by name or number, as options name them: "alice", "1000", "alice:staff", "1000:100".
import { readFileSync } from "node:fs";
import { readText } from "../base/read-text.ts";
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

/** bin/rootless only maps other users when it creates the namespaces, which last until the next boot. */
export const ONE_USER_REMEDY = "install the package uidmap, make sure that /etc/subuid and /etc/subgid have a range for you, and reboot";

type Read = (path: string) => string | null | undefined;

/** Reports whether this process is in a user namespace that was created without newuidmap (user_namespaces(7)). */
export const hasOneUser = (read: Read): boolean => read("/proc/self/setgroups")?.trim() === "deny";

/** Returns the user of `--user`. Throws if this user namespace lacks it, where the kernel would only say EINVAL. */
export function programUser(text: string, read: Read = readText): User {
  const user = userOf(text);
  if (hasOneUser(read))
    throw new UsageError(`cannot run as user ${text}, because Weft runs without root and has only your user: ${ONE_USER_REMEDY}`);
  for (const kind of ["uid", "gid"] as const) {
    const id = user[kind];
    const ranges = [...(read(`/proc/self/${kind}_map`) ?? "").matchAll(/(\d+) +\d+ +(\d+)/g)].map(([, first, count]) => ({
      first: Number(first),
      last: Number(first) + Number(count) - 1,
    }));
    if (ranges.length === 0 || ranges.some(({ first, last }) => first <= id && id <= last)) continue;
    const known = ranges.map(({ first, last }) => (first === last ? first : `${first}-${last}`)).join(", ");
    throw new UsageError(`cannot run as user ${text}, because this user namespace has no ${kind} ${id}: use one of ${known}`);
  }
  return user;
}

function groupOf(text: string): number {
  const entry = NUMBER.test(text) ? [] : entryOf("/etc/group", text);
  if (entry === undefined) throw new UsageError(`/etc/group has no group ${text}: use its number`);
  return Number(entry[2] ?? text);
}
