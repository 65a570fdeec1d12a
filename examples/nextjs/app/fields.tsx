/** Identifies one submission, so that a double click or a retry takes effect once. */
export const RequestId = () => <input type="hidden" name="requestId" value={crypto.randomUUID()} />
