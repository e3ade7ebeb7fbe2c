// Makes some prerequisites of test files in a process of its own, so that the gate can go on in the meantime.
//
//   node prepare.ts downloads|builds FILE...
import { prerequisitesOf } from "./needs.ts";
import { prepare } from "./prerequisites.ts";

const [kind, ...files] = process.argv.slice(2);
const all = files.flatMap((file) => prerequisitesOf(file, process.env));
const failed = await prepare(all.filter(({ needsBuild }) => (needsBuild ? "builds" : "downloads") === kind));
process.exitCode = failed.size === 0 ? 0 : 1;
