package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Limits of a call about many tasks.
const (
	maxBulk = 10_000 // tasks
	// maxBulkTime is how long a call looks for more tasks.
	maxBulkTime = 5 * time.Second
	// maxChanging is how many tasks are changed at a time. The store writes them together.
	maxChanging = 250
	// maxReasons is the number of groups in a response of ListFailureReasons.
	maxReasons = 1000
)

// scan calls use with the tasks that q selects and keep accepts, until it has found maxBulk
// or has looked for maxBulkTime. It returns the token for the remaining tasks.
func (s *Tasks) scan(ctx context.Context, q task.Query, token string, keep func(*task.Record) bool, use func([]task.Record) error) (next string, err error) {
	if _, q.Before, err = s.taskPage(ctx, 0, token, task.ByID); err != nil {
		return "", err
	}
	if err := s.findParent(ctx, &q); err != nil {
		return "", err
	}
	relatives := newFailedRelatives(s.backend, &q)
	for start, found := time.Now(), 0; ; {
		q.Limit = min(maxPage, maxBulk-found)
		records, end, err := s.listPage(ctx, q, relatives)
		if err != nil {
			return "", failed(ctx, s.log.log, err)
		}
		kept := records[:0]
		for i := range records { // slices.DeleteFunc would copy each record to the heap
			if keep(&records[i]) {
				kept = append(kept, records[i])
			}
		}
		if err := use(kept); err != nil {
			return "", failed(ctx, s.log.log, err)
		}
		if found += len(kept); end.token == "" || found == maxBulk || time.Since(start) > maxBulkTime {
			return end.token, nil
		}
		q.Before = end.position
	}
}

func (s *Tasks) RetryTasks(ctx context.Context, req *pb.RetryTasksRequest) (_ *pb.RetryTasksResponse, err error) {
	if !req.GetDryRun() {
		defer s.confirmAnswer(ctx, s.confirmer.MarkReads(), &err)
	}
	var ordered, denied, withCleanUps int64
	var unread error
	graph := newRetrier(s.backend, req.GetIncludeDependents())
	graph.bulk, graph.dry = true, req.GetDryRun()
	q, err := changeable(ctx, req.GetFilter())
	if err != nil {
		return nil, err
	}
	if err := graph.mayInclude(ctx, "-"); err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	countedAt := beginCount(ctx, req)
	graph.finishedAfterCount = q.FinishedAfterCount
	changing, cancel := graph.outlasting(ctx)
	defer cancel()
	graph.selection = &selection{selects: func(ctx context.Context, r *task.Record) bool { return s.selects(ctx, &q, r) }}
	trial := newDryRetry(graph)
	retryable := func(r *task.Record) bool {
		graph.selection.noteListed(r.ID)
		if graph.rights.check(ctx, r, restart) != nil {
			denied++
			return false
		}
		lined := s.backend.LineKind(r.Function) != task.NoLine
		if !lined && unread == nil {
			lined, unread = s.backend.Outdated(ctx, r)
		}
		if lined { // they would run in the order of the listing, or after newer ones
			ordered++
		}
		retries := !lined && unread == nil
		if retries && (graph.mayRetryChild(ctx, r) != nil || graph.checkLimits(ctx, r) != nil) {
			denied++
			return false
		}
		if retries && r.CheckPlainRetry() != nil {
			denied++
			withCleanUps++
			return false
		}
		if retries && graph.dry {
			retries, unread = trial.listed(ctx, r)
		}
		return retries
	}
	b, err := s.changeAll(ctx, req, task.RetryableStates, retryable, func(_ context.Context, r *task.Record) (bool, error) {
		return graph.listed(changing, r)
	})
	if err == nil && unread != nil {
		err = failed(ctx, s.log.log, unread)
	}
	// Read these before the dependents add theirs.
	overtaken, refused := graph.overtaken.Load(), graph.refused.Load()
	dependents, unfinished := graph.dependents(changing, func(r *task.Record) bool { return s.selects(changing, &q, r) }) // also after an error
	if err != nil {
		return nil, err
	}
	if unfinished != nil {
		return nil, failed(ctx, s.log.log, unfinished)
	}
	resp := &pb.RetryTasksResponse{Dependents: dependents, Ordered: ordered + overtaken, Refused: denied + refused, NextPageToken: b.next}
	resp.WithCleanUps, resp.CountedAt = withCleanUps, countedAt
	graph.count(resp, b, overtaken)
	return resp, nil
}

