package doctor

import (
	"context"
	"errors"

	pb "reparto/gen/reparto/v1"

	"reparto/internal/border/outbox"
	"reparto/internal/engine/problem"
	"reparto/internal/store/postgres/pgdial"
)

// databaseFinding converts a problem that was found in the database itself.
func databaseFinding(f problem.Fact) Finding {
	row, d := f.Kind.Row(), f.Describe()
	return problemFinding(&pb.Problem{
		Kind: string(f.Kind), Area: string(row.Area), Severity: string(row.Severity), Function: f.Function,
		Problem: d.Text, Remedy: d.Remedy,
	}, nil)
}

// outbox reports the rows that are stuck in the outbox of a database. It reports nothing if the database has no outbox.
func (e *examination) outbox(ctx context.Context, location string) {
	all, err := findOutboxProblems(ctx, location)
	if err != nil && !errors.Is(err, outbox.ErrNotInstalled) {
		e.skip(string(problem.OutboxArea), "it can't be read: %s", oneLine(err.Error()))
	}
	for _, p := range all {
		e.found(databaseFinding(p))
	}
}

func findOutboxProblems(ctx context.Context, location string) ([]problem.Fact, error) {
	database, err := pgdial.New(location)
	if err != nil {
		return nil, err
	}
	database.ReadOnly = true
	conn, err := database.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer pgdial.Close(ctx, conn)
	if err := outbox.CheckVersion(ctx, conn); err != nil {
		return nil, err
	}
	return outbox.FindProblems(ctx, conn, "")
}
