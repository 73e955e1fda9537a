package main

import "slices"

const eachWrite = "before each acknowledgement"

var (
	repartoFile = contender{"Reparto", func() system { return &reparto{} }, 1, eachWrite, nil}
	repartoSQL  = contender{"Reparto on PostgreSQL", func() system { return &reparto{onPostgres: true} }, 4, eachWrite, needs("psql")}

	jetStreamDefault = contender{"JetStream", func() system { return &jetStream{} }, 1, "every 2 minutes, its default", nil}
	jetStreamAlways  = contender{"JetStream, sync always", func() system { return &jetStream{sync: "always"} }, 20, eachWrite, nil}

	quorumQueue = contender{"RabbitMQ quorum queue", func() system { return &rabbitMQ{} }, 2, eachWrite, needs(rabbitServer)}
	riverQueue  = contender{"River", func() system { return &riverJobs{} }, 20, eachWrite, needs("psql")}

	bullMQ       = contender{"BullMQ", func() system { return newBullMQ("everysec") }, 10, "every second (`appendfsync everysec`)", missingForBullMQ}
	bullMQAlways = contender{"BullMQ, sync always", func() system { return newBullMQ("always") }, 10, eachWrite, missingForBullMQ}
	celery       = contender{"Celery on Redis", func() system { return newCelery("everysec") }, 50, "every second (`appendfsync everysec`)", missingForCelery}
)

// needs returns a contender's check for a program.
func needs(program string) func() string {
	return func() string {
		if installed(program) {
			return ""
		}
		return program
	}
}

// runnable returns the systems that are selected and installed, and prints which are missing.
func (o options) runnable(all ...contender) []contender {
	return slices.DeleteFunc(all, func(c contender) bool {
		if !o.rows.MatchString(c.name) {
			return true
		}
		if c.missing == nil || c.missing() == "" {
			return false
		}
		complain("SKIPPED: %s: %s is not installed; run as root with -install", c.name, c.missing())
		return true
	})
}
