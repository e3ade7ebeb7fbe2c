// Lets gRPC's client authenticate a local channel. grpc-js opens the socket itself, and only its credentials can replace that.
import { CallCredentials, ChannelCredentials, credentials, type experimental } from "@grpc/grpc-js";
import type { ChannelAddress } from "../system/channels/channel.ts";

type Authenticate = NonNullable<ChannelAddress["authenticate"]>;

class AuthenticatedChannel extends ChannelCredentials {
  readonly #authenticate: Authenticate;

  constructor(authenticate: Authenticate) {
    super();
    this.#authenticate = authenticate;
  }

  /** The server sees plain HTTP/2, too. */
  _isSecure(): boolean {
    return false;
  }

  _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  _createSecureConnector(): experimental.SecureConnector {
    return {
      connect: async (socket) => ({ socket: await this.#authenticate(socket), secure: false }),
      waitForReady: async () => {},
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy() {},
    };
  }
}

export const credentialsFor = ({ authenticate }: ChannelAddress): ChannelCredentials =>
  authenticate === undefined ? credentials.createInsecure() : new AuthenticatedChannel(authenticate);
