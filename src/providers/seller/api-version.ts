/** Keeps a source working when its provider removes the API version that it requests. */
import type { VersionInUse } from '../../workflow/provider-api.ts'

/** A version that is sent in a header. Responses repeat it, except the 404 for a version that does not exist. */
export interface VersionHeader {
  readonly header: string
  readonly requested: string
}

/** Sends one request with these additional headers, and reads its body. */
type Send = (headers: Readonly<Record<string, string>>) => Promise<readonly [Response, string]>

/** The version of one source in this process. */
export class ApiVersion {
  readonly #header: string
  readonly #requested: string
  #served: string | undefined

  constructor({ header, requested }: VersionHeader) {
    this.#header = header
    this.#requested = requested
  }

  /** Undefined until a response has named its version. */
  get inUse(): VersionInUse | undefined {
    return this.#served === undefined
      ? undefined
      : { requested: this.#requested, served: this.#served }
  }

  /** Repeating a write is safe here, because the provider rejects the version before it does anything. */
  async send(send: Send): ReturnType<Send> {
    let result = await send({ [this.#header]: this.#served ?? this.#requested })
    if (result[0].status === 404 && !result[0].headers.has(this.#header)) result = await send({})
    this.#served = result[0].headers.get(this.#header) ?? this.#served
    return result
  }
}
