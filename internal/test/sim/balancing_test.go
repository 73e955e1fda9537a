package sim

import (
	"errors"
	"fmt"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

var (
	maxWaitEndsUnstarted = newCheck(inItsTime, "max-wait ends only a call that has never started")
	maxWaitIsNotEarly    = newCheck(inItsTime, "max-wait ends no call before its time")
)

// chooseBalancing gives the functions of half of the plans a policy and a longest wait.
func (p *plan) chooseBalancing(d dice) {
	if d.chance(50) {
		return
	}
	for _, function := range p.Functions {
		l := p.Limits[function]
		l.Balance = pick(d, admin.RoundRobin, admin.LeastBusy, admin.ByKey)
		l.MaxWait = pick(d, 0, 300*time.Millisecond, 3*time.Second)
		p.Limits[function] = l
	}
}

// isMaxWait reports whether a call has ended at the max-wait of its function.
func isMaxWait(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Reason == string(reason.TaskExpired) && e.RetryAfter > 0
}

// poolProblemsAt describes the problems that a balancer shows for the whole cluster. None may outlast all tasks.
func (w *world) poolProblemsAt(b *balancer, c *client.Client) (shown []string) {
	resp := &pb.ListPoolProblemsResponse{}
	err := c.Invoke(w.ctx, pb.AdminService_ListPoolProblems_FullMethodName, &pb.ListPoolProblemsRequest{Cluster: true}, resp)
	if err != nil {
		return []string{fmt.Sprintf("%s lists no problems: %v", b.name, err)}
	}
	for _, p := range resp.GetProblems() {
		shown = append(shown, fmt.Sprintf("%s shows the problem %s of %s", b.name, p.GetKind(), p.GetFunction()))
	}
	return shown
}

// checkMaxWait: a call that max-wait has ended has waited for that long, and no handler has got it.
func (f *findings) checkMaxWait(s *story) {
	if !s.reachedMaxWait {
		return
	}
	if f.judges(maxWaitEndsUnstarted, false) && len(s.attempts) > 0 {
		f.report(inItsTime, []*story{s}, "the call has reached its max-wait, and has %d attempts", len(s.attempts))
	}
	limit, took := f.plan.Limits[s.task.Function].MaxWait, s.sent.to-s.sent.from
	joinsAnother := s.task.Function == first // it may get the outcome of an earlier call
	if f.judges(maxWaitIsNotEarly, joinsAnother) && (limit == 0 || took < limit-f.plan.tolerance()) {
		f.report(inItsTime, []*story{s}, "the call has reached a max-wait of %v after %v", limit, took)
	}
}
