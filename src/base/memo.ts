// Caches what is computed from an object that never changes, such as a record or a row. An entry goes when its object is collected.

/** Returns a function that calls `compute` once for each object. Further arguments aren't compared, so they must follow from the object. */
export function memo<Key extends object, Value, Rest extends readonly unknown[] = []>(
  compute: (key: Key, ...rest: Rest) => Value,
): (key: Key, ...rest: Rest) => Value {
  const cache = new WeakMap<Key, Value>();
  return (key, ...rest) => {
    const cached = cache.get(key);
    if (cached !== undefined || cache.has(key)) return cached as Value;
    const value = compute(key, ...rest);
    cache.set(key, value);
    return value;
  };
}
