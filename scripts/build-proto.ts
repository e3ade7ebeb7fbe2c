// Generates TypeScript types from .proto files, and their definition as JSON in schema.ts. Reading that takes a fifth of the time of
// reading the files, for which each command would wait. The results aren't in git.
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import protobuf from "protobufjs";
import { libraryTypes } from "./library-types.ts";

const ROOT = join(import.meta.dirname, "..");
/** `longs`: how 64-bit integers are represented, matching the code that uses the types (src/api/proto.ts, src/store/etcd/client.ts). */
const APIS = [
  { folder: "proto", target: "src/api/generated", longs: "String" },
  { folder: "src/store/etcd", target: "src/store/etcd/generated", longs: "Number" },
];

const files = (folder: string, ending: string) =>
  readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(ending));

/** @param folder below ROOT */
function load(folder: string) {
  const root = new protobuf.Root();
  root.resolvePath = (_, target) => join(ROOT, folder, target);
  // The mode keeps comments that start with two slashes.
  return root.loadSync(files(join(ROOT, folder), ".proto"), { alternateCommentMode: true });
}

/** @param folder below ROOT */
function schema(folder: string) {
  const text = JSON.stringify(JSON.stringify(load(folder).toJSON()));
  return `// The .proto files of ${folder}/, as protobufjs writes them.\nexport const SCHEMA =\n  ${text};\n`;
}

function generate({ folder, target, longs }: (typeof APIS)[number]) {
  const source = join(ROOT, folder);
  const scratch = mkdtempSync(join(ROOT, "build/proto-"));
  try {
    execFileSync(
      process.execPath,
      [
        join(ROOT, "node_modules/@grpc/proto-loader/build/bin/proto-loader-gen-types.js"),
        ...[`--longs=${longs}`, "--enums=String", "--defaults", "--oneofs", "--includeComments"],
        ...["--grpcLib=@grpc/grpc-js", "--importFileExtension=.ts"],
        ...["-I", source, "-O", scratch],
        ...files(source, ".proto"),
      ],
      { cwd: ROOT, stdio: ["ignore", "ignore", "inherit"] },
    );
    // Node needs `import type` when importing types. The comments shouldn't contain the checkout's path.
    for (const name of files(scratch, ".ts")) {
      const path = join(scratch, name);
      writeFileSync(
        path,
        readFileSync(path, "utf8")
          .replace(/^import \{/gm, "import type {")
          .replaceAll(`${source}/`, `${folder}/`),
      );
    }
    writeFileSync(join(scratch, "schema.ts"), schema(folder));
    if (folder === "proto") writeFileSync(join(scratch, "library.ts"), libraryTypes(load(folder).lookup("weft.v1") as protobuf.Namespace));
    rmSync(join(ROOT, target), { recursive: true, force: true });
    renameSync(scratch, join(ROOT, target));
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

mkdirSync(join(ROOT, "build"), { recursive: true });
for (const api of APIS) generate(api);
