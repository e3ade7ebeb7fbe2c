// Lets a gRPC client end its attempt to connect. grpc-js leaves that socket open when the client is closed. Behind a firewall that drops
// packets, it would stay for two minutes, and keep a program from exiting. So a resolver adds a signal to the address, which grpc-js passes
// on to `net.connect`.
//
// An address can also bring its own way to connect, for HTTP proxies. grpc-js' support for these never tries the direct path, ignores
// HTTPS_PROXY in upper case, and only logs what the proxy has answered.
import type { Socket } from "node:net";
import { type ChannelOptions, experimental } from "@grpc/grpc-js";
import { Http2SubchannelConnector } from "@grpc/grpc-js/build/src/transport.js";
import { tryParseAddress } from "../../net/address.ts";
import { tryHostAndPort } from "../../net/host-and-port.ts";

const SCHEME = "weft-host";
const OPTION = "weft.address";

class AddressResolver implements experimental.Resolver {
  readonly #listener: experimental.ResolverListener;
  readonly #address: experimental.SubchannelAddress;
  #hasAnswered = false;

  constructor(_target: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
    this.#listener = listener;
    this.#address = options[OPTION];
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  updateResolution(): void {
    if (this.#hasAnswered) return;
    this.#hasAnswered = true;
    process.nextTick(() => this.#listener(experimental.statusOrFromValue([{ addresses: [this.#address] }]), {}, null, ""));
  }

  /** An idle channel calls this, and asks again later. */
  destroy(): void {
    this.#hasAnswered = false;
  }
}

experimental.registerResolver(SCHEME, AddressResolver);

type Dial = () => Promise<Socket>;

/** A part of grpc-js without a public name. It has no option for a socket of the caller's. */
interface TcpConnector {
  tcpConnect(address: experimental.SubchannelAddress & { readonly dial?: Dial }, options: ChannelOptions): Promise<Socket>;
}

const connector = Http2SubchannelConnector.prototype as unknown as TcpConnector;
const { tcpConnect } = connector;
connector.tcpConnect = function (address, options) {
  return address.dial?.() ?? tcpConnect.call(this, address, options);
};

export interface ClientTarget {
  readonly target: string;
  readonly options: ChannelOptions;
}

/** Returns the target of a client whose connections `dial` opens. */
export function dialedTarget(place: string, dial: Dial): ClientTarget {
  return { target: `${SCHEME}:${place}`, options: { [OPTION]: { ...tryHostAndPort(place, 0), dial } } };
}

/** Returns a client's target and options. `signal` destroys its socket. DNS names stay with grpc-js' own resolver. */
export function abortableTarget(place: string, signal: AbortSignal): ClientTarget {
  const address = tryHostAndPort(place, 0);
  if (!address || tryParseAddress(address.host) === null) return { target: place, options: {} };
  return { target: `${SCHEME}:${place}`, options: { [OPTION]: { ...address, signal } } };
}
