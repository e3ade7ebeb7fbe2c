// The addresses at which DNS resolvers listen inside of sandboxes and containers.

/** The resolver's own address in a sandbox. It must not ask itself. */
export const RESOLVER_ADDRESS = "127.0.0.11";
/** For Docker's containers, where Docker's own resolver has the other address. `docker run --dns` names this one. */
export const CONTAINER_RESOLVER_ADDRESS = "127.0.0.12";
