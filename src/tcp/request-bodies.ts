// Keeps node:http from discarding a body that its handler has started to read.
//
// When a response ends, Node discards the request's body unless the request's `_read` has been called. Over its own sockets, it runs the
// handler's first read before it parses the end of the request. Over any other stream, it parses all that has arrived at once, and a
// stream that has its end never calls `_read`. So a handler that pauses such a request and answers early would lose the rest.
import { IncomingMessage } from "node:http";

function read(this: IncomingMessage, size?: number): unknown {
  if (this.readableLength > 0) Object.assign(this, { _consuming: true });
  return Object.getPrototypeOf(this).read.call(this, size);
}

/** Takes the first argument of any event of a server, because requests also come with "checkContinue" and "checkExpectation". */
export function keepBody(request: unknown): void {
  if (request instanceof IncomingMessage && !Object.hasOwn(request, "read")) request.read = read;
}
