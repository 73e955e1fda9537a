package doctor

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

const (
	// sampleTime is how long idle slots are measured.
	sampleTime = time.Second
	// leastIdle is the share of a worker's time from which prefetch is advised.
	leastIdle = 0.25
	// leastTurns is how many tasks the average slot must finish in a sample, so that one slow write is no finding.
	leastTurns = 4
	// mostAhead limits the advised prefetch, for each slot.
	mostAhead = 16
)

// idleSlots advises prefetch if slots wait for the store while tasks wait for slots. It reports nothing
// otherwise, or if the caller may not observe.
func (e *examination) idleSlots(ctx context.Context) {
	if who := e.info.GetCaller(); who != nil && !who.GetObserve() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workersLimit)
	defer cancel()
	admin := pb.NewAdminServiceClient(e.conn)
	before := workersWithBacklog(ctx, admin)
	if len(before) == 0 {
		return
	}
	select {
	case <-time.After(sampleTime):
	case <-ctx.Done():
		return
	}
	var idle []idleWorker
	for session, w := range workersWithBacklog(ctx, admin) {
		if share := idleShare(before[session], w); share >= leastIdle {
			idle = append(idle, idleWorker{id: w.GetWorkerId(), slots: int(w.GetSlots()), share: share})
		}
	}
	if len(idle) > 0 {
		e.found(prefetchFinding(idle))
	}
}

// workersWithBacklog returns the workers whose idle time is known, and for each of whose slots a task is ready.
// Its keys identify their sessions. It returns none if a call fails.
func workersWithBacklog(ctx context.Context, admin pb.AdminServiceClient) map[string]*pb.Worker {
	functions, err := admin.ListFunctions(ctx, &pb.ListFunctionsRequest{Cluster: true, PageSize: 1000})
	if err != nil {
		return nil
	}
	ready := map[string]int64{}
	for _, f := range functions.GetFunctions() {
		if n := f.GetQueued() - f.GetLimited(); n > 0 && !f.GetPaused() {
			ready[f.GetName()] = n
		}
	}
	if len(ready) == 0 {
		return nil
	}
	workers, err := admin.ListWorkers(ctx, &pb.ListWorkersRequest{Cluster: true, PageSize: 1000})
	if err != nil {
		return nil
	}
	found := map[string]*pb.Worker{}
	for _, w := range workers.GetWorkers() {
		var backlog int64
		for _, name := range w.GetFunctions() {
			backlog += ready[name]
		}
		if w.GetIdleForStore() != nil && backlog >= int64(w.GetSlots()) {
			found[w.GetNode()+"/"+w.GetSessionId()] = w
		}
	}
	return found
}

// idleShare returns the share of time for which a worker's slots have waited for the store between two
// views. It returns 0 if before is nil, or if too few tasks have ended to tell.
func idleShare(before, after *pb.Worker) float64 {
	slots := int64(after.GetSlots())
	if before == nil || after.GetTasksDone()-before.GetTasksDone() < leastTurns*slots {
		return 0
	}
	idle := after.GetIdleForStore().AsDuration() - before.GetIdleForStore().AsDuration()
	passed := after.GetConnectedFor().AsDuration() - before.GetConnectedFor().AsDuration()
	return min(idle.Seconds()/passed.Seconds()/float64(slots), 1) // a wait counts whole when it ends
}

type idleWorker struct {
	id    string
	slots int
	share float64 // of time, up to 1
}

// prefetch returns twice the tasks that the worker could finish during a wait, since waits vary.
func (w idleWorker) prefetch() int {
	ahead := min(2*w.share/(1-w.share), mostAhead)
	return min(int(math.Ceil(ahead*float64(w.slots))), task.MaxSlots-w.slots)
}

// prefetchFinding names the worker that is idle most.
func prefetchFinding(idle []idleWorker) Finding {
	w := slices.MaxFunc(idle, func(a, b idleWorker) int {
		return cmp.Or(cmp.Compare(a.share, b.share), cmp.Compare(b.id, a.id))
	})
	percent := int(math.Round(100 * w.share))
	said := fmt.Sprintf("tasks are queued, but the slots of worker %s wait for the store %d %% of the time", w.id, percent)
	if len(idle) > 1 {
		said += fmt.Sprintf("; further workers with idle slots: %d", len(idle)-1)
	}
	return Finding{
		Check: "prefetch", Status: Warn, Said: oneLine(said),
		Do:     fmt.Sprintf("give it a prefetch of about %d (--prefetch, or that option of its SDK)", w.prefetch()),
		Values: map[string]any{"workers": len(idle), "worker_id": w.id, "idle_percent": percent, "prefetch": w.prefetch()},
	}
}
