// The definition of the API, which server and client share. scripts/build-proto.ts generates the types and the schema from proto/, and
// needs the same options. 64-bit integers are decimal strings, because counters exceed 2^53.
//
// A command only needs a few of the hundred messages. Each is prepared when first used, together with the messages it contains, because
// preparing all of them would take protobufjs longer than everything else in a short command.
import type { MethodDefinition, ServiceDefinition } from "@grpc/grpc-js";
import {
  type Codegen,
  converter,
  decoder,
  encoder,
  type INamespace,
  type IService,
  type IType,
  Reader,
  Root,
  Type,
  util,
  Writer,
} from "protobufjs/light.js";
import { SCHEMA } from "./generated/schema.ts";
import type { ClusterServiceDefinition } from "./generated/weft/v1/ClusterService.ts";
import type { DiagnosticsServiceDefinition } from "./generated/weft/v1/DiagnosticsService.ts";
import type { DomainServiceDefinition } from "./generated/weft/v1/DomainService.ts";
import type { EndpointServiceDefinition } from "./generated/weft/v1/EndpointService.ts";
import type { EventServiceDefinition } from "./generated/weft/v1/EventService.ts";
import type { FaultServiceDefinition } from "./generated/weft/v1/FaultService.ts";
import type { KeyServiceDefinition } from "./generated/weft/v1/KeyService.ts";
import type { LeaseServiceDefinition } from "./generated/weft/v1/LeaseService.ts";
import type { NetworkServiceDefinition } from "./generated/weft/v1/NetworkService.ts";
import type { NodeServiceDefinition } from "./generated/weft/v1/NodeService.ts";
import type { PolicyServiceDefinition } from "./generated/weft/v1/PolicyService.ts";
import type { ProjectServiceDefinition } from "./generated/weft/v1/ProjectService.ts";
import type { RouteServiceDefinition } from "./generated/weft/v1/RouteService.ts";
import type { SandboxServiceDefinition } from "./generated/weft/v1/SandboxService.ts";
import type { ServiceServiceDefinition } from "./generated/weft/v1/ServiceService.ts";
import type { StaticPeerServiceDefinition } from "./generated/weft/v1/StaticPeerService.ts";

export const API_VERSION = "weft.v1";

const OPTIONS = { longs: String, enums: String, defaults: true, oneofs: true } as const;

type Definitions = Readonly<Record<string, IType | IService>>;

/** The messages, enumerations and services by name. All are in one package. */
export const DEFINITIONS = API_VERSION.split(".").reduce((at, name) => at.nested![name] as INamespace, JSON.parse(SCHEMA) as INamespace)
  .nested as Definitions;

/** Adds a message, and the types of its fields, to `found`. */
function collect(name: string, found: Record<string, IType | IService>): void {
  const definition = DEFINITIONS[name];
  if (definition === undefined || Object.hasOwn(found, name)) return; // a scalar has no definition
  found[name] = definition;
  for (const { type } of Object.values((definition as IType).fields ?? {})) collect(type, found);
}

const MAKERS = { encode: encoder, decode: decoder, fromObject: converter.fromObject, toObject: converter.toObject } as const;

/**
 * Makes a message compile each of its functions when it is first called. protobufjs would compile all of them, and a command needs half.
 */
function compileLate(type: Type): void {
  const compile = (make: (type: Type) => Codegen) =>
    make(type)({ Reader, Writer, util, C: type.ctor, types: type.fieldsArray.map((field) => field.resolve().resolvedType) });
  for (const [name, make] of Object.entries(MAKERS)) {
    const first = (...given: unknown[]): unknown =>
      Object.assign(type, { [name]: compile(make) })[name as "decode"](...(given as [Uint8Array]));
    Object.assign(type, { [name]: first });
  }
}

