// A helper for freshness tests: runs a sequence of operations on one key and feeds them to the freshness checker.

import { checkFreshness, joinStrictWrite } from '../../../src/simulator/checkers/causality/freshness.ts'
import { type Guarantee, type ReadSpec, readOf, writeOf } from './outcomes.ts'
import { Scene, type SceneOptions, type StagedWrite, type WriteSpec } from './scene.ts'

export class Scenario {
  readonly scene: Scene

  private constructor(scene: Scene) {
    this.scene = scene
  }

  static async begin(options: SceneOptions = {}): Promise<Scenario> {
    return new Scenario(await Scene.open(options))
  }

  write(id: string, spec: WriteSpec & { readonly guarantee?: Guarantee } = {}): StagedWrite {
    const write = this.scene.write(id, spec)
    const deleted = spec.kind === 'delete'
    const acknowledged = (spec.fate ?? 'acknowledged') === 'acknowledged'
    if (acknowledged) joinStrictWrite(writeOf(this.scene, write, { guarantee: spec.guarantee ?? 'strict', deleted }))
    return write
  }

  /** Checks a read that returns `shows`, and returns the guarantees that it violates. */
  read(shows: readonly StagedWrite[], spec: ReadSpec = {}): string[] {
    const before = this.scene.found.length
    checkFreshness(this.scene.world, readOf(this.scene, { shows, ...spec }))
    return this.scene.guarantees.slice(before)
  }
}
