package server

import (
	"context"
	"time"

	"reparto/internal/engine/problem"
	"reparto/internal/store/postgres"
	"reparto/internal/wire/loop"
)

// notificationsInterval is the time between two checks of PostgreSQL's NOTIFY queue.
const notificationsInterval = 5 * time.Second

// watchNotifications reports a problem while PostgreSQL's NOTIFY queue is backed up and does not shrink. It returns
// when ctx ends.
func (s *Server) watchNotifications(ctx context.Context) {
	var before postgres.NotificationQueue
	for loop.Sleep(ctx, notificationsInterval) {
		now, err := s.postgres.NotificationQueue(ctx)
		if err != nil { // no log line, since the dispatcher already reports an outage of the database
			continue
		}
		var facts []problem.Fact
		if before.BackedUp() && now.Usage >= before.Usage {
			facts = append(facts, problem.Fact{Details: problem.Details(now.Details()...)})
		}
		s.dispatch.Problems().Set(problem.Notifications, facts...)
		before = now
	}
}
