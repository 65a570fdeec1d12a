import { eq } from 'drizzle-orm'
import { db } from '@/lib/db'
import { formatSeats } from '@/lib/format'
import { members } from '@/lib/schema'
import { addMember, removeMember } from '../actions'

export async function Team({ subject, seats }: { subject: string; seats: number }) {
  const team = await db
    .select()
    .from(members)
    .where(eq(members.subject, subject))
    .orderBy(members.name)
  return (
    <section>
      <h2>
        Team: {1 + team.length} of {formatSeats(seats)}
      </h2>
      <p>As the owner, you take one of the seats.</p>
      {team.map(({ name }) => (
        <form key={name} action={removeMember}>
          {name}
          <button name="name" value={name} aria-label={`Remove ${name}`}>
            Remove
          </button>
        </form>
      ))}
      <form action={addMember}>
        <label>
          Name <input name="name" maxLength={100} required />
        </label>
        <button>Add member</button>
      </form>
    </section>
  )
}
