// A folder that the daemon writes into although another program can change it: a door's, or one that a container has mounted. It is held
// open, and no symbolic link is followed, so that program can't make the daemon write anywhere else.
import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  type Stats,
  unlinkSync,
} from "node:fs";
import { replaceFileSync } from "../../base/replace-file.ts";
import type { User } from "./caddy.ts";

const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK } = constants;
const UNFINISHED = ".unfinished";

function ignoring(code: string, work: () => void): void {
  try {
    work();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== code) throw error;
  }
}

function using<T>(fd: number, work: (fd: number) => T): T {
  try {
    return work(fd);
  } finally {
    closeSync(fd);
  }
}

export class ForeignFolder {
  readonly #fd: number;

  private constructor(fd: number) {
    this.#fd = fd;
  }

  /** The folder is open during `work`. */
  static open<T>(path: string, work: (folder: ForeignFolder) => T): T {
    return using(openSync(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW), (fd) => work(new ForeignFolder(fd)));
  }

  #pathOf(name: string): string {
    if (name.includes("/") || name === "..") throw new Error(`${JSON.stringify(name)} isn't the name of a file`);
    return `/proc/self/fd/${this.#fd}/${name}`;
  }

  get stats(): Stats {
    return fstatSync(this.#fd);
  }

  list(): string[] {
    return readdirSync(this.#pathOf(""));
  }

  /** Opens a folder further down, and creates what is missing for `owner`. */
  within([name, ...rest]: readonly string[], owner: User, work: (folder: ForeignFolder) => void): void {
    if (name === undefined) {
      work(this);
      return;
    }
    ignoring("EEXIST", () => mkdirSync(this.#pathOf(name), 0o700));
    ForeignFolder.open(this.#pathOf(name), (inner) => {
      if (owner !== undefined) fchownSync(inner.#fd, owner.uid, owner.gid);
      inner.within(rest, owner, work);
    });
  }

  /** Reports whether there is a plain file with this content and owner. */
  has(name: string, content: string, owner: NonNullable<User>): boolean {
    try {
      return using(openSync(this.#pathOf(name), O_RDONLY | O_NOFOLLOW | O_NONBLOCK), (fd) => {
        const stats = fstatSync(fd);
        const isAlike = stats.isFile() && stats.size === Buffer.byteLength(content) && stats.uid === owner.uid && stats.gid === owner.gid;
        return isAlike && readFileSync(fd, "utf8") === content;
      });
    } catch {
      return false;
    }
  }

  /** Readers see the old file or the new one. */
  write(name: string, content: string, owner: User, mode: number): void {
    const prepare = (fd: number): void => {
      fchmodSync(fd, mode);
      if (owner !== undefined) fchownSync(fd, owner.uid, owner.gid);
    };
    replaceFileSync(this.#pathOf(name), content, { mode: 0o600, draft: this.#pathOf(UNFINISHED), prepare });
  }

  remove(name: string): void {
    ignoring("ENOENT", () => unlinkSync(this.#pathOf(name)));
  }
}
