package postgres

import "math/rand/v2"

// A process holds its journals by a random number, which also encodes its features. A column would not do:
// older releases would leave it as it is when they take a journal.
//
//   - A positive number is that of a balancer that listens only to commonChannel.
//   - A negative number that begins with followsMergesPrefix is that of a balancer whose mail survives a merge. Up to
//     0.9.0 all bits but the sign were random, so one in eight million of those processes has this prefix by chance.
const (
	holderRandomBits    = 40
	followsMergesPrefix = -0x52504d
)

func newHolder() int64 {
	return followsMergesPrefix<<holderRandomBits + rand.Int64N(1<<holderRandomBits)
}

// followsMerges returns task.JournalInfo.FollowsMerges for the number of a process.
func followsMerges(holder int64) bool { return holder>>holderRandomBits == followsMergesPrefix }
