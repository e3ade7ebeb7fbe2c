// The setting `door.accessLog`: a line for each request, in Caddy's own format, which CrowdSec and GoAccess read.
//
// The log has no credentials. Caddy hides cookies and Authorization by itself, and the filters here hide the values in queries. Weft's
// build of Caddy only logs a few harmless headers. Other builds log all that no filter names.
import { execFile } from "node:child_process";
import { chownSync, existsSync, mkdirSync } from "node:fs";
import { promisify } from "node:util";
import { unavailable } from "../base/errors.ts";
import { command, remedy, say } from "../base/phrase.ts";
import type { User } from "./caddy.ts";
import type { Route } from "./routes.ts";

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

// biome-ignore lint/suspicious/noTemplateCurlyInString: it is Go's syntax for a group
const WITHOUT_VALUES = { filter: "regexp", regexp: "([?&#](?:[^=&]*=)?)[^&]*", value: "${1}REDACTED" };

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

/** Creates the folder if it is missing. Throws unless the door's user can write there, because Caddy would refuse all changes then. */
export async function prepareLogFolder(folder: string, user: User): Promise<void> {
  if (!existsSync(folder)) {
    mkdirSync(folder, { recursive: true, mode: 0o755 });
    if (user !== undefined) chownSync(folder, user.uid, user.gid);
  }
  await promisify(execFile)("test", ["-d", folder, "-a", "-w", folder], { ...user, cwd: "/" }).catch(() => {
    const owner = user === undefined ? "" : say`, or run ${command(`chown ${user.uid} ${folder}`)} if no other program uses it`;
    throw unavailable(say`its user can't write to ${folder}: ${remedy`set door.accessLog to a new folder such as /var/log/weft${owner}`}`);
  });
}
