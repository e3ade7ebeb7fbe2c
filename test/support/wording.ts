// For messages without a code, such as the log's, if a test demands their absence and can't cause them itself.
// test/unit/repository/absent-phrases.test.ts makes each call too, so the gate notices a rewording that only a slow test depends on.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../src/base/paths.ts";

const COMMENT_LINE = /^\s*(\/\/|\/?\*).*$/gm;

/** Returns the words. Throws if the file no longer has them, except in comments. */
export function wording(file: string, words: string): string {
  const code = readFileSync(join(ROOT, file), "utf8").replace(COMMENT_LINE, "");
  if (!code.includes(words)) throw new Error(`${file} no longer says "${words}": give the test the message's new words or file`);
  return words;
}