/** Makes protobufjs prepare a message. */
function messageType(name: string): Type {
  const nested: Record<string, IType | IService> = {};
  collect(name, nested);
  const root = Root.fromJSON({ nested }).resolveAll();
  for (const one of root.nestedArray) if (one instanceof Type) compileLate(one);
  return root.lookupType(name);
}

function codec(name: string): { serialize(value: object): Buffer; deserialize(bytes: Uint8Array): object } {
  let found: Type | undefined;
  const type = (): Type => {
    found ??= messageType(name);
    return found;
  };
  return {
    serialize: (value) => type().encode(type().fromObject(value)).finish() as Buffer,
    deserialize: (bytes) => type().toObject(type().decode(bytes), OPTIONS),
  };
}

/**
 * Returns the definition of a service. Those in SERVICES are for clients on this host, those in between/ for other hosts of the cluster.
 */
export function service<D extends ServiceDefinition>(name: string): D {
  const { methods } = DEFINITIONS[name] as IService;
  const defined = Object.entries(methods).map(([method, declared]): [string, MethodDefinition<object, object>] => {
    const [request, response] = [codec(declared.requestType), codec(declared.responseType)];
    return [
      method,
      {
        path: `/${API_VERSION}.${name}/${method}`,
        requestStream: declared.requestStream === true,
        responseStream: declared.responseStream === true,
        requestSerialize: request.serialize,
        requestDeserialize: request.deserialize,
        responseSerialize: response.serialize,
        responseDeserialize: response.deserialize,
      },
    ];
  });
  return Object.fromEntries(defined) as unknown as D;
}

export const SERVICES = {
  network: service<NetworkServiceDefinition>("NetworkService"),
  endpoint: service<EndpointServiceDefinition>("EndpointService"),
  sandbox: service<SandboxServiceDefinition>("SandboxService"),
  service: service<ServiceServiceDefinition>("ServiceService"),
  domain: service<DomainServiceDefinition>("DomainService"),
  event: service<EventServiceDefinition>("EventService"),
  node: service<NodeServiceDefinition>("NodeService"),
  route: service<RouteServiceDefinition>("RouteService"),
  project: service<ProjectServiceDefinition>("ProjectService"),
  policy: service<PolicyServiceDefinition>("PolicyService"),
  fault: service<FaultServiceDefinition>("FaultService"),
  lease: service<LeaseServiceDefinition>("LeaseService"),
  staticPeer: service<StaticPeerServiceDefinition>("StaticPeerService"),
  key: service<KeyServiceDefinition>("KeyService"),
  cluster: service<ClusterServiceDefinition>("ClusterService"),
  diagnostics: service<DiagnosticsServiceDefinition>("DiagnosticsService"),
} as const;

export type Services = typeof SERVICES;

/** Returns the name of a call's request message. `path`: "/weft.v1.FaultService/Add" */
export function requestTypeOf(path: string): string {
  const [name, method] = path.slice(API_VERSION.length + 2).split("/");
  return (DEFINITIONS[name!] as IService).methods[method!]!.requestType;
}

/** "weft.v1.NetworkService" */
export const SERVICE_NAMES: readonly string[] = Object.values(SERVICES).map((one) => Object.values(one)[0]!.path.split("/")[1]!);

/**
 * The messages of a method. A sender can leave out fields (RequestOf, ResponseOf); the receiver gets all of them (RequestOutOf,
 * ResponseOutOf).
 */
export type RequestOf<M> = M extends { requestSerialize: (value: infer Q) => unknown } ? Q : never;
export type RequestOutOf<M> = M extends { requestDeserialize: (bytes: Buffer) => infer Q } ? Q : never;
export type ResponseOf<M> = M extends { responseSerialize: (value: infer R) => unknown } ? R : never;
export type ResponseOutOf<M> = M extends { responseDeserialize: (bytes: Buffer) => infer R } ? R : never;

/** The declared methods, without the index signature of grpc-js's type. */
export type MethodsOf<D> = { [M in keyof D as string extends M ? never : M]: D[M] };
