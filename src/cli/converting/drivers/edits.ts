// What converting has written into each file, so that --undo takes away exactly that. The daemon keeps it with the conversion, because a
// file of its own would dirty a checkout, and a comment would break JSON.
import { hash } from "node:crypto";
import { z } from "zod";
import { orNull } from "../../../base/errors.ts";
import type { Amendment } from "../../compose/drafts.ts";
import { ownValue } from "../../compose/editing/source.ts";
import { isSamePath, readText } from "../../compose/files.ts";

const fileEdits = z.object({
  path: z.string(),
  /** That of the text which the splices have left. Empty: they don't lead back to the user's text. */
  hash: z.string(),
  splices: z.array(z.object({ offset: z.number(), removed: z.string(), inserted: z.string() })).readonly(),
  written: z
    .array(
      z.object({
        path: z.array(z.string()).readonly(),
        value: z.unknown(),
        replaced: z.string().nullable(),
        keptDepth: z.number(),
        comment: z.string().optional(),
      }),
    )
    .readonly(),
  /** Converting has created the file. */
  isNew: z.boolean(),
  /** It has also added the file to COMPOSE_FILE. */
  isListed: z.boolean(),
});

export type FileEdits = z.infer<typeof fileEdits>;

export const hashOf = (text: string): string => hash("sha256", text);

/** Without them, --undo still finds Weft's drivers in the files. */
const parseEdits = (json: string | undefined): FileEdits[] => orNull(() => z.array(fileEdits).parse(JSON.parse(json ?? ""))) ?? [];

/** Returns the edits after another one, such as that of --cluster. `base`: the text to which it was made, if the file has another. */
export function withAmendment(all: readonly FileEdits[], { target, texts, splices, written }: Amendment, base?: string): FileEdits[] {
  const { path, list } = target;
  const found = readText(path);
  const earlier = all.find((one) => found !== null && isSamePath(one.path, path));
  const leadsBack = base === undefined && (earlier === undefined || earlier.hash === hashOf(found!));
  const latest: FileEdits = {
    path,
    hash: leadsBack ? hashOf(texts[path]!) : "",
    splices: leadsBack ? [...(earlier?.splices ?? []), ...splices] : [],
    written: [...(earlier?.written ?? []), ...written],
    isNew: earlier?.isNew ?? found === null,
    isListed: list !== undefined || earlier?.isListed === true,
  };
  return [...all.filter((one) => !isSamePath(one.path, path)), latest];
}

/** Returns what one file has at a setting's path. Null: it can't be read. */
export const valueInFile = (path: string, keys: readonly string[]): unknown => orNull(() => ownValue(path, readText(path) ?? "", keys));

/** Returns the recorded edits of these files, without those that a file no longer has, as after an update has replaced it. */
export function presentEdits(json: string | undefined, files: readonly string[]): FileEdits[] {
  const own = parseEdits(json).filter(({ path }) => files.some((one) => isSamePath(one, path)));
  return own.filter(({ path, written }) => written.some((one) => valueInFile(path, one.path) === one.value));
}
