// The thread that accesses the store's disk. It processes requests one after another and answers each.
//
// lmdb.ts starts it.
import { isDeepStrictEqual } from "node:util";
import { parentPort } from "node:worker_threads";
import { type ErrorCode, WeftError } from "../base/errors.ts";
import type { Phrase } from "../base/phrase.ts";
import { type FileOptions, LmdbFile, type Outcome, type SurveySince, type TextTransaction } from "./lmdb-file.ts";
import { carryOver, storedFormat } from "./lmdb-raw.ts";
import type { Entry, Survey } from "./store.ts";

/** How often it checks whether the disk can be written. */
const CHECK_MS = 5000;

export type StoreRequest =
  | { readonly kind: "readAhead"; readonly path: string }
  | { readonly kind: "open"; readonly path: string; readonly options: FileOptions }
  | { readonly kind: "storedFormat"; readonly path: string }
  | { readonly kind: "carryOver"; readonly from: string; readonly path: string; readonly prefixes: readonly string[] }
  | { readonly kind: "surveySince"; readonly revision: number }
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "survey"; readonly prefix: string }
  | { readonly kind: "commit"; readonly transactions: readonly TextTransaction[] }
  | { readonly kind: "close" };

export interface StoreReplies {
  readonly readAhead: { readonly revision: number; readonly survey: Survey };
  readonly surveySince: SurveySince;
  readonly storedFormat: number | undefined;
  readonly carryOver: unknown;
  readonly open: undefined;
  readonly get: Entry | null;
  readonly survey: Survey;
  readonly commit: readonly Outcome[];
  readonly close: undefined;
}

/** `id` is null for a message that answers no request. */
export interface StoreReply {
  readonly id: number | null;
  readonly reply?: StoreReplies[keyof StoreReplies];
  readonly error?: { readonly code: ErrorCode; readonly message: string };
  readonly lastError: Phrase | null;
  readonly isFull: boolean;
}

const port = parentPort!;
let file: LmdbFile | undefined;

const diskState = (): Pick<StoreReply, "lastError" | "isFull"> => ({ lastError: file?.lastError ?? null, isFull: file?.isFull ?? false });

async function answer(request: StoreRequest): Promise<StoreReplies[keyof StoreReplies]> {
  if (request.kind === "readAhead") {
    const shared = new LmdbFile(request.path, { isShared: true });
    try {
      // What a migration makes of an entry may depend on others, which the running daemon can still change.
      if (shared.isOutdated) return { revision: 0, survey: { entries: [], damaged: [] } };
      return { revision: shared.revision, survey: shared.survey("") };
    } finally {
      await shared.close();
    }
  }
  if (request.kind === "storedFormat") return await storedFormat(request.path);
  if (request.kind === "carryOver") return await carryOver(request.from, request.path, request.prefixes);
  if (request.kind === "open") {
    file = new LmdbFile(request.path, request.options);
    return undefined;
  }
  if (request.kind === "get") return file!.get(request.key);
  if (request.kind === "surveySince") return file!.surveySince(request.revision);
  if (request.kind === "survey") return file!.survey(request.prefix);
  if (request.kind === "commit") return file!.commit(request.transactions);
  await file?.close();
  file = undefined;
  return undefined;
}

port.on("message", async ({ id, request }: { readonly id: number; readonly request: StoreRequest }) => {
  let reply: Omit<StoreReply, "lastError" | "isFull">;
  try {
    reply = { id, reply: await answer(request) };
  } catch (error) {
    const code = error instanceof WeftError ? error.code : "INTERNAL";
    reply = { id, error: { code, message: (error as Error).message } };
  }
  port.postMessage({ ...reply, ...diskState() } satisfies StoreReply);
});

setInterval(() => {
  const before = diskState();
  file?.check();
  if (!isDeepStrictEqual(diskState(), before)) port.postMessage({ id: null, ...diskState() } satisfies StoreReply);
}, CHECK_MS);
