// Errors end up in logs and on other hosts, and people write passwords in the wrong places. No list of misspellings is complete, so a
// message only repeats what has a harmless form.

/** Options of domains whose values are never secret. */
const PLAIN_OPTION = "from|form|port|prot|redirect|strip|to|auth";
const IPV6 = /\[[\da-f:.]+\]|(?<![\w.])(?:[\da-f]{0,4}:){2,7}[\da-f.]*(?!\w)/gi;
const STARTS = [
  /pas+w\w*\W/i,
  // A word with a $ may be a hash.
  /(?<![^\s,:=])(?=[^\s,:=]*\$)/,
  // As in USER:PASSWORD. Ports and URLs have colons too.
  /:(?!\/\/|\d{1,5}(?:[-/,\s]|$))/,
  new RegExp(`(?<!\\b(?:${PLAIN_OPTION}))=`, "i"),
];

/** Cuts the text off where a password may begin. The first `skipped` characters are known to be harmless. */
export function withoutSecrets(text: string, skipped = 0): string {
  const searched = text.slice(skipped).replace(IPV6, (address) => "0".repeat(address.length));
  const ends = STARTS.flatMap((start) => {
    const found = start.exec(searched);
    return found === null ? [] : skipped + found.index + found[0].length;
  });
  const end = Math.min(...ends);
  return end >= text.length ? text : `${text.slice(0, end)}...`;
}
