// One page of a partition's index: an open-addressing table of (hash, reference) pairs, kept in hash order by ordered
// linear probing (Amble and Knuth, "Ordered hash tables", 1974). A hash's home slot, where probing starts, ascends with
// the hash. One table therefore serves both lookups and ordered scans, and growing it is an in-order copy. The caller
// orders entries with equal hashes.
//
// Each entry also has a label from 1 to `LABELS`, which stands for its bucket. Searching the labels is far cheaper than
// reading each item to learn its bucket. They take a byte for each slot, but only in a page where they differ.
//
// Invariant: hashes ascend, and there is no empty slot between an entry's home slot and the entry.

/** A page with more entries is split when it is next rebuilt, which bounds the work of an insertion. */
const ENTRIES_MAX = 3072
/** Load factors: a page is rebuilt when it reaches `max`, and is at `rebuilt` afterwards. */
const LOAD = { max: 0.86, rebuilt: 0.62 }
/** Extra hash range to allocate when entries arrive in ascending order, as they do while a checkpoint is loaded. */
const AHEAD = 1.5
const HOME_SLOTS_MIN = 8
/** Overflow slots after the last home slot. */
const OVERFLOW_SLOTS = 8

/** The memory that a page takes besides its slots: its own object and that of the typed array. */
const PAGE_OVERHEAD_BYTES = 320

/** The memory of the object that holds a page's labels. */
const LABELS_OVERHEAD_BYTES = 200

export const LABELS = 255

/** What a key takes in the index at the mean load factor, without its label. */
export const INDEX_BYTES_PER_KEY = 11

export class IndexPage {
  /** The lowest hash that belongs to this page. */
  readonly from: number
  count = 0
  /** Two words per slot: the hash and the reference. A reference of 0 marks an empty slot. */
  #slots: Uint32Array
  /** The label of each slot, or 0 if it is empty. Null while all entries have `#soleLabel`. */
  #labels: Buffer | null = null
  #soleLabel = 0
  /**
   * A hash's home slot is `(hash - #low) * #scale`. A hash outside the range that the page was built for is clamped to
   * the first or last home slot.
   */
  #low = 0
  #scale = 0
  #homeSlots = HOME_SLOTS_MIN

  constructor(from: number) {
    this.from = from
    this.#slots = new Uint32Array(2 * (HOME_SLOTS_MIN + OVERFLOW_SLOTS))
  }

  get bytes(): number {
    const labelBytes = this.#labels === null ? 0 : this.#labels.length + LABELS_OVERHEAD_BYTES
    return this.#slots.byteLength + labelBytes + PAGE_OVERHEAD_BYTES
  }

  /** The number of slots. */
  get size(): number {
    return this.#slots.length >>> 1
  }

  /** Returns the reference in a slot, or 0 if the slot is empty or out of range. */
  ref(slot: number): number {
    return this.#slots[2 * slot + 1] ?? 0
  }

  hash(slot: number): number {
    return this.#slots[2 * slot] as number
  }

  setRef(slot: number, ref: number): void {
    this.#slots[2 * slot + 1] = ref
  }

