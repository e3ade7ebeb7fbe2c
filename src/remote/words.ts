// The command line that ssh hands to the host's login shell. sh, fish and csh share no quoting that covers line breaks, and Windows adds
// its own. So words with special characters aren't quoted, but encoded as in a URL, and an option before them says so.
import { invalidArgument } from "../base/errors.ts";

/** The hidden option that tells the host's Weft that a laptop runs the command. */
export const OVER_SSH = "--over-ssh";

const ENCODED = "--encoded";
/** No shell changes such a word. zsh expands "=" at the start of one. */
const PLAIN = /^(?!=)[\w@+=:,./-]+$/;

const encoded = (word: string): string =>
  word === ""
    ? "''"
    : encodeURIComponent(Buffer.from(word).toString()).replace(/[!'()*~]/g, (sign) => `%${Buffer.from(sign).toString("hex")}`);

/** Returns exactly "weft WORD WORD..." if all words are plain. */
export function commandLine(words: readonly string[]): string {
  return ["weft", ...(words.every((word) => PLAIN.test(word)) ? words : [ENCODED, ...words.map(encoded)])].join(" ");
}

/** On the host: returns the words that `commandLine` was given. */
export function decodedWords(argv: readonly string[]): readonly string[] {
  if (argv[0] !== ENCODED) return argv;
  return argv.slice(1).map((word) => {
    try {
      return decodeURIComponent(word);
    } catch {
      throw invalidArgument(`invalid word ${JSON.stringify(word)} after ${ENCODED}: write "%" as %25, or leave the option out`);
    }
  });
}
