// What etcd 3.4 writes when it ends, with data that were damaged on purpose, or a host that has no room.
import { expect, it } from "vitest";
import { isAboutData, lastWords } from "../../../../src/store/etcd-server/last-words.ts";

const line = (level: string, msg: string, error?: string): string =>
  JSON.stringify({
    level,
    ts: "2026-01-01T00:00:00.000Z",
    caller: "etcdserver/server.go:473",
    msg,
    error,
    stacktrace: "go.etcd.io/etcd\n\tmain.go:1",
  });
const TRACE = "\n\ngoroutine 80 [running]:\ngo.uber.org/zap/zapcore.CheckWriteAction.OnWrite(0x2?, 0x0?)\n\t/usr/zap/entry.go:174 +0x6d\n";
const TOCOMMIT = "tocommit(32) is out of range [lastIndex(25)]. Was the raft log corrupted, truncated, or lost?";
const LOST = "failed to recover v3 backend from snapshot";
const NO_FILE = "failed to find database snapshot file (snap: snapshot file doesn't exist)";

it.each([
  [true, TOCOMMIT, `${line("panic", TOCOMMIT)}\npanic: ${TOCOMMIT}${TRACE}`],
  [true, "discovery failed: walpb: crc mismatch", line("fatal", "discovery failed", "walpb: crc mismatch")],
  [
    true,
    "discovery failed: proto: wrong wireType = 1 for field Type",
    line("fatal", "discovery failed", "proto: wrong wireType = 1 for field Type"),
  ],
  [
    true,
    "failed to open database: invalid database",
    `${line("panic", "failed to open database", "invalid database")}\npanic: failed to open database${TRACE}`,
  ],
  [true, `${LOST}: ${NO_FILE}`, `${line("panic", LOST, NO_FILE)}\npanic: ${LOST}\n\tpanic: runtime error: invalid memory address${TRACE}`],
  [
    true,
    "fatal error: fault",
    `${line("warn", "slow", "x")}\nunexpected fault address 0x7f34\nfatal error: fault\n[signal SIGBUS: bus error code=0x2]${TRACE}`,
  ],
  [true, "cannot use none as id", `panic: cannot use none as id${TRACE}`],
  [
    false,
    "failed to save: write wal/0.tmp: no space left on device",
    line("fatal", "failed to save", "write wal/0.tmp: no space left on device"),
  ],
  [false, "discovery failed: wal: open 0.wal: permission denied", line("fatal", "discovery failed", "wal: open 0.wal: permission denied")],
  [
    false,
    "discovery failed: listen tcp 192.0.2.1:7947: bind: address already in use",
    line("fatal", "discovery failed", "listen tcp 192.0.2.1:7947: bind: address already in use"),
  ],
  [false, "runtime error: index out of range [3]", `${line("warn", "slow", "x")}\npanic: runtime error: index out of range [3]${TRACE}`],
])("about data: %s, %s", (expected, words, log) => {
  const said = lastWords(`${line("info", "started")}\n${log}`);
  expect([said, isAboutData(said!)]).toEqual([words, expected]);
});

it("knows nothing of a log without errors, or of one that is cut off", () => {
  expect([lastWords(""), lastWords(line("info", "started")), lastWords(`y":"x"}\n{"level":"fat`)]).toEqual([null, null, null]);
});
