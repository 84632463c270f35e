// One page of a partition's index: an open-addressing table of (hash, reference) pairs, kept in hash order by ordered
// linear probing (Amble and Knuth, "Ordered hash tables", 1974). A hash's home slot, where probing starts, ascends with
// the hash. One table therefore serves both lookups and ordered scans, and growing it is an in-order copy. The caller
// orders entries with equal hashes.
// Invariant: hashes ascend, and there is no empty slot between an entry's home slot and the entry.

/** A page with more entries is split when it is next rebuilt, which bounds the work of an insertion. */
const ENTRIES_MAX = 3072
/** Load factors: a page is rebuilt when it reaches `max`, and is at `made` afterwards. */
const LOAD = { max: 0.86, made: 0.62 }
/** Extra hash range to allocate when entries arrive in ascending order, as they do while a checkpoint is loaded. */
const AHEAD = 1.5
const HOME_SLOTS_MIN = 8
/** Overflow slots after the last home slot. */
const SPILL = 8

/** The memory that a page takes besides its slots: its own object and that of the typed array. */
export const PAGE_OVERHEAD_BYTES = 320

/** What a key takes in the index at the mean load factor. */
export const INDEX_BYTES_PER_KEY = 11

export class IndexPage {
  /** The lowest hash that belongs to this page. */
  readonly from: number
  /** Two words per slot: the hash and the reference. A reference of 0 marks an empty slot. */
  #slots: Uint32Array
  #count = 0
  /**
   * A hash's home slot is `(hash - #low) * #scale`. A hash outside the range that the page was built for is clamped to
   * the first or last home slot.
   */
  #low = 0
  #scale = 0
  #homeSlots = HOME_SLOTS_MIN

  constructor(from: number) {
    this.from = from
    this.#slots = new Uint32Array(2 * (HOME_SLOTS_MIN + SPILL))
  }

  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#slots.byteLength + PAGE_OVERHEAD_BYTES
  }

  /** The number of slots. */
  get size(): number {
    return this.#slots.length >>> 1
  }

  /** Returns 0 if the slot is empty or out of range. */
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

  /**
   * `slot` must be the result of `seek`, optionally advanced past entries with the same hash. Returns false, with
   * nothing changed, if the page is full and must be rebuilt first.
   */
  insert(slot: number, hash: number, ref: number): boolean {
    const { size } = this
    if (this.#count >= LOAD.max * this.#homeSlots) return false
    let free = slot
    while (free < size && this.#slots[2 * free + 1] !== 0) free++
    if (free >= size) return false
    this.#slots.copyWithin(2 * (slot + 1), 2 * slot, 2 * free)
    this.#slots[2 * slot] = hash
    this.#slots[2 * slot + 1] = ref
    this.#count++
    return true
  }

  /** Removes an entry by backward shift: the following entries move back unless they are in their home slots. */
  remove(slot: number): void {
    const slots = this.#slots
    const { size } = this
    let end = slot + 1
    while (end < size && slots[2 * end + 1] !== 0 && this.#homeSlot(slots[2 * end] as number) < end) end++
    slots.copyWithin(2 * slot, 2 * (slot + 1), 2 * end)
    slots[2 * (end - 1)] = 0
    slots[2 * (end - 1) + 1] = 0
    this.#count--
  }

  /** Whether so few entries are left that the page should be rebuilt smaller. */
  get isSparse(): boolean {
    return this.#homeSlots > HOME_SLOTS_MIN && this.#count < LOAD.made * 0.5 * this.#homeSlots
  }

  /** Rebuilds the page with free slots for `hash` and more. Returns one page, or two if one would be too large. */
  remade(hash: number): IndexPage[] {
    const entries = this.#entries()
    const count = entries.length / 2
    const ahead = count > 0 && hash > (entries[2 * count - 2] as number) ? AHEAD : 1
    let middle = count > ENTRIES_MAX ? count >> 1 : 0
    // Entries with the same hash must stay in the same page.
    while (middle > 0 && middle < count && entries[2 * middle] === entries[2 * middle - 2]) middle++
    if (middle === 0 || middle === count) return [IndexPage.#of(this.from, entries, ahead)]
    return [
      IndexPage.#of(this.from, entries.subarray(0, 2 * middle), 1),
      IndexPage.#of(entries[2 * middle] as number, entries.subarray(2 * middle), ahead),
    ]
  }

  /** The entries in order, without empty slots. */
  #entries(): Uint32Array {
    const entries = new Uint32Array(2 * this.#count)
    let at = 0
    for (let slot = this.next(0); slot < this.size; slot = this.next(slot + 1)) {
      entries[at++] = this.#slots[2 * slot] as number
      entries[at++] = this.#slots[2 * slot + 1] as number
    }
    return entries
  }

  static #of(from: number, entries: Uint32Array, ahead: number): IndexPage {
    const page = new IndexPage(from)
    const count = entries.length / 2
    if (count === 0) return page
    const low = entries[0] as number
    page.#homeSlots = Math.max(HOME_SLOTS_MIN, Math.ceil((ahead * count) / LOAD.made))
    page.#low = low
    page.#scale = page.#homeSlots / (ahead * ((entries[2 * count - 2] as number) - low + 1))
    // Find the last slot needed. Clustered hashes displace each other, in the worst case far past the last home slot.
    let last = -1
    for (let i = 0; i < count; i++) last = Math.max(last + 1, page.#homeSlot(entries[2 * i] as number))
    const slots = new Uint32Array(2 * (Math.max(page.#homeSlots, last + 1) + SPILL))
    last = -1
    for (let i = 0; i < count; i++) {
      last = Math.max(last + 1, page.#homeSlot(entries[2 * i] as number))
      slots[2 * last] = entries[2 * i] as number
      slots[2 * last + 1] = entries[2 * i + 1] as number
    }
    page.#slots = slots
    page.#count = count
    return page
  }
}