  #homeSlot(hash: number): number {
    const place = Math.floor((hash - this.#low) * this.#scale)
    if (place < 0) return 0
    return place < this.#homeSlots ? place : this.#homeSlots - 1
  }

  /** The slot of the first entry with this hash, or where such an entry would be inserted. */
  seek(hash: number): number {
    const slots = this.#slots
    let slot = this.#homeSlot(hash)
    while ((slots[2 * slot + 1] ?? 0) !== 0 && (slots[2 * slot] as number) < hash) slot++
    return slot
  }

  /** The first occupied slot at or after `slot`, or `size` if there is none. */
  next(slot: number): number {
    const { size } = this
    let at = slot
    while (at < size && this.#slots[2 * at + 1] === 0) at++
    return at
  }

  /** Like `next`, for the entries with this label. */
  nextLabelled(slot: number, label: number): number {
    const labels = this.#labels
    if (labels === null) return label === this.#soleLabel ? this.next(slot) : this.size
    // The call of `indexOf` pays off only if there is something to skip.
    let at = slot
    while (at < labels.length && labels[at] === 0) at++
    if (labels[at] !== label) at = labels.indexOf(label, at)
    return at < 0 ? this.size : at
  }

  /**
   * Inserts an entry. `slot` must be the result of `seek`, optionally advanced past entries with the same hash. Returns
   * false, with nothing changed, if the page is full and must be rebuilt first.
   */
  insert(slot: number, hash: number, ref: number, label: number): boolean {
    const { size } = this
    if (this.count >= LOAD.max * this.#homeSlots) return false
    let free = slot
    while (free < size && this.#slots[2 * free + 1] !== 0) free++
    if (free >= size) return false
    for (let to = free; to > slot; to--) this.#copy(to - 1, to)
    if (this.count === 0) this.#soleLabel = label
    if (label !== this.#soleLabel) this.#labels ??= this.#labelEachSlot()
    this.#set(slot, hash, ref, label)
    this.count++
    return true
  }

  #labelEachSlot(): Buffer {
    const labels = Buffer.alloc(this.size)
    for (let slot = this.next(0); slot < this.size; slot = this.next(slot + 1)) labels[slot] = this.#soleLabel
    return labels
  }

  #label(slot: number): number {
    return this.#labels === null ? this.#soleLabel : (this.#labels[slot] as number)
  }

  #set(slot: number, hash: number, ref: number, label: number): void {
    this.#slots[2 * slot] = hash
    this.#slots[2 * slot + 1] = ref
    if (this.#labels !== null) this.#labels[slot] = label
  }

  #copy(from: number, to: number): void {
    const slots = this.#slots
    slots[2 * to] = slots[2 * from] as number
    slots[2 * to + 1] = slots[2 * from + 1] as number
    if (this.#labels !== null) this.#labels[to] = this.#labels[from] as number
  }

  /** Removes an entry by backward shift: the following entries move back unless they are in their home slots. */
  remove(slot: number): void {
    const slots = this.#slots
    const { size } = this
    let end = slot + 1
    while (end < size && slots[2 * end + 1] !== 0 && this.#homeSlot(slots[2 * end] as number) < end) end++
    for (let from = slot + 1; from < end; from++) this.#copy(from, from - 1)
    this.#set(end - 1, 0, 0, 0)
    this.count--
  }

  /** Whether so few entries are left that the page should be rebuilt smaller. */
  get isSparse(): boolean {
    return this.#homeSlots > HOME_SLOTS_MIN && this.count < LOAD.rebuilt * 0.5 * this.#homeSlots
  }

  /** Rebuilds the page with free slots for `hash` and more. Returns one page, or two if one would be too large. */
  rebuilt(hash: number): IndexPage[] {
    const occupied = this.#occupiedSlots()
    const count = occupied.length
    const hashAt = (entry: number): number => this.hash(occupied[entry] as number)
    const ahead = count > 0 && hash > hashAt(count - 1) ? AHEAD : 1
    let middle = count > ENTRIES_MAX ? count >> 1 : 0
    // Entries with the same hash must stay in the same page.
    while (middle > 0 && middle < count && hashAt(middle) === hashAt(middle - 1)) middle++
    if (middle === 0 || middle === count) return [this.#pageWith(this.from, occupied, ahead)]
    return [
      this.#pageWith(this.from, occupied.slice(0, middle), 1),
      this.#pageWith(hashAt(middle), occupied.slice(middle), ahead),
    ]
  }

  #occupiedSlots(): number[] {
    const occupied = new Array<number>(this.count)
    let at = 0
    for (let slot = this.next(0); slot < this.size; slot = this.next(slot + 1)) occupied[at++] = slot
    return occupied
  }

  /** A new page with the entries that this one has in the `occupied` slots. */
  #pageWith(from: number, occupied: readonly number[], ahead: number): IndexPage {
    const page = new IndexPage(from)
    const count = occupied.length
    if (count === 0) return page
    const low = this.hash(occupied[0] as number)
    const high = this.hash(occupied[count - 1] as number)
    page.#homeSlots = Math.max(HOME_SLOTS_MIN, Math.ceil((ahead * count) / LOAD.rebuilt))
    page.#low = low
    page.#scale = page.#homeSlots / (ahead * (high - low + 1))
    // Find the last slot needed. Clustered hashes displace each other, in the worst case far past the last home slot.
    let last = -1
    for (const slot of occupied) last = Math.max(last + 1, page.#homeSlot(this.hash(slot)))
    page.#slots = new Uint32Array(2 * (Math.max(page.#homeSlots, last + 1) + OVERFLOW_SLOTS))
    page.count = count
    page.#soleLabel = this.#label(occupied[0] as number)
    const isMixed = this.#labels !== null && occupied.some((slot) => this.#label(slot) !== page.#soleLabel)
    if (isMixed) page.#labels = Buffer.alloc(page.size)
    last = -1
    for (const slot of occupied) {
      const hash = this.hash(slot)
      last = Math.max(last + 1, page.#homeSlot(hash))
      page.#set(last, hash, this.ref(slot), this.#label(slot))
    }
    return page
  }
}
