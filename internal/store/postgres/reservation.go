package postgres

import "fmt"

// reservedBit is the flag for task.JournalInfo.Reserved in the column "beat", below probationBit. As with that flag, no
// change of the schema is needed, and older releases only increment and compare the column. Adopt clears both flags.
const reservedBit uint64 = 1 << 61

// beatWithoutFlags is the SQL expression for the counter alone.
var beatWithoutFlags = fmt.Sprintf("(beat %% %d)", reservedBit)

// releaseJournals gives back the journals $1 of the holder $2. $3 is the result of reservedFlag. Only a journal with a
// running task (state 3) stays reserved. Such a journal loses probationBit, since its balancer has stopped on request.
var releaseJournals = fmt.Sprintf(`UPDATE reparto.journal j SET holder = NULL, beat = 1 + CASE
	WHEN $3::bigint <> 0 AND EXISTS (SELECT FROM reparto.task WHERE journal + 0 = j.id AND wake IS NULL AND state - 0 = 3)
	THEN %s | $3 ELSE beat & ~%d::bigint END
WHERE id = ANY($1) AND holder = $2`, beatWithoutFlags, reservedBit)

// Reserve reserves the journals of this Store for the next process of the same name; see task.JournalInfo.Reserved.
// Reserve does not block: the next Beat stores the reservation, and so does Release.
func (s *Store) Reserve() { s.reserves.Store(true) }

// reservedFlag returns reservedBit after Reserve, and otherwise 0.
func (s *Store) reservedFlag() int64 {
	if s.reserves.Load() {
		return int64(reservedBit)
	}
	return 0
}
