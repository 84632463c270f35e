// The building blocks of the API's TypeBox schemas. Each takes the description that the OpenAPI document shows.

import { type Static, type TProperties, type TSchema, Type } from 'typebox'

type Frozen<T> = { readonly [Key in keyof T]: Frozen<T[Key]> }

/** The read-only type of the values that a schema describes. */
export type Shape<Schema extends TSchema> = Frozen<Static<Schema>>

type Literals<Names> = { -readonly [At in keyof Names]: Type.TLiteral<Names[At] & string> }

const about = (description?: string): Type.TSchemaOptions => (description === undefined ? {} : { description })

export const optional = Type.Optional
export const text = (description?: string): Type.TString => Type.String(about(description))
export const flag = (description?: string): Type.TBoolean => Type.Boolean(about(description))
export const number = (description?: string): Type.TNumber => Type.Number(about(description))
export const integer = (description?: string): Type.TInteger => Type.Integer(about(description))
export const count = (description?: string): Type.TInteger => Type.Integer({ minimum: 0, ...about(description) })
export const texts = (description?: string): Type.TArray<Type.TString> => listOf(text(), description)

export function listOf<Item extends TSchema>(item: Item, description?: string): Type.TArray<Item> {
  return Type.Array(item, about(description))
}

export function rows<Row extends TProperties>(row: Row, description?: string): Type.TArray<Type.TObject<Row>> {
  return listOf(Type.Object(row), description)
}

export function orNull<Schema extends TSchema>(
  schema: Schema,
  description?: string,
): Type.TUnion<[Schema, Type.TNull]> {
  return Type.Union([schema, Type.Null()], about(description))
}

export function oneOf<const Names extends readonly string[]>(
  names: Names,
  description?: string,
): Type.TUnion<Literals<Names>> {
  const literals = names.map((name) => Type.Literal(name))
  return Type.Union(literals, about(description)) as Type.TUnion<Literals<Names>>
}

/** An object that allows no other properties, as every request body is. */
export function only<Fields extends TProperties>(
  fields: Fields,
  options: Type.TSchemaOptions = {},
): Type.TObject<Fields> {
  return Type.Object(fields, { additionalProperties: false, ...options })
}
