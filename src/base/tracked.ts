// State that announces its own changes. A computation remembers which state it has read, and is told when any of that is written.
//
//   reader.run(compute) ─> holder.get() notes the reader        holder.set(value) ─> each reader's `changed`
//
// Computations are synchronous, so the one that is running is a variable of this module, and holders need no reference to their readers.
// Outside of a computation, reading costs one comparison. The controller's plan is built on this (src/controller/plan/owners.ts).
import { DerivedMap } from "./derived-map.ts";

/** The inputs that the running computation has read. */
let reading: Set<Input> | null = null;

/** One piece of state that is kept elsewhere. Its owner calls `read` wherever it is read, and `changed` wherever it is written. */
export class Input {
  readonly #readers = new Set<Reader>();
  readonly #unused: (() => void) | undefined;

  /** `unused`: called when its last reader has left. */
  constructor(unused?: () => void) {
    this.#unused = unused;
  }

  read(): void {
    reading?.add(this);
  }

  changed(): void {
    for (const reader of this.#readers) reader.changed();
  }

  /** Only for `Reader`. */
  subscribe(reader: Reader): void {
    this.#readers.add(reader);
  }

  /** Only for `Reader`. */
  unsubscribe(reader: Reader): void {
    this.#readers.delete(reader);
    if (this.#readers.size === 0) this.#unused?.();
  }
}

/** An input for each key. It only takes memory while it has readers. */
export class KeyedInputs<K> {
  readonly #inputs = new Map<K, Input>();

  read(key: K): void {
    if (reading === null) return;
    let input = this.#inputs.get(key);
    if (input === undefined) {
      input = new Input(() => this.#inputs.delete(key));
      this.#inputs.set(key, input);
    }
    input.read();
  }

  changed(key: K): void {
    this.#inputs.get(key)?.changed();
  }
}

/** A computation that is repeated when its inputs change. Computations must not be nested. */
export class Reader {
  /** Called for each change of an input. It should only note that `run` is due. */
  readonly changed: () => void;
  #inputs: ReadonlySet<Input> = new Set();

  constructor(changed: () => void) {
    this.changed = changed;
  }

  /** What `compute` reads replaces what it read the last time, even if it throws. */
  run<T>(compute: () => T): T {
    const inputs = new Set<Input>();
    reading = inputs;
    try {
      return compute();
    } finally {
      reading = null;
      this.#follow(inputs);
    }
  }

  stop(): void {
    this.#follow(new Set());
  }

  #follow(inputs: ReadonlySet<Input>): void {
    for (const input of inputs) if (!this.#inputs.has(input)) input.subscribe(this);
    for (const input of this.#inputs) if (!inputs.has(input)) input.unsubscribe(this);
    this.#inputs = inputs;
  }
}

/** One value. Setting an equal one announces nothing. */
export class Tracked<T> {
  readonly #input = new Input();
  readonly #isEqual: (a: T, b: T) => boolean;
  #value: T;

  constructor(value: T, isEqual: (a: T, b: T) => boolean = Object.is) {
    this.#value = value;
    this.#isEqual = isEqual;
  }

  get(): T {
    this.#input.read();
    return this.#value;
  }

  /** Reports whether the value has changed. */
  set(value: T): boolean {
    if (this.#isEqual(value, this.#value)) return false;
    this.#value = value;
    this.#input.changed();
    return true;
  }
}

/** A map. Readers of one key are told about that key, and readers that iterate about every key. Values are compared by identity. */
export class TrackedMap<K, V> extends DerivedMap<K, V> {
  readonly #byKey = new KeyedInputs<K>();
  readonly #all = new Input();

  // biome-ignore lint/complexity/noUselessConstructor: Map's would call `set` before the fields exist
  constructor() {
    super();
  }

  override get(key: K): V | undefined {
    this.#byKey.read(key);
    return super.get(key);
  }

  override has(key: K): boolean {
    this.#byKey.read(key);
    return super.has(key);
  }

  override set(key: K, value: V): this {
    if (super.has(key) && super.get(key) === value) return this;
    super.set(key, value);
    this.#changed(key);
    return this;
  }

  override delete(key: K): boolean {
    const isChange = super.delete(key);
    if (isChange) this.#changed(key);
    return isChange;
  }

  override clear(): void {
    for (const key of super.keys()) this.delete(key);
  }

  override get size(): number {
    this.#all.read();
    return super.size;
  }

  override forEach(visit: (value: V, key: K, map: Map<K, V>) => void): void {
    for (const [key, value] of this) visit(value, key, this);
  }

  override keys(): MapIterator<K> {
    this.#all.read();
    return super.keys();
  }

  override values(): MapIterator<V> {
    this.#all.read();
    return super.values();
  }

  override entries(): MapIterator<[K, V]> {
    this.#all.read();
    return super.entries();
  }

  override [Symbol.iterator](): MapIterator<[K, V]> {
    return this.entries();
  }

  #changed(key: K): void {
    this.#byKey.changed(key);
    this.#all.changed();
  }
}
