// gRPC's health checks and server reflection, from libraries that late-services.ts loads.
//
// proto-loader describes the files in a form that other tools refuse, so this file converts it to what protoc would write:
//
//   map entries          have the field's name, but other parsers expect FieldNameEntry
//   optional fields      lack the mark that their oneof is synthetic
//   fields               have the names of their JSON form, unless proto/ is read with `keepCase`
//   reserved numbers     end with the last one, instead of the one after it
import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { MethodDefinition, Server, ServiceDefinition, sendUnaryData, UntypedServiceImplementation } from "@grpc/grpc-js";
import { loadSync, type PackageDefinition } from "@grpc/proto-loader";
import { ReflectionService } from "@grpc/reflection";
import { HealthImplementation, protoPath as healthProtoPath } from "grpc-health-check";
import descriptor, { type IDescriptorProto, type IFieldDescriptorProto, type IFileDescriptorProto } from "protobufjs/ext/descriptor.js";
import { PROTO_PATH } from "../base/paths.ts";
import { SERVICE_NAMES } from "./proto.ts";

const FOLDER = "weft/v1";
/** Its services are on another socket, for other hosts of the cluster. Tools would list them here, but fail to call them. */
const NOT_SERVED = "between.proto";

/** Reads proto/ with the original field names. */
function loadWithOriginalNames(): PackageDefinition {
  const paths = readdirSync(join(PROTO_PATH, FOLDER)).filter((name) => name.endsWith(".proto") && name !== NOT_SERVED);
  return loadSync(
    paths.map((name) => `${FOLDER}/${name}`),
    { keepCase: true, includeDirs: [PROTO_PATH] },
  );
}

interface StandardMethod {
  readonly method: MethodDefinition<unknown, unknown>;
  readonly handler: (call: unknown, callback: sendUnaryData<unknown>) => void;
}

export interface StandardServices {
  /** By path. */
  readonly methods: ReadonlyMap<string, StandardMethod>;
  /** Tells clients of the health service that the daemon is ending. */
  end(): void;
}

export function standardServices(): StandardServices {
  const methods = new Map<string, StandardMethod>();
  const catcher = {
    addService(definition: ServiceDefinition, implementation: UntypedServiceImplementation): void {
      for (const [name, method] of Object.entries(definition)) {
        const handler = implementation[name] ?? implementation[method.originalName ?? ""];
        methods.set(method.path, { method, handler: handler as unknown as StandardMethod["handler"] });
      }
    },
  } as unknown as Server;
  const described = { ...loadWithOriginalNames(), ...loadSync(healthProtoPath, { keepCase: true }) };
  new ReflectionService(corrected(described)).addToServer(catcher);
  const names = ["", ...SERVICE_NAMES];
  const health = new HealthImplementation(Object.fromEntries(names.map((name) => [name, "SERVING" as const])));
  health.addToServer(catcher);
  return {
    methods,
    end() {
      for (const name of names) health.setStatus(name, "NOT_SERVING");
    },
  };
}

const { FileDescriptorProto } = descriptor;

/**
 * Corrects the descriptors of a definition that was read with `keepCase`. Each of its hundreds of types lists all files, and the library
 * would decode them all again, which blocks the daemon for seconds. So only the first type keeps each file.
 */
function corrected(definition: PackageDefinition): PackageDefinition {
  const seen = new Set<Buffer>();
  const correct = (file: Buffer): Buffer =>
    Buffer.from(FileDescriptorProto.encode(correctFile(FileDescriptorProto.decode(file) as IFileDescriptorProto)).finish());
  return Object.fromEntries(
    Object.entries(definition).map(([name, entry]) => {
      if (!("fileDescriptorProtos" in entry)) return [name, entry];
      const files = (entry.fileDescriptorProtos as Buffer[]).filter((file) => !seen.has(file));
      for (const file of files) seen.add(file);
      return [name, { ...entry, fileDescriptorProtos: files.map(correct) }];
    }),
  );
}

function correctFile(file: IFileDescriptorProto): IFileDescriptorProto {
  for (const message of file.messageType ?? []) correctMessage(message);
  return file;
}

function correctMessage(message: IDescriptorProto): void {
  for (const field of message.field ?? []) {
    const entry = message.nestedType?.find((nested) => nested.options?.mapEntry === true && nested.name === field.typeName);
    if (entry !== undefined) {
      entry.name = mapEntryName(field);
      field.typeName = entry.name;
    }
    field.jsonName = jsonName(field);
    const oneof = field.oneofIndex == null || !Object.hasOwn(field, "oneofIndex") ? undefined : message.oneofDecl?.[field.oneofIndex];
    if (oneof !== undefined && oneof.name === `_${field.name}`) field.proto3Optional = true;
  }
  for (const range of message.reservedRange ?? []) range.end! += 1;
  for (const nested of message.nestedType ?? []) if (nested.options?.mapEntry !== true) correctMessage(nested);
}

/** "receive_errors" -> "receiveErrors" */
const jsonName = ({ name }: IFieldDescriptorProto): string => (name ?? "").replace(/_+(.)/g, (_, letter: string) => letter.toUpperCase());

/** "receive_errors" -> "ReceiveErrorsEntry", as protoc names it. */
const mapEntryName = ({ name }: IFieldDescriptorProto): string =>
  `${(name ?? "").replace(/(?:^|_)(.)/g, (_, letter: string) => letter.toUpperCase())}Entry`;
