// Writes the differences from the newest Docker into differences.md, between its two marks. The rest of the page is
// written by hand.
import { join } from "node:path";
import { ROOT } from "../../../scripts/steps.mjs";
import { OF_OLDER } from "./differences/older.ts";
import { reasonsFor } from "./differences.ts";

export const DOCUMENT = join(ROOT, "test/support/oracle/differences.md");
const [BEGIN, END] = ["<!-- written by npm test -- test/unit/repository/oracle.test.ts -u -->", "<!-- end -->"];

/** Wraps a paragraph at 100 columns, like other prose in documents. */
const wrapped = (text: string) => text.replaceAll(/(.{1,100})(?: |$)/g, "$1\n").trimEnd();

/** Returns the document with the list updated. */
export function withList(text: string): string {
  const newest = reasonsFor("moby").filter((one) => !OF_OLDER.includes(one));
  const lines = newest.map(({ title, reason }) => `${wrapped(`**${title}.** ${reason}`)}\n`);
  const [before, after] = [text.split(BEGIN)[0], text.split(END)[1]];
  return `${before}${BEGIN}\n\n${lines.join("\n")}\n${END}${after}`;
}
