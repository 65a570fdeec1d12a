import { mostSeats } from '@/lib/plans'

/** Identifies one submission, so that a double click or a retry takes effect once. */
export const RequestId = () => <input type="hidden" name="requestId" value={crypto.randomUUID()} />

export const Seats = ({ count = 1 }: { count?: number }) => (
  <label>
    Seats <input name="seats" type="number" min={1} max={mostSeats} defaultValue={count} required />
  </label>
)
