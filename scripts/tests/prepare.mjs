// Makes some prerequisites of test files in a process of its own, so that the gate can build and lint in the meantime.
//
//   node prepare.mjs KIND FILE...
import { kindOf, prepare, prerequisitesOf } from "./prerequisites.mjs";

const [kind, ...files] = process.argv.slice(2);
const all = files.flatMap((file) => prerequisitesOf(file, process.env));
const failed = await prepare(all.filter((one) => kindOf(one) === kind));
process.exitCode = failed.size === 0 ? 0 : 1;
