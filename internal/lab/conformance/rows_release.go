package conformance

import (
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
	"reparto/internal/wire/feature"
)

var releaseRows = []Row{
	{
		"release/client",
		"A balancer that does not announce the SDK's release gets no task. Calls fail with FEATURE_MISSING, " +
			"and succeed once it is upgraded.",
		must, clientRefusesOldBalancer,
	},
	{
		"release/worker",
		"A worker does not register with such a balancer until it is upgraded, and logs why. " +
			"It starts no task after an `ack` without that name, and keeps those that it has.",
		must, workerAwaitsUpgrade,
	},
}

func clientRefusesOldBalancer(x *scene) {
	b := &x.balancer
	b.old.Store(true)
	x.connect()
	x.refused(x.call("enqueue", "a", script.Call{}), codes.Unimplemented, reason.FeatureMissing)
	equal(x, "the number of Enqueue calls", len(b.enqueues), 0)

	c := x.submit()
	x.until("a SubmitStream, or the end of the call", func() bool {
		return len(b.clients) > 0 || x.driver.done[c.Number] != nil
	})
	if len(b.clients) > 0 {
		s := x.submissions().accept()
		x.until("the end of the call", func() bool { return len(s.tasks) > 0 || x.driver.done[c.Number] != nil })
		equal(x, "the number of submitted tasks", len(s.tasks), 0)
	}
	x.refused(c, codes.Unimplemented, reason.FeatureMissing)

	b.old.Store(false)
	c = x.submit()
	x.submissions().accept().complete(c)
	c = x.call("enqueue", "a", script.Call{})
	next(x, "Enqueue", &b.enqueues).send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{TaskId: "a"}}})
	x.done(c, "")
}

func workerAwaitsUpgrade(x *scene) {
	b := &x.balancer
	b.old.Store(true)
	x.start(script.Worker{})
	x.until("a second GetServerInfo", func() bool { return b.infos >= 2 || len(b.workers) > 0 })
	equal(x, "the number of Work streams", len(b.workers), 0)
	x.until("the cause in the log", func() bool {
		return slices.ContainsFunc(x.driver.log, func(line string) bool { return strings.Contains(line, feature.TooOld) })
	})

	b.old.Store(false)
	kept := x.registration().accept().running(hang)

	x.cut()
	s := x.registration() // as if a proxy had passed the question and the stream to different balancers
	s.ack.Features = oldFeatures
	unwanted := x.task(quick)
	s.acceptWith(&pb.WorkResponse{AssignTasks: []*pb.AssignTask{unwanted}})
	s = x.registration()
	x.check(x.driver.begun[unwanted.GetTaskId()] == nil, "the worker began a task of the old balancer")
	s.accept().finish(kept)
}
