package sim

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestCluster_CleanStop_HandsOverAtOnce(t *testing.T) {
	play(t, func(s *scene) {
		const lease = 45 * time.Second
		s.options.Cluster.Lease = lease
		a, b := s.balancer(0), s.balancer(1)
		ids := s.enqueue(a, 10, "f", 0)
		s.worker(b, "w", "f")
		a.stop()
		s.check(a.exit())
		began := time.Now()
		if s.wantOnce(b, ids...); time.Since(began) > lease/3 {
			s.Errorf("the tasks have waited %v", time.Since(began))
		}
	})
}

// A worker finishes a task of a balancer that is cut off from the store. The balancer ends and is
// started again, and passes the result on to the one that has the task now.
func TestCluster_ResultDuringSeparation_CountsAfterTheAdoption(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Dispatch.ClaimWindow = time.Minute
		a, b := s.balancer(0), s.balancer(1)
		s.worker(a, "w1", "f")
		s.worker(b, "w2", "f")
		ids := s.enqueue(a, 1, "f", time.Second)
		s.awaitRuns(1, ids...)
		mend := a.frozen.Shut()
		b.log.WaitFor(s, "tasks adopted")
		mend()
		if err := a.exit(); !errors.Is(err, task.ErrFenced) {
			s.Errorf("the balancer has ended with %v, want it fenced", err)
		}
		s.balancer(0)
		s.wantOnce(b, ids...)
	})
}

// What a task has gone through, and when it is due, survive its balancer.
func TestCluster_BalancerIsKilled_TasksKeepTheirHistory(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Dispatch.Heartbeat, s.options.Dispatch.Balance.MaxLostDurable = time.Second, 4
		s.options.Dispatch.ClaimWindow = time.Second
		a := s.balancer(0)
		s.options.Dispatch.Balance.MaxDurableTasks = 5
		b := s.balancer(1)
		poison := s.enqueue(a, 1, "poison", 8*time.Second)[0]
		loseTwoWorkers := func(at *member) {
			for range 2 {
				before := s.runsOf(poison)
				w := s.worker(at, "victim", "poison")
				s.awaitRuns(before+1, poison)
				time.Sleep(3 * time.Second) // a loss counts only if the worker was heard from since
				w.kill()
				time.Sleep(10 * time.Second)
			}
		}
		loseTwoWorkers(a)
		due := time.Now().Add(2 * time.Minute)
		later, err := a.Enqueue(s.Context(), client.DurableTask{Function: "f", Payload: []byte("0s"), RunAt: due})
		s.check(err)
		ids := s.enqueue(a, 20, "f", 0)
		a.kill()
		b.log.WaitFor(s, "tasks adopted")

		if _, err := b.Enqueue(s.Context(), client.DurableTask{Function: "f"}); reasonOf(err) != "QUEUE_FULL" {
			s.Errorf("with more adopted tasks than the balancer would accept: %v", err)
		}
		s.worker(b, "w", "f")
		s.wantOnce(b, ids...)
		s.enqueue(b, 1, "f", 0)

		loseTwoWorkers(b)
		_, failure := s.outcome(b, poison)
		if got, err := b.Get(s.Context(), poison); err != nil || reasonOf(failure) != "WORKER_LOST" || got.LostAttempts != 4 {
			s.Errorf("after 4 lost workers: %+v, %v", got, err)
		}
		if s.wantOnce(b, later); time.Since(due).Abs() > time.Second {
			s.Errorf("the delayed task has run %v after its time", time.Since(due))
		}
	})
}

func TestCluster_AdopterIsKilled_AnotherAdopts(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.balancer(0), s.balancer(1)
		ids := s.enqueue(a, 20, "f", 0)
		a.kill()
		b.store.lag.Store(int64(300 * time.Millisecond)) // loading the tasks takes long, and no beat times out
		b.log.WaitFor(s, "adopting the tasks of another balancer")
		if b.kill(); strings.Contains(b.log.String(), "tasks adopted") {
			s.Fatal("the balancer had adopted the tasks already")
		}
		c := s.balancer(2)
		s.worker(c, "w", "f")
		s.wantOnce(c, ids...)
	})
}

// Durable tasks wait for the store all the time, at the same balancer and worker as the submitted ones.
func TestSlowStore_SubmittedTasks_AreNotDelayed(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Cluster.Lease, s.options.Dispatch.StoreLimit = 5*time.Minute, time.Minute
		b := s.balancer(0)
		s.worker(b, "w", "f")
		b.store.slow.Add(1)
		durable := s.steadily(b.runDurable)
		for durable.Load() < 3 && !s.Failed() {
			began := time.Now()
			if _, err := b.runSubmitted(s.Context(), "", 0); err != nil || time.Since(began) > 0 {
				s.Errorf("a submitted task has taken %v: %v", time.Since(began), err)
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
}

// The balancer that runs a task for another one adopts it, and does not run it again.
func TestLink_OwnerKilled_AdopterGetsResult(t *testing.T) {
	play(t, func(s *scene) {
		s.linked = true
		a, b := s.balancer(0), s.balancer(1)
		s.worker(b, "w", "f")
		ids := s.enqueue(a, 1, "f", time.Minute)
		s.awaitRuns(1, ids...)
		a.kill()
		s.wantOnce(b, ids...)
	})
}

// The task ends after its owner was killed, and before its adopter starts. The peer has another
// store and no worker any more, so the result can only come from its memory.
func TestLink_TaskEndsWithoutOwner_AdopterGetsResult(t *testing.T) {
	play(t, func(s *scene) {
		s.linked = true
		owner, peer := s.balancer(0), s.balancerOn(nil, 1)
		w := s.worker(peer, "w", "f")
		ids := s.enqueue(owner, 1, "f", time.Second)
		s.awaitRuns(1, ids...)
		owner.kill()
		w.stop() // it delivers the result first
		time.Sleep(2 * time.Second)
		s.wantOnce(s.balancer(2), ids...)
	})
}

// An early answer without an error would make its caller ask again without rest.
func TestWait_LeaseEndsButStoreAnswers_IsUnavailable(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Cluster.Lease = 4 * time.Second
		a, b := s.balancer(0), s.balancer(1)
		ids := s.enqueue(a, 1, "f", 0)
		a.store.failBeats.Store(true)
		b.store.failBeats.Store(true)
		conn := testkit.Dial(s, b.address, append(worker.DialOptions(nil), grpc.WithContextDialer(s.network.Host().Dial))...)
		got, err := pb.NewTaskServiceClient(conn).WaitTask(s.Context(), &pb.WaitTaskRequest{TaskId: ids[0]})
		if status.Code(err) != codes.Unavailable {
			s.Errorf("got %v, %v; want UNAVAILABLE", got, err)
		}
	})
}
