// Keeps the files of challenges.ts in the folders of a host's doors.
import { existsSync } from "node:fs";
import { basename, dirname } from "node:path";
import type { User } from "../process/caddy.ts";
import { ForeignFolder } from "../process/foreign-folder.ts";
import { CHALLENGE_FOLDERS } from "./challenges.ts";

type Files = ReadonlyMap<string, string>;

export class ChallengeFiles {
  readonly #user: User;
  /** By the doors' folders. */
  #written = new Map<string, Files>();

  constructor(user: User) {
    this.#user = user;
  }

  /** `files`: their contents, by their paths in each folder. */
  keep(folders: readonly string[], files: Files): void {
    const before = this.#written;
    this.#written = new Map();
    for (const path of folders.filter((one) => existsSync(one))) {
      ForeignFolder.open(path, (door) => {
        for (const inner of CHALLENGE_FOLDERS)
          door.within(inner.split("/"), this.#user, (folder) => this.#fill(folder, inner, files, before.get(path)));
      });
      this.#written.set(path, files);
    }
  }

  /** A Caddy that starts again gets an empty folder, so `before` only counts for files that exist. */
  #fill(folder: ForeignFolder, inner: string, files: Files, before: Files | undefined): void {
    const present = new Set(folder.list());
    for (const name of present) if (!files.has(`${inner}/${name}`)) folder.remove(name);
    for (const [path, content] of files) {
      const name = basename(path);
      if (dirname(path) === inner && !(present.has(name) && before?.get(path) === content)) folder.write(name, content, this.#user, 0o600);
    }
  }
}
