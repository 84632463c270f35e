// Minimum-cost maximum flow by successive shortest paths, augmenting along many paths per round (Ahuja, Magnanti and
// Orlin, Network Flows, chapter 9). It is a test oracle for placement, so it favors simplicity over speed and shares no
// code with placement.

interface Edge {
  readonly to: number
  capacity: number
  readonly cost: number
  /** The index of the reverse edge in the residual graph. */
  readonly back: number
}

/** The state of one round of augmentation along shortest paths. */
interface Search {
  readonly distances: Float64Array
  /** For each node, how many of its edges are known to be dead ends in this round. */
  readonly tried: Uint32Array
  readonly onPath: Uint8Array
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
      const onPath = new Uint8Array(this.#from.length)
      for (let pushed = 1; pushed > 0; amount += pushed, cost += pushed * distance)
        pushed = this.#push({ distances, tried, onPath, sink }, source, Infinity)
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
    const { distances, tried, onPath, sink } = search
    if (node === sink) return max
    onPath[node] = 1
    const edges = this.#from[node] ?? []
    for (; (tried[node] as number) < edges.length; tried[node]!++) {
      const edge = this.#edges[edges[tried[node] as number] as number] as Edge
      if (edge.capacity === 0 || onPath[edge.to] === 1) continue
      if ((distances[edge.to] as number) !== (distances[node] as number) + edge.cost) continue
      const pushed = this.#push(search, edge.to, Math.min(max, edge.capacity))
      if (pushed === 0) continue
      edge.capacity -= pushed
      ;(this.#edges[edge.back] as Edge).capacity += pushed
      onPath[node] = 0
      return pushed
    }
    onPath[node] = 0
    return 0
  }
}
