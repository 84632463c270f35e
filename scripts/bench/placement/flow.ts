// A flow of the greatest amount and of these the least cost (successive shortest paths, many at a time; Ahuja, Magnanti, Orlin: Network
// Flows, chapter 9). Slow and plain: it judges placement, and shares no code with it.

interface Edge {
  readonly to: number
  capacity: number
  readonly cost: number
  /** The edge that takes back what went over this one. */
  readonly back: number
}

/** One round of pushing along shortest ways. */
interface Search {
  readonly distances: Float64Array
  /** By node: how many of its edges lead nowhere any more. */
  readonly tried: Uint32Array
  readonly onWay: Uint8Array
  readonly sink: number
}

export class FlowNetwork {
  readonly #edges: Edge[] = []
  readonly #from: number[][] = []

  node(): number {
    return this.#from.push([]) - 1
  }

  edge(from: number, to: number, capacity: number, cost: number): void {
    const at = this.#edges.length
    this.#edges.push({ to, capacity, cost, back: at + 1 }, { to: from, capacity: 0, cost: -cost, back: at })
    this.#from[from]?.push(at)
    this.#from[to]?.push(at + 1)
  }

  run(source: number, sink: number): { readonly amount: number; readonly cost: number } {
    let amount = 0
    let cost = 0
    for (;;) {
      const distances = this.#distances(source)
      const distance = distances[sink] as number
      if (distance === Infinity) return { amount, cost }
      const tried = new Uint32Array(this.#from.length)
      const onWay = new Uint8Array(this.#from.length)
      for (let pushed = 1; pushed > 0; amount += pushed, cost += pushed * distance)
        pushed = this.#push({ distances, tried, onWay, sink }, source, Infinity)
    }
  }

  #distances(source: number): Float64Array {
    const distances = new Float64Array(this.#from.length).fill(Infinity)
    distances[source] = 0
    const waits = new Uint8Array(this.#from.length)
    const queue = [source]
    for (let at = 0; at < queue.length; at++) {
      const node = queue[at] as number
      waits[node] = 0
      for (const index of this.#from[node] ?? []) {
        const { to, capacity, cost } = this.#edges[index] as Edge
        const distance = (distances[node] as number) + cost
        if (capacity === 0 || distance >= (distances[to] as number)) continue
        distances[to] = distance
        if (waits[to] === 0) queue.push(to)
        waits[to] = 1
      }
    }
    return distances
  }

  #push(search: Search, node: number, max: number): number {
    const { distances, tried, onWay, sink } = search
    if (node === sink) return max
    onWay[node] = 1
    const edges = this.#from[node] ?? []
    for (; (tried[node] as number) < edges.length; tried[node]!++) {
      const edge = this.#edges[edges[tried[node] as number] as number] as Edge
      if (edge.capacity === 0 || onWay[edge.to] === 1) continue
      if ((distances[edge.to] as number) !== (distances[node] as number) + edge.cost) continue
      const pushed = this.#push(search, edge.to, Math.min(max, edge.capacity))
      if (pushed === 0) continue
      edge.capacity -= pushed
      ;(this.#edges[edge.back] as Edge).capacity += pushed
      onWay[node] = 0
      return pushed
    }
    onWay[node] = 0
    return 0
  }
}
