// Stands in for `Map.prototype.getOrInsertComputed`, which Node 24 lacks.

/** Returns the map's value for the key, after adding the result of `create` if it has none. */
export function getOrInsert<K, V>(map: Map<K, V>, key: K, create: () => NoInfer<V>): V {
  const known = map.get(key)
  if (known !== undefined) return known
  const created = create()
  map.set(key, created)
  return created
}
