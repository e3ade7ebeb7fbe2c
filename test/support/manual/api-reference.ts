// Makes docs/api-reference.md from the proto files and their comments: each service with its calls, and then the messages that it is the
// first to use. Fields are lists, because their comments are too long for the cells of a table.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import protobuf from "protobufjs";
import { ROOT } from "../../../src/base/paths.ts";
import { code } from "./made-sections.ts";

type Named = protobuf.Type | protobuf.Enum;

const COLUMNS = 100;
/** Only other hosts of the cluster can call its services. */
const BETWEEN_HOSTS = "between.proto";

function loadServices(): protobuf.Service[] {
  const root = new protobuf.Root();
  root.resolvePath = (_, target) => join(ROOT, "proto", target);
  const files = readdirSync(join(ROOT, "proto/weft/v1")).map((name) => `weft/v1/${name}`);
  root.loadSync(files, { alternateCommentMode: true, keepCase: true }).resolveAll();
  return (root.lookup("weft.v1") as protobuf.Namespace).nestedArray
    .filter((one) => one instanceof protobuf.Service)
    .filter(({ filename }) => !filename!.endsWith(BETWEEN_HOSTS))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Of Markdown, comments only use backticks. */
const escaped = (comment: string | null | undefined): string =>
  (comment ?? "").replace(/`[^`]*`|[<*[\\]/g, (found) => (found.length === 1 ? `\\${found}` : found));

function wrapped(text: string, indent = ""): string {
  const lines: string[] = [];
  // At the start of a line, these words would begin a list, a heading or a quote.
  for (const word of text
    .trim()
    .replace(/\s+/g, " ")
    .split(/ (?!(?:[-+#]+|\d+[.)])(?: |$)|>)/)) {
    const last = lines.at(-1);
    if (last === undefined) lines.push(word);
    else if (last.length + 1 + word.length > COLUMNS) lines.push(indent + word);
    else lines[lines.length - 1] = `${last} ${word}`;
  }
  return lines.join("\n");
}

const item = (head: string, comment: string | null | undefined): string => wrapped(`- ${head}: ${escaped(comment)}`, "  ");
const link = ({ name }: protobuf.ReflectionObject): string => `[${name}](#${name.toLowerCase()})`;

function callItem(call: protobuf.Method): string {
  const request = `${call.requestStream ? "stream of " : ""}${link(call.resolvedRequestType!)}`;
  const response = `${call.responseStream ? "stream of " : ""}${link(call.resolvedResponseType!)}`;
  return item(`**${call.name}** (${request}, returns ${response})`, call.comment);
}

function typeOf(field: protobuf.Field): string {
  const value = field.resolvedType === null ? field.type : link(field.resolvedType);
  if (field instanceof protobuf.MapField) return `map of ${field.keyType} to ${value}`;
  if (field.repeated) return `list of ${value}`;
  if (field.options?.proto3_optional) return `optional ${value}`;
  const others = field.partOf?.oneof.filter((name) => name !== field.name) ?? [];
  return others.length === 0 ? value : `${value}, instead of ${others.map(code).join(" or ")}`;
}

function itemsOf(type: Named): string[] {
  if (type instanceof protobuf.Enum) return Object.keys(type.values).map((name) => item(code(name), type.comments[name]));
  return type.fieldsArray.map((field) => item(`${code(field.name)} (${typeOf(field)})`, field.comment));
}

/** Returns the message and all that it contains, except those in `seen`, to which it adds them. */
function unseen(type: Named | null, seen: Set<Named>): Named[] {
  if (type === null || seen.has(type)) return [];
  seen.add(type);
  const fields = type instanceof protobuf.Type ? type.fieldsArray : [];
  return [type, ...fields.flatMap(({ resolvedType }) => unseen(resolvedType, seen))];
}

function section(level: string, { name, comment }: protobuf.ReflectionObject, items: readonly string[]): string {
  return [`${level} ${name}`, wrapped(escaped(comment)), items.join("\n") || "It has no fields."].join("\n\n");
}

/** Returns the page's Markdown, from its list of services on. */
export function apiReference(): string {
  const services = loadServices();
  const seen = new Set<Named>();
  const sections = services.flatMap((service) => {
    const used = service.methodsArray.flatMap((call) => [call.resolvedRequestType, call.resolvedResponseType]);
    const messages = used.flatMap((type) => unseen(type, seen));
    return [section("##", service, service.methodsArray.map(callItem)), ...messages.map((type) => section("###", type, itemsOf(type)))];
  });
  const contents = services.map((service) => item(link(service), service.methodsArray.map(({ name }) => name).join(", ")));
  return [contents.join("\n"), ...sections].join("\n\n");
}
