// The addon's part for worker threads: the poller moves frames between the kernel and the engine's memory, and Aead encrypts and decrypts
// them there. native.ts describes the rest of the addon.

/** Positions in the engine's memory. `attach` checks them against the memory's length. */
export interface PollerLayout {
  rxRing: number;
  rxRingCount: number;
  txRing: number;
  txRingCount: number;
  iovecs: number;
  iovecCount: number;
  arena: number;
  arenaBytes: number;
  headroomBytes: number;
  tailroomBytes: number;
  perTap: number;
  perUnderlay: number;
  batchBytes: number;
  /** Where `poll` writes a double: the monotonic time in milliseconds when it returned. */
  polledMs: number;
  /** Where the engine records which flows the kernel may forward. `flush` empties it. */
  known: number;
}

export interface PollerStats {
  polls: number;
  sleeps: number;
  spinUs: number;
  wakes: number;
  receiveCalls: number;
  sendCalls: number;
  /** Errors of read and recvmmsg except EAGAIN, by the errno's name. */
  receiveErrors: Record<string, number>;
  sendErrors: Record<string, number>;
}

/**
 * The poller of one worker thread. Only that thread may use it, except for `wake`, which any thread may call with the eventfd. A thread
 * that sleeps in `poll` can't be terminated: wake it, and let it end. A garbage-collected poller closes all its descriptors.
 */
export interface Poller {
  /** The eventfd; the module's `wake(fd)` ends a sleep in `poll`. */
  readonly wakeFd: number;
  /** Gives the poller the engine's memory, which it keeps from being collected. Call this again when the engine is rebuilt. */
  attach(memory: Uint8Array, layout: PollerLayout): void;
  /**
   * Receives the descriptor's frames as `port` from now on. The poller uses a duplicate: the caller still has to close the descriptor,
   * after `remove` or `release`, or when the poller's thread has died. The descriptor becomes non-blocking. An open TAP keeps its namespace
   * alive, so deleting the namespace's path doesn't make the port fail.
   */
  addTap(port: number, fd: number): void;
  /** Says by which veth (`openVeth`) the port reaches its sandbox. The kernel forwards known flows between such ports. */
  setVeth(port: number, veth: number): void;
  /** Makes `poll` tell the fast path four times a second that the engine runs. */
  writeHeartbeats(): void;
  /** As `addTap`, for a socket from openPacket. `sender`, from openSiblings, sends its untagged frames. */
  addPacket(port: number, fd: number, sender?: number): void;
  /**
   * The same for a virtual machine's socket, from openMachine. Also opens the socket next to it, where the machine may connect a stream.
   */
  addMachine(port: number, fd: number): void;
  /**
   * `fds[0]` receives. The others send; the descriptor's socket field modulo their number selects one. A single socket does both. All
   * sockets of a port have the same address family. Link-local peers aren't supported, because there is no scope id.
   */
  addUdp(port: number, fds: number[]): void;
  /** Adds a socket that rarely receives anything. It is only read when epoll reports it, and costs the other ports nothing. */
  addQuiet(port: number, fd: number): void;
  /** Adds a port for sending only, because another worker's poller reads it: a TAP, a packet socket, or the second end of openHandover. */
  addSender(port: number, fd: number, isSocket: boolean, sender?: number): void;
  /**
   * Receives what other pollers send through the second end of openHandover. The frames appear as those of the ports that received them.
   */
  addHandover(port: number, fd: number): void;
  /**
   * Stops polling `port`, if it exists. Resolves when its duplicates are closed. A separate thread closes them, because closing a TAP can
   * take 16 ms.
   */
  remove(port: number): Promise<void>;
  /**
   * Like `remove`, but returns immediately. For ports whose descriptors the caller still has open, so closing the duplicates takes no time.
   */
  release(port: number): void;
  /** Doesn't read `port` for this long. Its frames wait in the kernel's queue, and are dropped if the queue is full. */
  rest(port: number, us: number): void;
  /** CPU time of the calling thread. */
  cpuMs(): number;
  /**
   * Fills the receive ring: tries immediately, spins up to the spin time if there was traffic recently, then sleeps up to `timeoutMs`.
   * Returns the number of descriptors, or 0 after a timeout or a wake-up. Ports that fail permanently (EBADFD) are muted, and `failed`
   * returns them.
   */
  poll(timeoutMs: number): number;
  /** Returns true once after a wake-up: the caller has messages to read. `poll` doesn't sleep before this was called. */
  woken(): boolean;
  /**
   * Sends `count` descriptors of the transmit ring. Sets TX_ERRNO of each to 0, or to the reason why it was refused: EFAULT or EINVAL for
   * positions outside the memory or the iovecs, ENXIO for an unknown port, ENODEV for a muted one. Returns how many were refused.
   */
  flush(count: number): number;
  /** Sets how long `poll` can spin before it sleeps; 0 for never. It only spins if the last batch is younger than a few milliseconds. */
  setSpinUs(us: number): void;
  /** Immediately sends what a fault has delayed on its way to or from `port` (TX_DELAY_MS). */
  releaseDelayed(port: number): void;
  /** Limits the frames that wait for that. `flush` refuses others by EDQUOT. */
  /** Whether trains of equally long datagrams are sent datagram by datagram, because the kernel would break them. */
  cutEqualTrains(cut: boolean): void;
  setDelayedBytes(bytes: number): void;
  /** The ports that were muted since the last call, with the errno's name. */
  failed(): { port: number; error: string }[];
  stats(): PollerStats;
}

/**
 * Encrypts and decrypts datagrams in the engine's memory; wasm/shared/aead.ts describes the operations. Each worker thread has one. Keys
 * are in separate memory, which is locked if the limit allows it, excluded from core files, and overwritten when a key is removed.
 */
export interface Aead {
  /** Gives it the engine's memory, which no other thread can have. Keys remain. */
  attach(memory: Uint8Array): void;
  /** `material` is the key followed by its salt. It is only copied into the slot, so that the caller can overwrite it. */
  setKey(slot: number, algorithm: number, material: Uint8Array): void;
  /** Does nothing if the slot has no key. */
  removeKey(slot: number): void;
  /** Executes `count` operations starting at position `at`. Returns how many didn't end in AEAD_DONE. */
  run(at: number, count: number): number;
  /** Whether all pages that ever contained a key were locked in memory. */
  readonly locked: boolean;
  /** Whether the CPU has the instructions that make AES-GCM fast. */
  readonly hasFastAes: boolean;
}
