import { networkInterfaces } from 'node:os'

/** The name of the interface that has `::1`; undefined on a machine without IPv6. */
export const IPV6_LOOPBACK: string | undefined = Object.entries(networkInterfaces()).find(([, addresses]) =>
  addresses?.some(({ address }) => address === '::1'),
)?.[0]
