// Generates the types of the client library from the .proto files, with their comments. The types that proto-loader generates need those of
// gRPC and Node, which a project that installs weft-cli may not have. These import nothing.
//
// They describe what src/api/proto.ts makes of a message: a sender can leave out any field, and the receiver gets all but the optional
// ones.
import protobuf from "protobufjs";

/** The services of this file are for other hosts of the cluster. */
const BETWEEN_HOSTS = /between\.proto$/;

const lowerFirst = (name: string) => name.replace(/^./, (letter) => letter.toLowerCase());

function comment({ comment: text }: { comment: string | null }, indent = "") {
  if (!text) return [];
  const lines = text.replaceAll("*/", "*\\/").split("\n");
  return lines.length === 1
    ? [`${indent}/** ${lines[0]} */`]
    : ["/**", ...lines.map((line) => ` * ${line}`), " */"].map((line) => indent + line);
}

/** A message that is sent has another type than one that is received. */
const nameOf = ({ name }: protobuf.Type, isSent: boolean) => (isSent && !name.endsWith("Request") ? `${name}Input` : name);

function valueType({ type, resolvedType }: protobuf.Field, isSent: boolean) {
  if (resolvedType instanceof protobuf.Type) return nameOf(resolvedType, isSent);
  if (resolvedType instanceof protobuf.Enum)
    return Object.keys(resolvedType.values)
      .map((name) => `"${name}"`)
      .join(" | ");
  if (type.endsWith("64")) return isSent ? "string | number" : "string";
  return { string: "string", bool: "boolean", bytes: "Uint8Array" }[type] ?? "number";
}

function fieldLine(field: protobuf.Field, isSent: boolean) {
  const value = valueType(field, isSent);
  if (field.map) return `${field.name}${isSent ? "?" : ""}: Record<string, ${value}>${isSent ? " | undefined" : ""};`;
  const item = value.includes(" ") ? `(${value})` : value;
  if (field.repeated) return isSent ? `${field.name}?: readonly ${item}[] | undefined;` : `${field.name}: ${item}[];`;
  const orNull = field.resolvedType instanceof protobuf.Type ? " | null" : "";
  if (isSent) return `${field.name}?: ${value}${orNull} | undefined;`;
  return field.partOf ? `${field.name}?: ${value};` : `${field.name}: ${value}${orNull};`;
}

/** Adds a message and those in it. */
function addMessage(type: protobuf.Type, isSent: boolean, found: Map<string, string[]>) {
  const name = nameOf(type, isSent);
  if (found.has(name)) return;
  // protobufjs makes a oneof of each optional field.
  const choices = isSent ? [] : type.oneofsArray.filter((one) => !one.name.startsWith("_"));
  const members = [
    ...type.fieldsArray.flatMap((field) => [...comment(field, "  "), `  ${fieldLine(field, isSent)}`]),
    ...choices.flatMap((one) => [...comment(one, "  "), `  ${one.name}?: ${one.oneof.map((field) => `"${field}"`).join(" | ")};`]),
  ];
  const declared =
    members.length === 0 ? [`export type ${name} = Record<string, never>;`] : [`export interface ${name} {`, ...members, "}"];
  found.set(name, [...comment(type), ...declared]);
  for (const { resolvedType } of type.fieldsArray) if (resolvedType instanceof protobuf.Type) addMessage(resolvedType, isSent, found);
}

function methodLines(method: protobuf.Method, messages: Map<string, string[]>) {
  const [request, response] = [method.resolvedRequestType, method.resolvedResponseType] as [protobuf.Type, protobuf.Type];
  if (method.requestStream) throw new Error(`${method.fullName} takes a stream, which src/api/client.ts can't send: add that there first`);
  addMessage(request, true, messages);
  addMessage(response, false, messages);
  const result = method.responseStream ? `AsyncGenerator<${response.name}, void, undefined>` : `Promise<${response.name}>`;
  return [...comment(method, "  "), `  ${lowerFirst(method.name)}(request?: ${nameOf(request, true)}, options?: CallOptions): ${result};`];
}

/**
 * Returns the text of a module.
 * @param api the package weft.v1, read with its comments
 */
export function libraryTypes(api: protobuf.Namespace): string {
  const services = api
    .resolveAll()
    .nestedArray.flatMap((one) => (one instanceof protobuf.Service && !BETWEEN_HOSTS.test(one.filename ?? "") ? [one] : []));
  services.sort((a, b) => (a.name < b.name ? -1 : 1));
  const messages = new Map<string, string[]>();
  const properties = services.flatMap((one) => [
    ...comment(one, "  "),
    `  readonly ${lowerFirst(one.name.replace(/Service$/, ""))}: ${one.name};`,
  ]);
  const parts = [
    [
      "export interface CallOptions {",
      "  /** A call then rejects with the signal's reason, although the daemon may still do the work. A stream ends without an error. */",
      "  readonly signal?: AbortSignal | undefined;",
      "}",
    ],
    ["export interface Services {", ...properties, "}"],
    ...services.map((one) => [
      ...comment(one),
      `export interface ${one.name} {`,
      ...one.methodsArray.flatMap((method) => methodLines(method, messages)),
      "}",
    ]),
  ];
  return [...parts, ...messages.values()].map((lines) => `${lines.join("\n")}\n`).join("\n");
}
