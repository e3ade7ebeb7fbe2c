// The setting `door.accessLog`: a line for each request, in Caddy's own format, which CrowdSec and GoAccess read.
//
// The log has no credentials. Caddy hides cookies and Authorization by itself, and the filters here hide the values in queries and
// the passwords in URLs. Weft's build of Caddy only logs a few harmless headers. Other builds log all that no filter names.
import { execFile } from "node:child_process";
import { chownSync, existsSync, mkdirSync, statSync } from "node:fs";
import { basename, dirname, normalize } from "node:path";
import { promisify } from "node:util";
import { orNull } from "../../base/errors.ts";
import { command, type Phrase, remedy, say } from "../../base/phrase.ts";
import { type Diagnostic, diagnostic } from "../../diagnostics/diagnostic.ts";
import type { Route } from "../caddy-json.ts";
import type { HostRows } from "../host-rows.ts";
import type { CaddyRefusal, User } from "../process/caddy.ts";

const FILE_MIB = 20;
const OLDER_FILES = 4;

/** Those in which well-known applications expect a token. */
const SECRET_HEADERS = `
  Api-Key Api_key Apikey Access-Token Access_token Token X-Api-Key X-Apikey X-Api-Token X-Access-Token X-Auth-Key X-Auth-Token X-Token
  X-Csrf-Token X-Csrftoken X-Xsrf-Token Requesttoken Sec-Websocket-Protocol X-Amz-Security-Token Cf-Access-Jwt-Assertion
  Cf-Access-Client-Secret Private-Token Job-Token X-Gitlab-Token X-Gitea-Otp X-Registry-Auth X-Vault-Token X-Gotify-Key X-Plex-Token
  X-Emby-Token X-Emby-Authorization X-Mediabrowser-Token X-N8n-Api-Key X-Ftl-Sid X-Immich-User-Token`
  .trim()
  .split(/\s+/);

/** The user and password of a URL. */
const USER = "^((?:[A-Za-z][A-Za-z0-9+.-]*:)?//)[^/?#]*(@)";
/** A part of a query or fragment. Only a name with a value is kept: in `?TOKEN==`, the signs are the padding of base64. */
const PARAMETER = "([?&#])(?:([^=&#?@]*=)[^=&#])?[^&]*";
// biome-ignore lint/suspicious/noTemplateCurlyInString: it is Go's syntax for a group
const WITHOUT_VALUES = { filter: "regexp", regexp: `${USER}|${PARAMETER}`, value: "${1}${3}${4}REDACTED${2}" };

/** The log for `logging`. It includes the loggers of logs.ts. */
export const accessLog = (path: string): Route => ({
  requests: {
    include: ["http.log.access"],
    writer: { output: "file", filename: path, roll_size_mb: FILE_MIB, roll_keep: OLDER_FILES },
    encoder: {
      format: "filter",
      wrap: { format: "json" },
      fields: {
        "request>uri": WITHOUT_VALUES,
        "request>headers>Referer": WITHOUT_VALUES,
        "resp_headers>Location": WITHOUT_VALUES,
        ...Object.fromEntries(SECRET_HEADERS.map((name) => [`request>headers>${name}`, { filter: "delete" }])),
      },
    },
  },
});

/** Reports whether the user passes test(1) with these arguments. Node can only ask for its own user. */
const passes = (user: User, ...words: readonly string[]): Promise<boolean> =>
  promisify(execFile)("test", words, { ...user, cwd: "/" }).then(
    () => true,
    () => false,
  );

/** Changes if the file is replaced, or gets another owner or mode. */
function stampOf(path: string): string {
  const stats = orNull(() => statSync(path));
  return stats === null ? "" : [stats.ino, stats.uid, stats.gid, stats.mode].join(" ");
}

const NEW_FOLDER = "set door.accessLog to a new folder such as /var/log/weft, and restart the daemon";

/** Creates the folder if it is missing. Returns why the door's user can't write the file, with the remedy. Null: it can. */
async function whyUnwritable(path: string, user: User): Promise<Phrase | null> {
  const folder = dirname(path);
  // Caddy would replace {env.HOME} and the like, and so use another folder than this one.
  if (/[{}]/.test(folder)) return say`${folder} has braces, but door.accessLog takes no placeholders: ${remedy`${NEW_FOLDER}`}`;
  try {
    if (!existsSync(folder)) {
      mkdirSync(folder, { recursive: true, mode: 0o755 });
      if (user !== undefined) chownSync(folder, user.uid, user.gid);
    }
  } catch (error) {
    return say`${folder} can't be created (${(error as Error).message}): ${remedy`${NEW_FOLDER}`}`;
  }
  if (!(await passes(user, "-d", folder, "-a", "-w", folder, "-a", "-x", folder))) {
    const owner = user === undefined ? "" : say`. If no other program uses the folder, ${command(`chown ${user.uid} ${folder}`)} may do`;
    return say`its user can't write to ${folder}: ${remedy`${NEW_FOLDER}${owner}`}`;
  }
  // Opening a named pipe would block Caddy.
  if (await passes(user, "!", "-e", path, "-o", "-w", path, "-a", "!", "-d", path, "-a", "!", "-p", path)) return null;
  const move = command(`mv ${path} ${path}.old`);
  return say`its user can't write to ${path}: ${remedy`run ${move}. If logrotate has created the file, remove that rule: Caddy rotates the log itself`}`;
}

/**
 * Caddy keeps a log file open across reloads, even after it was moved away. It only opens a path anew if that is spelt differently. So this
 * row counts the failures, and each adds "/." to the folder. The count starts again before the path gets long.
 */
const FAILURES = { key: "log-failures", max: 100 };

/** One door's log. Caddy refuses a whole configuration whose log it can't open, so the door then serves without one. */
export class AccessLogFile {
  /** Null: the log is written, or none is wanted. */
  warning: Diagnostic | null = null;
  readonly #user: User;
  readonly #own: HostRows;
  /** The folder and the file as they were when they last passed the check. Empty: they haven't. */
  #passed = "";

  constructor(user: User, own: HostRows) {
    this.#user = user;
    this.#own = own;
  }

  /** Returns the path for Caddy if the door can write there, and otherwise null. */
  async usable(path: string | null): Promise<string | null> {
    if (path === null) {
      this.warning = null;
      return null;
    }
    const before = this.#own.get(FAILURES.key);
    const failures = Number(before) || 0;
    const stamp = [path, stampOf(dirname(path)), stampOf(path)].join("\n");
    if (stamp !== this.#passed) {
      const reason = await whyUnwritable(path, this.#user);
      // A full disk mustn't stop the door either.
      if (reason !== null && this.warning === null)
        await this.#own.change([{ key: FAILURES.key, before, after: (failures + 1) % FAILURES.max }]).catch(() => {});
      this.#note(reason);
      this.#passed = reason === null ? stamp : "";
    }
    return this.#passed === "" ? null : `${dirname(path)}${"/.".repeat(failures)}/${basename(path)}`;
  }

  /** Call this when Caddy has taken a configuration with the log at `path`, or has only taken it without, for this `refusal`. */
  loaded(path: string, refusal: CaddyRefusal | null): void {
    const cause = refusal?.lastCause;
    this.#note(cause === undefined ? null : say`Caddy can't open ${normalize(path)} (${cause}): ${remedy`correct that, or ${NEW_FOLDER}`}`);
  }

  #note(reason: Phrase | null): void {
    this.warning = reason && diagnostic("door-log-failed")`the front door writes no access log, because ${reason}`;
  }
}
