// Node's own class for HTTP requests. In the tests of an app with an embedded host, nock 14 and msw 2 replace `request` and `ClientRequest`
// of node:http, and refuse requests that they don't know. Their classes extend Node's, or are proxies for it.
import http from "node:http";

/** Returns the class that extends OutgoingMessage directly. */
export function nodeClientRequest(): typeof http.ClientRequest {
  for (let one = http.ClientRequest.prototype; one !== null; one = Object.getPrototypeOf(one)) {
    if (Object.getPrototypeOf(one) === http.OutgoingMessage.prototype) return one.constructor as typeof http.ClientRequest;
  }
  return http.ClientRequest;
}
