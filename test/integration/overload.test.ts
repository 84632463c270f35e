import { test } from 'vitest'
import { overload } from '../../scripts/torture/scenarios/overload.ts'
import { atLeast, SCENARIO_WITHIN_MS, shortScenario } from './short-scenario.ts'

test(
  'nothing is shed for 400 connections that wait for their answers, even if the node is paused',
  async () => atLeast(await shortScenario(overload, 0), { 'answered in the closed loop': 400 }),
  SCENARIO_WITHIN_MS,
)
