// The fields of etcd's `rpc.proto` and `kv.proto` that the benchmarks use.

import protobuf from 'protobufjs'

export const MESSAGES: protobuf.Root = protobuf.parse(`
  syntax = "proto3";
  message KeyValue { bytes key = 1; int64 modRevision = 3; bytes value = 5; }
  message RangeRequest { bytes key = 1; }
  message RangeResponse { repeated KeyValue kvs = 2; }
  message PutRequest { bytes key = 1; bytes value = 2; }
  message PutResponse {}
  message Compare { int32 target = 2; bytes key = 3; optional int64 modRevision = 6; }
  message RequestOp { RangeRequest range = 1; PutRequest put = 2; }
  message ResponseOp { RangeResponse range = 1; }
  message TxnRequest { repeated Compare compare = 1; repeated RequestOp success = 2; repeated RequestOp failure = 3; }
  message TxnResponse { bool succeeded = 2; repeated ResponseOp responses = 3; }
`).root

export interface KeyValue {
  readonly key: Buffer
  readonly modRevision: protobuf.Long
  readonly value: Buffer
}

/** By the name of the method. */
export interface Responses {
  readonly Range: { readonly kvs: readonly KeyValue[] }
  readonly Put: object
  readonly Txn: { readonly succeeded: boolean; readonly responses: readonly { range: Responses['Range'] | null }[] }
}
