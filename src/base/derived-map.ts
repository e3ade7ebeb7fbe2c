// The base class for maps that override `get`, `has` or `set`. Map's own `getOrInsert` and `getOrInsertComputed` bypass these methods, so
// a subclass would miss the change.

export class DerivedMap<K, V> extends Map<K, V> {
  override getOrInsert(key: K, value: V): V {
    return this.getOrInsertComputed(key, () => value);
  }

  override getOrInsertComputed(key: K, compute: (key: K) => V): V {
    if (!this.has(key)) this.set(key, compute(key));
    return this.get(key) as V;
  }
}