// count sets Matched, Changed and Dependencies. In a real run, Matched includes the tasks whose
// dependencies can't be retried, since released programs find them by comparing it with Changed.
func (r *retrier) count(resp *pb.RetryTasksResponse, b *bulk, overtaken int64) {
	retried := r.retried()
	unlisted := r.selection.countUnlisted(retried)
	others := int64(len(retried)) - resp.GetDependents().GetRetried() - unlisted
	if r.dry { // another call lists the unlisted ones
		resp.Matched, resp.Dependencies = b.matched, others-b.matched
		return
	}
	changed := b.changed.Load()
	resp.Matched, resp.Changed, resp.Dependencies = b.matched-overtaken+unlisted, changed+unlisted, others-changed
}

func everyTask(*task.Record) bool { return true }

// bulk is the result of changeAll.
type bulk struct {
	matched int64
	changed atomic.Int64
	next    string
}

// changeAll calls change for each task in these states that the request selects and keep accepts.
func (s *Tasks) changeAll(
	ctx context.Context, req bulkRequest, states task.States, keep func(*task.Record) bool,
	change func(context.Context, *task.Record) (bool, error),
) (*bulk, error) {
	q, err := changeable(ctx, req.GetFilter())
	if err != nil {
		return nil, err
	}
	q.Among = states
	b := &bulk{}
	b.next, err = s.scan(ctx, q, req.GetPageToken(), keep, func(found []task.Record) error {
		b.matched += int64(len(found))
		if req.GetDryRun() {
			return nil
		}
		for some := range slices.Chunk(found, maxChanging) {
			if err := b.change(ctx, some, change); err != nil {
				return err
			}
		}
		return nil
	})
	return b, err
}

// change changes some tasks at the same time. It returns an error that would concern other
// tasks as well.
func (b *bulk) change(ctx context.Context, some []task.Record, change func(context.Context, *task.Record) (bool, error)) error {
	errs := make([]error, len(some))
	var changing sync.WaitGroup
	for i := range some {
		changing.Go(func() {
			done, err := change(ctx, &some[i])
			if done {
				b.changed.Add(1)
			}
			if !errors.Is(err, dispatch.ErrTaskNotFound) && !errors.Is(err, dispatch.ErrNotFinished) {
				errs[i] = err
			}
		})
	}
	changing.Wait()
	return cmp.Or(errs...)
}

func (s *Tasks) ListFailureReasons(ctx context.Context, req *pb.ListFailureReasonsRequest) (*pb.ListFailureReasonsResponse, error) {
	q, err := readable(ctx, req.GetFilter())
	if err != nil {
		return nil, err
	}
	if q.State != task.None && q.State != task.Failed {
		return nil, Invalid("state", "is not FAILED; only failed tasks are counted")
	}
	q.State = task.Failed
	type key struct{ function, reason, errorType string }
	groups := map[key]*pb.FailureReason{}
	last := map[*pb.FailureReason]time.Time{}
	resp := &pb.ListFailureReasonsResponse{}
	resp.NextPageToken, err = s.scan(ctx, q, req.GetPageToken(), everyTask, func(found []task.Record) error {
		for i := range found {
			r := &found[i]
			k := key{r.Function, r.Reason(), r.ErrorType()}
			g := groups[k]
			if g == nil {
				g = &pb.FailureReason{Function: k.function, Reason: k.reason, ErrorType: k.errorType}
				groups[k], resp.Reasons = g, append(resp.Reasons, g)
			}
			if g.Tasks++; g.Tasks == 1 || r.Finished.After(last[g]) {
				last[g], g.LastTaskId, g.LastMessage = r.Finished, r.ID, ""
				if r.Outcome.Failure != nil {
					g.LastMessage = r.Outcome.Failure.Message
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(resp.Reasons, func(a, b *pb.FailureReason) int {
		return cmp.Or(cmp.Compare(b.Tasks, a.Tasks), cmp.Compare(a.Function, b.Function), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.ErrorType, b.ErrorType))
	})
	room := newPageRoom()
	for i, g := range resp.Reasons {
		g.LastTime = timestamppb.New(last[g])
		if i == maxReasons || !room.take(g) {
			for _, g := range resp.Reasons[i:] {
				resp.OtherTasks += g.Tasks
			}
			resp.Reasons = resp.Reasons[:i]
			break
		}
	}
	return resp, nil
}
