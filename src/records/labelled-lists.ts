// Allowlists that a user has written as labels of a network. They count as its options of the same names.
import { invalidArgument } from "../base/errors.ts";
import { remedy, say } from "../base/phrase.ts";
import { LIST_LABELS, misspeltLists } from "./label-spelling.ts";

type Texts = Readonly<Record<string, string>>;

/** Returns the options that the labels add. Throws INVALID_ARGUMENT for a misspelt label, and for one that contradicts an option. */
export function labelledLists(labels: Texts, options: Readonly<Record<string, unknown>>): Texts {
  const [misspelt] = misspeltLists(labels);
  if (misspelt !== undefined)
    throw invalidArgument(
      say`the network's label ${misspelt.shown} would restrict nothing: ${remedy`rename it to ${misspelt.meant}, and create the network again`}`,
    );
  const lists = Object.entries(labels).filter(([key]) => LIST_LABELS.includes(key));
  for (const [key, text] of lists)
    if (options[key] !== undefined && options[key] !== text)
      throw invalidArgument(
        say`the network has two values for ${key}, the label "${text}" and the option "${String(options[key])}": ${remedy`remove the label, and create the network again`}`,
      );
  return Object.fromEntries(lists.filter(([key]) => options[key] === undefined));
}
