// The readers of `quorate import`: the common ways of saving a file give the records of the clean file, or a message
// that names the cause, and a bad line costs only itself.

import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { type InputOptions, readRecords } from '../../../src/tools/transfer/input/read-records.ts'
import { SeenKeys } from '../../../src/tools/transfer/input/seen-keys.ts'
import { ruleOfFields, ruleOfTemplate } from '../../../src/tools/transfer/input/to-record.ts'
import { type ExportRecord, lineOf } from '../../../src/support/export-record.ts'
import { saying } from '../cli/fake-node.ts'

interface Read {
  /** `key=value` of each record. */
  readonly items: string[]
  readonly records: ExportRecord[]
  /** `line: reason` of each bad item. */
  readonly bad: string[]
  readonly notices: string[]
  error?: string
}

type Options = Partial<InputOptions> & { readonly chunkBytes?: number }

async function read(input: string | Buffer, options: Options = {}): Promise<Read> {
  const { chunkBytes = 65_536 } = options
  async function* chunks(): AsyncGenerator<Buffer> {
    const bytes = Buffer.from(input)
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  const result: Read = { items: [], records: [], bad: [], notices: [] }
  try {
    const notify = (notice: string): void => void result.notices.push(notice)
    for await (const entry of readRecords(chunks(), { name: '-', rule: null, ...options }, notify)) {
      if (entry.type === 'bad') result.bad.push(`${entry.line}: ${entry.reason}`)
      else {
        result.records.push(entry.record)
        result.items.push(`${entry.record.key}=${entry.record.values.map(({ bytes }) => bytes.toString()).join('|')}`)
      }
    }
  } catch (error) {
    result.error = (error as Error).message
  }
  return result
}

const matching = (...patterns: RegExp[]): unknown[] => patterns.map((one): unknown => expect.stringMatching(one))
const BY_ID = { rule: ruleOfFields(['id']) }
const NUMBERED = { rule: 'position' } as const

const SAVED_AS: Readonly<Record<string, (text: string) => string | Buffer>> = {
  'as it is': (text) => text,
  CRLF: (text) => text.replaceAll('\n', '\r\n'),
  CR: (text) => text.replaceAll('\n', '\r'),
  'no final line break': (text) => text.trimEnd(),
  'empty lines around it': (text) => `\n\n${text}\n \n`,
  'Ctrl-Z at its end': (text) => `${text}\x1a`,
  'UTF-8 with a BOM': (text) => `\ufeff${text}`,
  'UTF-16LE with a BOM': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16BE with a BOM': (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
  gzip: (text) => gzipSync(text),
}

const TABLE = 'key,name,note\na,Müller,"x, ""y"""\nb,Ann,"two\nlines"\nc,José,\n'
const ROWS = [
  'a={"key":"a","name":"Müller","note":"x, \\"y\\""}',
  'b={"key":"b","name":"Ann","note":"two\\nlines"}',
  'c={"key":"c","name":"José","note":""}',
]
const LINES = '{"key":"a","text":"Müller"}\n{"key":"b","value":[1.0]}\n'

describe.each([1, 7, 65_536])('in chunks of %i bytes', (chunkBytes) => {
  test.each(Object.keys(SAVED_AS))('a file that is saved with: %s', async (name) => {
    const save = SAVED_AS[name] ?? String
    const clean = { bad: [], notices: [], items: ['a=Müller', 'b=[1.0]'] }
    expect(await read(save(TABLE), { chunkBytes })).toMatchObject({ ...clean, items: ROWS })
    expect(await read(save(LINES), { chunkBytes })).toMatchObject(clean)
    expect(await read(save(`[\n${LINES.replace('\n', ',\n')}]\n`), { chunkBytes })).toMatchObject(clean)
  })
})

describe('encodings', () => {
  const latin1 = Buffer.from(
    '{"key":"M\xfcller","value":1}\n{"key":"ok","value":2}\n{"key":"t","text":"\x80"}',
    'latin1',
  )

  test('a line that is not UTF-8 is refused with its number and the option', async () => {
    expect(await read(latin1)).toMatchObject({ items: ['ok=2'], bad: matching(/^1: .*--encoding/, /^3: .*--encoding/) })
    expect((await read(Buffer.from(TABLE, 'latin1'))).bad).toEqual(matching(/^2: .*--encoding/, /^5: .*--encoding/))
    expect((await read(Buffer.from('key,Größe\na,1', 'latin1'))).error).toMatch(/line 1.*--encoding/)
  })

  test('--encoding decodes it, and a byte order mark overrides the option', async () => {
    expect((await read(latin1, { encoding: 'windows-1252' })).items).toEqual(['Müller=1', 'ok=2', 't=€'])
    const marked = await read(`\ufeff${TABLE}`, { encoding: 'windows-1252' })
    expect(marked).toMatchObject({ items: ROWS, notices: matching(/byte order mark/) })
  })

  test.each([
    ['utf-16le', (text: string) => Buffer.from(text, 'utf16le')],
    ['utf-16be', (text: string) => Buffer.from(text, 'utf16le').swap16()],
  ])('%s without a byte order mark needs --encoding', async (encoding, save) => {
    for (const text of [TABLE, LINES, '名前,key\n太郎,a\n', 'ключ\nимя\n'])
      expect(await read(save(text))).toMatchObject({ items: [], error: matching(/byte order mark.*--encoding/)[0] })
    expect((await read(save(TABLE), { encoding })).items).toEqual(ROWS)
  })

  test('a cell of UTF-8 may be padded with zero bytes', async () => {
    expect((await read('key,name\na,Al\0\0\n')).items).toEqual(['a={"key":"a","name":"Al\\u0000\\u0000"}'])
  })

  test('bytes that are invalid in the given encoding are not replaced', async () => {
    const text = Buffer.from('{"key":"\x93\xfa","value":1}\n{"key":"\x93 ","value":2}\n', 'latin1')
    expect(await read(text, { encoding: 'shift_jis' })).toMatchObject({ items: ['日=1'], bad: matching(/^2: /) })
    expect((await read(Buffer.from('\ufeff{"key":"\ud800"}', 'utf16le'))).error).toContain('not valid utf-16le')
  })

  test.each([
    ['PK\x03\x04rest', 'save the sheet as CSV'],
    ['<?xml version="1.0"?><a/>', 'XML'],
    ['{"quorateBackup":1}\n{"bucket":"b"}', 'quorate restore'],
    [gzipSync(LINES).subarray(0, -4), 'truncated'],
  ])('another kind of file is named (%$)', async (input, message) => {
    expect((await read(input)).error).toContain(message)
  })
})

describe('JSON', () => {
  test('the items are the same wherever the chunks end, as an array, indented, and as lines', async () => {
    const values = fc.array(fc.jsonValue(), { maxLength: 8 })
    await fc.assert(
      fc.property(values, fc.integer({ min: 1, max: 40 }), async (all, chunkBytes) => {
        const items = all.map((value, id) => ({ id, value }))
        const wanted = items.map((item) => JSON.stringify(item))
        const normal = async (text: string, options: Options = {}): Promise<string[]> => {
          const { records, bad, error } = await read(text, { ...BY_ID, chunkBytes, ...options })
          expect({ bad, error }).toEqual({ bad: [] })
          return records.map(({ values: [one] }) => JSON.stringify(JSON.parse(String(one?.bytes))))
        }
        expect(await normal(JSON.stringify(items))).toEqual(wanted)
        expect(await normal(JSON.stringify(items, null, 2))).toEqual(wanted)
        expect(await normal(wanted.join('\n'))).toEqual(wanted)
        expect(await normal(wanted.join(''))).toEqual(wanted)
        expect(await normal(items.map((item) => JSON.stringify(item, null, 1)).join('\n'))).toEqual(wanted)
        const wrapped = JSON.stringify({ before: all, page: { items }, after: all }, null, 2)
        expect(await normal(wrapped, { itemsField: 'page.items' })).toEqual(wanted)
        const members = JSON.stringify(Object.fromEntries(all.entries()), null, chunkBytes % 3)
        expect(await normal(members, { entries: true, rule: null })).toEqual(all.map((one) => JSON.stringify(one)))
      }),
    )
  })

  test('a key comes from fields, a template, the item itself, or its position if that is asked for', async () => {
    const cities = '[{"country":"DE","name":"Ulm","at":{"lat":48.40}},{"country":"AD","name":"Vila","at":{"lat":1}}]'
    const keys = async (options: Options): Promise<string[]> =>
      (await read(cities, options)).records.map((one) => one.key)
    expect(await keys({ rule: ruleOfFields(['country', 'name']) })).toEqual(['DE/Ulm', 'AD/Vila'])
    expect(await keys({ rule: ruleOfTemplate('{country}:{at.lat}!') })).toEqual(['DE:48.40!', 'AD:1!'])
    expect(await keys(NUMBERED)).toEqual(['0', '1'])
    expect((await read('{"key":"a"}\n{"id":"u2"}', NUMBERED)).items).toEqual(['0={"key":"a"}', '1={"id":"u2"}'])
    expect(await read('{"id":"u1"}\n{"id":"u2"}')).toMatchObject({ items: [], error: saying(/--key-field id$/) })
    expect((await read('{"key":"a"}\n{"id":"u2"}')).bad).toEqual(matching(/^2: it has no field "key"/))
  })

  test.each<[object, string, string]>([
    [{ _id: { $oid: '65a1' }, name: 'Ann' }, '_id.$oid', '65a1'],
    [{ _id: { shop: 'a', day: 3 } }, '_id.shop,_id.day', 'a/3'],
    [{ Item: { name: { S: 'Ann' }, id: { N: '7' } } }, 'Item.id.N', '7'],
    [{ owner: { id: 1 }, id: 2 }, 'id', '2'],
    [{ key: { S: 'k' } }, 'key.S', 'k'],
    [{ key: null, id: '', uuid: ['x'], guid: 'x'.repeat(2000), 'a,b_id': 1, sku: 's' }, 'sku', 's'],
  ])('the key option that is suggested for an item works on it (%$)', async (item, fields, key) => {
    const line = `${JSON.stringify(item)}\n`
    for (const [text, options] of [
      [line, {}],
      [line + line, {}],
      [line + line, { rule: ruleOfFields(['no']) }],
    ] as const) {
      const { bad, error = bad[0] } = await read(text, options)
      expect(error?.split('--key-field ')[1]?.replaceAll("'", '')).toBe(fields)
    }
    expect((await read(line, { rule: ruleOfFields(fields.split(',')) })).records).toMatchObject([{ key }])
  })

  test('without a likely id, only fields that can be a key are listed', async () => {
    expect((await read('[{"a":{"S":"x"},"b":[],"c":null}]')).error).toContain('of the fields a.S, or')
    expect((await read('[1]')).error).toMatch(/"key"; to number the items, use --key-position$/)
  })

  test('numbers stay as they are written, in keys and in values', async () => {
    const ids = ['1234567890123456789', '1234567890123456788', '1.0', '1e3', '-0']
    const { items } = await read(ids.map((id) => `{"id": ${id}}`).join('\n'), BY_ID)
    expect(items).toEqual(ids.map((id) => `${id}={"id": ${id}}`))
    const values = [
      '{"id":12345678901234567890, "2":1.0,"1":"\\u00e9 } \\" , {"}',
      '[ 1e400,\n {"value": 2} ]',
      '"\\\\"',
      'null',
    ]
    const lines = values.map((value, at) => `{"key":${at},"value" :  ${value} }`)
    expect((await read(`[${lines.join(',\n')}]`)).items).toEqual(values.map((value, at) => `${at}=${value}`))
  })

  test('lines that are arrays are items, and one array is a list of items', async () => {
    expect((await read('["a",1]\n["b",2]\n', NUMBERED)).items).toEqual(['0=["a",1]', '1=["b",2]'])
    expect((await read('["a",1]\n', NUMBERED)).items).toEqual(['0="a"', '1=1'])
    expect((await read('["a",1]\n', { ...NUMBERED, format: 'jsonl' })).items).toEqual(['0=["a",1]'])
    expect((await read('"a,b"\n2 3\n', NUMBERED)).items).toEqual(['0="a,b"', '1=2', '2=3'])
  })

  const order = (customer: string) => ({ customer, lines: [{ item: 'tea' }, { item: 'milk' }] })
  test.each<[unknown, string[]]>([
    [{ orders: { a1: order('Ada'), b2: order('Bo') } }, ['a1', 'b2']],
    [{ orders: { a1: order('Ada') } }, ['a1']],
    [{ shop: { orders: { ada: order('Ada'), bo: order('Bo'), cy: null } }, version: 2 }, ['ada', 'bo', 'cy']],
    [{ orders: { ada: order('Ada'), bo: { note: 'none' } } }, ['ada', 'bo']],
    [{ carts: { ada: order('Ada').lines, bo: order('Bo').lines } }, ['ada', 'bo']],
    [{ users: { u1: { age: 3 } }, orders: { a1: order('Ada'), b2: order('Bo') } }, ['a1', 'b2']],
    [{ ada: order('Ada'), bo: order('Bo') }, ['ada', 'bo']],
    [{ prices: { tea: 1, milk: 2 } }, ['tea', 'milk']],
    [{ errors: [{ code: 1 }], data: [{ id: 7 }, { id: 8 }] }, ['7', '8']],
    [{ data: { users: { nodes: [{ id: 7 }, { id: 8 }] }, page: { next: 2 } } }, ['7', '8']],
    [{ rows: [{ name: 'Ada' }, { name: 'Ada' }] }, ['0', '1']],
    [{ tags: ['a', 'b'] }, ['0', '1']],
  ])('the first advice for %j imports its records', async (wrapper, keys) => {
    const text = JSON.stringify(wrapper)
    for (const rule of [null, ruleOfFields(['absent'])]) {
      const [advice = ''] = (await read(text, { rule })).error?.split(';') ?? []
      const keyField = /--key-field (\S+)/.exec(advice)?.[1]
      const advisedRule = advice.includes('--key-position') ? 'position' : keyField ? ruleOfFields([keyField]) : null
      const { records, bad, error } = await read(text, {
        itemsField: /--items-field (\S+)/.exec(advice)?.[1],
        entries: advice.includes('--entries'),
        rule: advisedRule,
      })
      expect(advice.includes('replace the key option')).toBe(rule !== null)
      expect([records.map(({ key }) => key), bad, error]).toEqual([keys, [], undefined])
    }
  })

  test('the advice for a field of the wrong type can be followed', async () => {
    const text = '{"map":{"a":1},"list":[1],"total":1}'
    expect((await read(text, { ...BY_ID, itemsField: 'map' })).error).toContain('replace the key option by --entries')
    expect((await read(text, { itemsField: 'list', entries: true })).error).toContain('leave out --entries')
    expect((await read(text, { itemsField: 'total' })).error).not.toContain('--entries')
  })

  test('a file that is one object needs an option, which the message names', async () => {
    const map = '{"alice":{"age":30},"bob":9007199254740993}'
    expect(await read(map)).toMatchObject({ items: [], error: expect.stringContaining('--entries') as unknown })
    expect((await read(map, NUMBERED)).error).toContain('--entries')
    expect((await read(map, { entries: true })).items).toEqual(['alice={"age":30}', 'bob=9007199254740993'])
    const page = '{"total":1,"result":{"rows":[{"id":7}]}}'
    expect((await read(page, BY_ID)).error).toContain('--items-field result.rows')
    expect((await read(page, { ...BY_ID, itemsField: 'result.rows' })).items).toEqual(['7={"id":7}'])
    expect((await read(page, { itemsField: 'rows' })).error).toContain('the fields there are "total", "result"')
    expect((await read(page, { itemsField: 'result' })).error).toContain('--entries')
  })

  test.each([
    '{"key":"b","value":"x}',
    '{"key":"b","value":1',
    '{"key":"b",',
    '{"key":"b","value":',
    '{"key":"b","value":[1,',
    '{"key":"b","value":1}}',
    '{"key":"b"},"value":1}',
    '"key": "b", "value": 1}',
    "{'key': 'b'}",
    'oops 12 "x"',
    '12 apples',
    '// a comment',
    '{"key":"b","base64":"not base64!!"}',
    '{"key":"b","text":"\\ud800"}',
    '{"key":"b","value":1,"note":"would be lost"}',
    '{"key":"b","text":"","expiresAt":"2030-02-30T00:00:00Z"}',
    '{"key":"b","text":"","meta":{"a b":"c"}}',
    '{"key":""}',
    `{"key":"${'é'.repeat(513)}"}`,
    '{"key":null}',
  ])('a bad line is reported, and the others are read (%$)', async (line) => {
    const good = ['a', 'c', 'd'].map((key) => `{"key":"${key}","value":1}`)
    for (const at of [0, 1, 2, 3]) {
      const result = await read(good.toSpliced(at, 0, line).join('\r\n'), { chunkBytes: 5 })
      expect(result).toMatchObject({ items: ['a=1', 'c=1', 'd=1'], bad: matching(new RegExp(`^${at + 1}: `)) })
      expect(result.error).toBeUndefined()
    }
  })

  test.each([
    ['"b"', '"b'],
    ['"b",', '"b"'],
    ['2\n      }\n    ]\n  }', '2\n      }\n    ]\n  '],
  ])('a broken element of an indented array costs only itself: %j', async (part, broken) => {
    const items = ['a', 'b', 'c'].map((id, at) => ({ id, list: [{ id: at + 1 }] }))
    const { records, bad, error } = await read(JSON.stringify(items, null, 2).replace(part, broken), BY_ID)
    expect([records.map(({ key }) => key), bad, error]).toEqual([['a', 'c'], matching(/^10: /), undefined])
  })

  test('a comment above an array or an object is reported, and does not change how the rest is read', async () => {
    expect(await read('// list\n[\n1,\n2]', NUMBERED)).toMatchObject({
      items: ['1=1', '2=2'],
      bad: matching(/^1: .*comments/),
    })
    expect((await read('# map\n{"a":1}')).error).toContain('--entries')
    expect((await read('{"a":1}\n# end')).error).toContain('--entries')
  })

  test('a truncated array is reported after the items before the break', async () => {
    expect(await read('[{"key":"a","value":1},{"key":')).toMatchObject({ items: ['a=1'], error: /does not end/ })
    expect((await read('[1] 2', NUMBERED)).error).toContain('more input after the end of the array')
  })

  test('an oversized item is reported before it has been read, and the next one is read', async () => {
    const megabyte = Buffer.alloc(1 << 20, 'x')
    let sent = 0
    async function* chunks(): AsyncGenerator<Buffer> {
      yield Buffer.from('{"key":"big","text":"')
      for (; sent < 40; sent++) yield megabyte
      yield Buffer.from('"}\n{"key":"small"}\n')
    }
    const entries = readRecords(chunks(), { name: '-', rule: null }, () => {})
    expect((await entries.next()).value).toMatchObject({
      line: 1,
      reason: expect.stringContaining('16 MiB') as unknown,
    })
    expect(sent).toBeLessThanOrEqual(25)
    expect((await entries.next()).value).toMatchObject({ line: 2, record: { key: 'small' } })
  })

  test('an exported line is read back whole', async () => {
    const header = fc.string({ unit: fc.constantFrom('a', ' ', '"', '\xe9', '\xc3', '\xa9'), minLength: 1 })
    const value = fc.record({
      bytes: fc.oneof(fc.uint8Array(), fc.string({ unit: 'grapheme' })).map((bytes) => Buffer.from(bytes)),
      contentType: header,
      contentEncoding: fc.constantFrom(null, 'gzip'),
      meta: fc.uniqueArray(fc.tuple(fc.constantFrom('a', 'b', '__proto__'), header), { selector: ([name]) => name }),
      expiresAtMs: fc.option(fc.integer({ min: 0, max: 4e12 })),
    })
    const record = fc.record({
      key: fc.string({ unit: 'grapheme', minLength: 3 }),
      values: fc.array(value, { minLength: 1 }),
    })
    await fc.assert(
      fc.property(record, async (one) => {
        expect((await read(lineOf(one))).records).toEqual([one])
      }),
    )
    expect((await read('{"key":"bob","siblings":["al"]}')).items).toEqual(['bob={"key":"bob","siblings":["al"]}'])
  })
})

describe('tables', () => {
  const withDelimiter = (delimiter: string): string => TABLE.replace(/,(?! )/g, delimiter)

  test.each([
    ['semicolons', withDelimiter(';')],
    ['bars', withDelimiter('|')],
    ['a sep= line', `sep=:\r\n${withDelimiter(':')}`],
    ['a space after each comma', withDelimiter(', ')],
    ['a padded header', TABLE.replace('key,name,note', ' key ,name\u00a0,note ')],
    ['empty rows', TABLE.replace('\nb', '\n,,\n\n"","",""\nb')],
    ['empty columns at the end', TABLE.replace(/(?<!two)\n/g, ',,\n')],
    ['an empty column at the start', `,${TABLE.replace(/\n(?=[abc],)/g, '\n,')}`],
    ['a title', `People, as of "today"\n${TABLE}`],
    ['padded title rows', `People,,\nExported:,2024-01-01,\n,,\n${TABLE}`],
    ['many comments', `${'# People, places, notes\n'.repeat(300)}${TABLE}`],
    ['comments with another delimiter', `${'# People, places, notes\n'.repeat(50)}${withDelimiter(';')}`],
    ['a comment that lists the columns', `# Columns: name, key, note\n${withDelimiter(';')}`],
    ['a repeated header', TABLE.replace('\nc', '\n\ufeffkey,name,note\nc')],
  ])('a table with %s', async (_, text) => {
    for (const options of [{}, { name: 'x.csv', rule: ruleOfFields(['key']) }])
      expect(await read(text, options)).toMatchObject({ items: ROWS, bad: [] })
  })

  test('a table with tabs and quoted cells', async () => {
    expect(await read(withDelimiter('\t'), { quote: 'double' })).toMatchObject({ items: ROWS, bad: [] })
  })

  test('cells stay text, and decimal commas do not split them', async () => {
    const { items } = await read('ID;2024;price, net;__proto__\n007;1e3;1,50;5" disk\n', BY_ID)
    expect(items).toEqual(['007={"ID":"007","2024":"1e3","price, net":"1,50","__proto__":"5\\" disk"}'])
    expect((await read('name;price\nx;1,5\ny;2,5\n', { ...NUMBERED, headerLine: 1 })).items[1]).toBe(
      '1={"name":"y","price":"2,5"}',
    )
    expect((await read('key,value\na,1\n')).items).toEqual(['a={"key":"a","value":"1"}'])
    expect((await read('key\na\nb\n')).items).toEqual(['a={"key":"a"}', 'b={"key":"b"}'])
  })

  test('a column without a name and a row of totals are noticed', async () => {
    const result = await read('Report\n,id,name\n0,7,x\n1,8,y\nTotal,15,\n', BY_ID)
    expect(result.items[0]).toBe('7={"column1":"0","id":"7","name":"x"}')
    expect(result.notices).toEqual(matching(/column 1 has no name/, /line 5.*totals/))
  })

  test('a header may begin like a comment', async () => {
    expect((await read('# Cities\n#\tid\n1\ta\n', BY_ID)).items).toEqual(['a={"#":"1","id":"a"}'])
  })

  test.each<[string, Options, string, Options, string]>([
    ['a,b;c\nx,y;z\n', { ...NUMBERED, headerLine: 1 }, '--delimiter', { delimiter: ';' }, '0={"a,b":"x,y","c":"z"}'],
    [
      'key,n,n\na,1,2\n',
      {},
      'duplicate column "n"',
      { columns: ['key', 'n', 'm'], headerLine: 1 },
      'a={"key":"a","n":"1","m":"2"}',
    ],
    ['id,tags\n1,a;b\n2,c;d\n', {}, '--key-field id,', BY_ID, '1={"id":"1","tags":"a;b"}'],
    ['id,tags\n1,a;b;c\n2,d;e;f\n', {}, '--key-field id,', BY_ID, '1={"id":"1","tags":"a;b;c"}'],
    ['id;price\n1;2,5\n2;3,5\n', {}, '--key-field id,', BY_ID, '1={"id":"1","price":"2,5"}'],
    ['1,a\n2,b;c\n3,d;e\n', { columns: ['key', 'n'] }, '--delimiter ,', { delimiter: ',' }, '1={"key":"1","n":"a"}'],
    ['x,y\np,q\n', NUMBERED, '--header-line', { headerLine: 1 }, '0={"x":"p","y":"q"}'],
    ['# Note\nx,y\np,q\n', {}, '--key-position --header-line 2', { ...NUMBERED, headerLine: 2 }, '0={"x":"p","y":"q"}'],
    ['id,sku\n,s\n', {}, '--key-field sku,', { rule: ruleOfFields(['sku']) }, 's={"id":"","sku":"s"}'],
    ['People, 2024\n\nkey,n\na,1\n', {}, '--header-line 3', { headerLine: 3 }, 'a={"key":"a","n":"1"}'],
    ['"a "b" c",d\nkey,n\na,1\n', {}, '--header-line 2', { headerLine: 2 }, 'a={"key":"a","n":"1"}'],
    ['Sorted by,key\nkey,n\na,1\n', {}, 'lines 1 and 2', { headerLine: 2 }, 'a={"key":"a","n":"1"}'],
    ['#,n\n1,a\n2,b\n', {}, "the header's line", { ...NUMBERED, headerLine: 1 }, '0={"#":"1","n":"a"}'],
    [
      '# A graph, 2026\n# From,To\n1,2\n',
      { columns: ['key', 'to'] },
      '--header-line 2',
      { headerLine: 2 },
      '1={"key":"1","to":"2"}',
    ],
    ['lock\nkey\ndoor\n', {}, '--header-line 2', { headerLine: 2 }, 'door={"key":"door"}'],
  ])('%j is ambiguous until an option is given', async (text, given, advice, options, first) => {
    expect(await read(text, given)).toMatchObject({ items: [], error: saying(advice) })
    expect((await read(text, { ...given, ...options })).items[0]).toBe(first)
  })

  test.each<[string, string, Options]>([
    ['plain words', 'ann,a,x\nbob,b,y\ncy,c,z\n', {}],
    ['a first row of one cell', 'Oslo,,\nBergen,BGO,west\nBodø,BOO,north\n', {}],
    ['a cell "key" in the second row', 'lock,a,\nkey,c,d\ndoor,e,f\n', {}],
    ['a key option', 'ann,a,x\nbob,b,y\ncy,c,z\n', BY_ID],
    ['--key-position', 'ann,a,x\nbob,b,y\ncy,c,z\n', NUMBERED],
    ['a wrong --header-line', 'ann,a,x\nbob,b,y\n\ncy,c,z\n', { headerLine: 3 }],
    ['a long empty start', `${`${' '.repeat(1000)}\n`.repeat(270)}ann,a,x\nbob,b,y\ncy,c,z\n`, { format: 'csv' }],
  ])('with %s and no header, the error offers --columns, which reads every row', async (_, text, options) => {
    expect(await read(text, options)).toMatchObject({
      items: [],
      error: saying(/--columns a,b,… without --header-line$/),
    })
    const { headerLine: _line, ...others } = options
    expect((await read(text, { ...others, columns: ['key', 'id', 'c'] })).items).toHaveLength(3)
  })

  test('a duplicate in --columns is not answered with an option that would drop a row', async () => {
    expect((await read('a,b\n', { ...NUMBERED, columns: ['n', 'n'] })).error).toMatch(
      /duplicate column "n"; rename one$/,
    )
  })

  test('a file of Redis commands is no table and no JSON', async () => {
    for (const text of ['SET a 1\nHSET b c "d,e"\nPFADD f g\n', '*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n'])
      expect(await read(text)).toMatchObject({ items: [], error: expect.stringContaining('--pipe') as unknown })
    expect((await read('Set name,key\nblue,a\n')).items).toHaveLength(1)
  })

  test('a missing key column is reported once, with the columns that exist', async () => {
    expect((await read(TABLE, BY_ID)).error).toContain('no column "id", only "key", "name", "note"')
  })

  test.each([
    ['x,"unclosed,z', /quote is not closed/],
    ['x,"a "b" c",z', /quote/],
    ['x,1,2,3', /4 cells/],
    ['x,1', /--short-rows/],
    [',1,2', /key is empty/],
  ])('the row %s is reported by its line, and the others are read', async (row, reason) => {
    for (const [before, line] of [['b,Ann', 3] as const, ['c,José', 5] as const]) {
      const { items, bad } = await read(TABLE.replace(before, `${row}\n${before}`).replaceAll('\n', '\r\n'))
      expect([items, bad]).toEqual([ROWS, matching(reason)])
      expect(bad[0]).toMatch(new RegExp(`^${line}: `))
    }
  })

  describe('written without quoting', () => {
    const texts = ['First.', '"Wait, she said.', '"', '5" disk', '"Yes" or "no"', '"Whole"', 'Then we go."']
    const SWALLOWING = 'key\ttext\na\tFirst.\nb\t"Wait.\nc\tThird.\nd\tWe go."\ne\tFifth.\n'

    test.each(['\t', ';', '|'])('--quote none keeps every quote between %j', async (delimiter) => {
      const rows = texts.map((text, at) => `k${at}${delimiter}${text}\n`)
      expect(await read(`key${delimiter}"text\n${rows.join('')}`, { quote: 'none' })).toMatchObject({
        items: texts.map((text, at) => `k${at}=${JSON.stringify({ key: `k${at}`, '"text': text })}`),
        bad: [],
        notices: [],
      })
    })

    test.each(['\n', '\r\n', '\r'])('a TSV cell that spans lines ending in %j needs --quote', async (lineBreak) => {
      const text = SWALLOWING.replaceAll('\n', lineBreak)
      expect(await read(text)).toMatchObject({ items: [], error: saying(/^line 3: .*--quote none/) })
      expect((await read(text, { quote: 'none' })).items).toHaveLength(5)
      expect((await read(text, { quote: 'double' })).records.map(({ key }) => key)).toEqual(['a', 'b', 'e'])
    })

    test('that also holds for the header, the last row and a row far down', async () => {
      expect((await read('key\t"text\na\tb"\nc\td\n')).error).toMatch(/^line 1: .*--quote none/)
      expect((await read('key\ttext\na\t"b\nc\td"')).error).toMatch(/^line 2: .*--quote none/)
      const far = SWALLOWING.replace('\n', `\n${'k\tv\n'.repeat(300)}`)
      expect((await read(far)).bad).toEqual(matching(/^303: .*--quote none/))
    })

    test('a CSV cell that spans lines needs it only if each line could be a row', async () => {
      for (const delimiter of ',|')
        expect((await read(SWALLOWING.replaceAll('\t', delimiter))).error).toMatch(/^line 3: .*--quote none/)
      expect((await read('key,address,zip\na,"1 Main St, Apt 2\nSpringfield, IL",62701\n')).items).toHaveLength(1)
    })

    test('a row with a stray quote is refused with the option', async () => {
      expect((await read('key\ttext\na\t"Yes" or no\n')).bad).toEqual(matching(/^2: .*--quote none/))
    })
  })

  test('rows and line numbers are right across the slices of a large file', async () => {
    const note = (at: number): string => `${'x'.repeat(at === 7000 ? 200_000 : at % 50)}\n`
    const rows = Array.from({ length: 12_000 }, (_, at) => `k${at},"${note(at)}"\n`)
    const { records, bad } = await read(`key,note\n${rows.join('')}last`.replaceAll('\n', '\r\n'), { chunkBytes: 4099 })
    expect(bad).toEqual(matching(/^24002: /))
    const wanted = rows.map((_, at) => JSON.stringify({ key: `k${at}`, note: note(at) }))
    expect(records.map(({ values }) => String(values[0]?.bytes))).toEqual(wanted)
  })
})

test('a key is recognized with the line of its first use, however the table has grown since', () => {
  const seen = new SeenKeys()
  const lines = Array.from({ length: 5000 }, (_, at) => at + 1)
  expect(lines.filter((line) => seen.add(`k${line}`, line, 2 * line) !== null)).toEqual([])
  expect(lines.map((line) => seen.add(`k${line}`, 9999, 0))).toEqual(
    lines.map((line) => ({ line, checksum: 2 * line })),
  )
})

test('a row with an empty key column is refused however the key is given', async () => {
  const table = 'key,region\na,eu\n,us\n'
  const composite = ruleOfFields(['region', 'key'])
  for (const rule of [null, ruleOfFields(['key']), ruleOfTemplate('user:{KEY}'), composite])
    expect(await read(table, { rule })).toMatchObject({
      records: [{}],
      bad: [expect.stringMatching(/^3: its key is empty/)],
    })
  expect(await read(table, { rule: composite, partialKeys: true })).toMatchObject({ records: [{}, { key: 'us/' }] })
  expect((await read('{"id":""}', { rule: ruleOfTemplate('user:{id}') })).bad).toEqual(['1: its key is empty'])
})
