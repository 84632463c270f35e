// A helper for freshness tests: runs a sequence of operations on one key and feeds them to the freshness checker.

import { checkFreshness, joinStrictWrite } from '../../../src/simulator/checkers/freshness.ts'
import { type Guarantee, type ReadReported, readOf, writeOf } from './outcomes.ts'
import { Scene, type SceneOptions, type Reported, type WriteReported } from './scene.ts'

export class Scenario {
  readonly scene: Scene

  private constructor(scene: Scene) {
    this.scene = scene
  }

  static async begin(options: SceneOptions = {}): Promise<Scenario> {
    return new Scenario(await Scene.open(options))
  }

  write(id: string, reported: WriteReported & { readonly guarantee?: Guarantee } = {}): Reported {
    const write = this.scene.write(id, reported)
    const deleted = reported.kind === 'delete'
    const acknowledged = (reported.fate ?? 'acknowledged') === 'acknowledged'
    if (acknowledged)
      joinStrictWrite(writeOf(this.scene, write, { guarantee: reported.guarantee ?? 'strict', deleted }))
    return write
  }

  /** Checks a read that returns `shows`, and returns the guarantees that it violates. */
  read(shows: readonly Reported[], reported: ReadReported = {}): string[] {
    const before = this.scene.found.length
    checkFreshness(this.scene.world, readOf(this.scene, { shows, ...reported }))
    return this.scene.guarantees.slice(before)
  }
}
