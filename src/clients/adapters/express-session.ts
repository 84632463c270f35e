// What stores normally inherit from express-session's `Store`. This package cannot import that class: applications on
// fastify do not install it, and a bundler would fail to resolve it for them.

import { createRequire } from 'node:module'

interface Cookie {
  expires?: unknown
  originalMaxAge?: unknown
}

interface Classes {
  readonly Session: new (request: object, fields: object) => object
  readonly Cookie: new (fields: Cookie) => Cookie
}

const classesByStore = new WeakMap<object, Classes>()

/** Gives the request a new session, through the method that the middleware adds to its store. */
export function generate(store: object, request: object): void {
  const { generate: method } = store as { readonly generate?: (request: object) => void }
  if (method === undefined)
    throw new TypeError('this method of QuorateStore needs express-session; pass the store to session({ store }) first')
  method.call(store, request)
}

/** Makes the stored fields the request's session. */
export function createSession(store: object, request: object, loaded: { cookie?: Cookie }): object {
  const classes = classesByStore.get(store) ?? classesOf(store, request)
  classesByStore.set(store, classes)
  const { expires, originalMaxAge } = loaded.cookie ?? {}
  const cookie = new classes.Cookie(loaded.cookie ?? {})
  if (typeof expires === 'string') cookie.expires = new Date(expires)
  // Setting `expires` has overwritten `originalMaxAge`, so restore it.
  cookie.originalMaxAge = originalMaxAge
  loaded.cookie = cookie
  const session = new classes.Session(request, loaded)
  Object.assign(request, { session })
  return session
}

function classesOf(store: object, request: object): Classes {
  try {
    return createRequire(import.meta.url)('express-session') as Classes
  } catch {
    // A bundle contains the middleware, but cannot require it by name, so take the classes from a throwaway session.
    // The dummy request of `load` has no headers, which the middleware and an application's `genid` may read.
    const scratch = Object.create(request) as { headers?: object; session: { readonly cookie: object } }
    scratch.headers ??= {}
    generate(store, scratch)
    return { Session: scratch.session.constructor, Cookie: cookieClassOf(scratch.session.cookie) } as Classes
  }
}

/** The prototype of express-session's cookies has no `constructor`, so this reimplements the constructor. */
function cookieClassOf(sample: object): unknown {
  const prototype = Object.getPrototypeOf(sample) as object
  return function (fields: Cookie): object {
    return Object.assign(Object.create(prototype) as object, { path: '/', maxAge: null, httpOnly: true }, fields)
  }
}
