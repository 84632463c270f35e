// Parses JSON so that it can be serialized again without changing the digits of any number.

interface RawJson {
  readonly rawJSON: string
}

const { rawJSON, isRawJSON } = JSON as unknown as {
  rawJSON: (text: string) => RawJson
  isRawJSON: (value: unknown) => value is RawJson
}

/** Numbers become objects that `JSON.stringify` writes with their original digits, which a double could round. */
export function parseKeepingDigits(text: string): unknown {
  return JSON.parse(text, (_name, item: unknown, context?: { source: string }) =>
    typeof item === 'number' && context ? rawJSON(context.source) : item,
  )
}

/** The text of a number from `parseKeepingDigits`. Null for any other value. */
export function keptDigitsOf(value: unknown): string | null {
  return isRawJSON(value) ? value.rawJSON : null
}
