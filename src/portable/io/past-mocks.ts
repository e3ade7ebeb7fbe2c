// Opens a host's own connections past nock and msw. They replace net.Socket's `connect`, and hold back or refuse whatever isn't HTTP/1,
// such as the calls between hosts. Node can't return the original, so this uses the exemption that they have for their own sockets.

/** Both get it from the package @mswjs/interceptors. */
interface Exemption {
  /** Exempts the next connection that `open` or any of its callbacks makes. */
  run<T>(open: () => T): T;
  consume(): boolean;
}

/** `open` makes one connection. */
export function pastMocks<T>(open: () => T): T {
  const exemption = (globalThis as { __MSW_INTERNAL_CONNECTION_CONTEXT?: Exemption }).__MSW_INTERNAL_CONNECTION_CONTEXT;
  if (exemption === undefined) return open();
  return exemption.run(() => {
    try {
      return open();
    } finally {
      // If it stayed unused, it would let a request of the app escape its mocks.
      exemption.consume();
    }
  });
}
