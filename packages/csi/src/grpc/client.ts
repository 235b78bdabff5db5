/** A client of the driver's sockets, for tests and benchmarks. */

import { Client, credentials, status } from '@grpc/grpc-js'
import { codecOf, type Received, type Sent } from './codec.ts'
import { type Service, SERVICES, type Services } from './services.ts'
import { CsiError, type StatusName } from './status.ts'

type Methods = Services['csi.v1.Identity'] & Services['csi.v1.Controller'] & Services['csi.v1.Node']

/** Calls reject with CsiError. */
export type CsiClient = {
  readonly [M in keyof Methods]: (request: Sent<Methods[M][0]>) => Promise<Received<Methods[M][1]>>
}

/** Like kubelet, it connects for each call. */
export function csiClient(socket: string): CsiClient {
  const methods = Object.entries<Service>(SERVICES).flatMap(([name, service]) =>
    Object.entries(service).map(([method, [input, output]]) => {
      const [{ encode }, { decode }] = [codecOf(input), codecOf(output)]
      const call = (request: object): Promise<unknown> =>
        new Promise((resolve, reject) => {
          const options = { 'grpc.use_local_subchannel_pool': 1, 'grpc.enable_http_proxy': 0 }
          const client = new Client(`unix:${socket}`, credentials.createInsecure(), options)
          client.makeUnaryRequest(`/${name}/${method}`, encode, decode, request, (error, reply) => {
            client.close()
            if (error === null) resolve(reply)
            else reject(new CsiError(status[error.code] as StatusName, error.details))
          })
        })
      return [method, call]
    }),
  )
  return Object.fromEntries(methods) as CsiClient
}
