// What etcd logs when it ends, and whether its data are the reason. Its log has a JSON document on each line, and after a crash the Go
// runtime's stack trace.

interface LogLine {
  readonly level?: string;
  readonly msg?: string;
  readonly error?: string;
}

function parse(line: string): LogLine {
  try {
    return JSON.parse(line) as LogLine;
  } catch {
    return {}; // the line may be cut off
  }
}

/** The last error in the log. Null: it has none. */
export function lastWords(log: string): string | null {
  /** What the runtime has written after the log's last document, which may be more. */
  let spoken: string | null = null;
  for (const line of log.trim().split("\n").reverse()) {
    const [, reason, fault] = /^(?:panic: (.+)|(fatal error: .+))$/.exec(line) ?? [];
    spoken = reason ?? fault ?? spoken;
    if (!line.startsWith("{")) continue;
    const { level, msg = "", error } = parse(line);
    if (!["panic", "fatal", "error"].includes(level ?? "") && error === undefined) continue;
    return spoken === null || spoken === msg ? [msg, error].filter((text) => text).join(": ") : spoken;
  }
  return spoken;
}

/**
 * Messages of versions 3.4 to 3.6 about a log, snapshot or database that can't be read, or that lacks what the member has confirmed to the
 * others.
 */
const DAMAGE: readonly RegExp[] = [
  /commit\(?\s*\d+\)? is out of range/,
  /\b(?:walpb|wal|snap): /,
  /^(?:discovery|bootstrap) failed: (?:proto: |unexpected EOF)/,
  /failed to read WAL, cannot be repaired/,
  /failed to recover v3 backend from snapshot/,
  /failed to open database: (?:invalid database|checksum error|version mismatch)/,
  /freepages: /,
  /cannot use none as id/,
  /^fatal error: fault/, // the database is shorter than its header says
];

/** The data may be fine, and another start may find that. */
const HOST_ERROR = /no space left|too many open files|permission denied|cannot allocate memory|input\/output error|read-only file system/;

/** Reports whether etcd ended because its data can't be used. */
export const isAboutData = (words: string): boolean => !HOST_ERROR.test(words) && DAMAGE.some((one) => one.test(words));
