package sim

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

var replicaSeeds = flag.Int("sim.replicas", 0, "how many seeds try balancers that die together with their workers")

// A replica is an application that embeds a balancer, and has a worker for each of its functions.
type replica struct {
	functions []string
	program   bool               // it stands for reparto-balancer beside the others
	drain     context.CancelFunc // of its workers
	*member
}

// start runs the next life of a replica. A task takes as long as its payload says, and the task "poison" then kills
// the balancer and all its workers.
func (r *replica) start(s *scene, number int) {
	s.options.Dispatch.Balance.SharedFate = !r.program
	m := s.balancer(number)
	r.member = m
	alive, die := context.WithCancel(m.ctx)
	s.Cleanup(die)
	working, drain := context.WithCancel(alive)
	r.drain = drain
	handle := func(ctx context.Context, t worker.Task) ([]byte, error) {
		s.mu.Lock()
		s.runs[t.ID]++
		s.mu.Unlock()
		takes, err := time.ParseDuration(string(t.Payload))
		if !sleep(alive, takes) || m.isDead() {
			return nil, errKilled
		}
		if t.ID == "poison" {
			m.kill()
			die()
		}
		return []byte("done"), err
	}
	for _, f := range r.functions {
		conn := testkit.Dial(s, m.address, append(worker.DialOptions(nil), grpc.WithContextDialer(m.host.Dial))...)
		o := worker.Options{Slots: 8, DrainTimeout: time.Second, Log: m.log.Logger(0)}
		o.ID = rand.Text() // the default has the name of the host, so a failure would not replay on another
		s.launch(m.life, func() error {
			defer conn.Close()
			return worker.Run(working, conn, worker.Handlers{f: handle}, o)
		})
	}
}

func TestReplicas_TaskKillsItsProcess_FailsAtItsLimitAndAlone(t *testing.T) {
	testkit.Long(t)
	both := []string{"f", "g"}
	for seed := range max(*replicaSeeds, testkit.Scale(1, 4)) {
		for name, replicas := range map[string][]*replica{
			"one":                     {{functions: both}},
			"web and two workers":     {{}, {functions: both}, {functions: both}},
			"two webs and one worker": {{}, {}, {functions: both}},
			"the program and one":     {{program: true}, {functions: both}},
			"three with workers":      {{functions: both}, {functions: both}, {functions: []string{"g"}}},
		} {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				play(t, func(s *scene) { poisonReplicas(s, diceOf(uint64(seed), name), replicas) })
			})
		}
	}
}

func poisonReplicas(s *scene, d dice, replicas []*replica) {
	const limit = 6
	s.linked, s.options.Dispatch.Balance.MaxLostDurable = true, limit
	for i, r := range replicas {
		r.start(s, i)
	}
	time.Sleep(20 * time.Second)
	var bystanders []string
	for i, takes := range []time.Duration{time.Second, 30 * time.Second, 10 * time.Minute, 10 * time.Minute} {
		bystanders = append(bystanders, s.enqueue(pick(d, replicas...).member, 1, []string{"f", "g"}[i%2], takes)...)
	}
	fuse := pick(d, time.Millisecond, time.Second, 20*time.Second)
	poison := client.DurableTask{ID: "poison", Function: "f", Payload: []byte(fuse.String())}
	_, err := replicas[0].Enqueue(s.Context(), poison)
	s.check(err)

	crashes := superviseReplicas(s, d, replicas, append(bystanders, poison.ID), 10*time.Minute)
	for _, id := range bystanders {
		if _, err := s.outcome(replicas[0].member, id); err != nil {
			s.Errorf("a task beside the poison has ended with %v", err)
		}
	}
	if _, err := s.outcome(replicas[0].member, poison.ID); reasonOf(err) != "WORKER_LOST" || crashes > limit {
		s.Errorf("the poison has ended with %v after %d crashes; want WORKER_LOST after %d", err, crashes, limit)
	}
}

// superviseReplicas starts dead replicas again until the tasks have ended, and counts them. longest is the
// time that the slowest task takes.
func superviseReplicas(s *scene, d dice, replicas []*replica, ids []string, longest time.Duration) (crashes int) {
	pause := pick(d, time.Second, 10*time.Second)
	// A trial may outlast its task, so after a crash the tasks may run one at a time.
	oneByOne := time.Duration(len(ids)) * longest
	for lastCrash := time.Now(); len(ids) > 0; time.Sleep(pause) {
		if time.Since(lastCrash) > oneByOne || crashes > 30 {
			s.Fatalf("the tasks %v are unfinished after %d crashes", ids, crashes)
		}
		for i, r := range replicas {
			if r.isDead() {
				crashes++
				lastCrash = time.Now()
				r.Close()
				r.start(s, i)
			}
			_, err := r.server.Inspect()
			s.check(err)
		}
		stored, err := s.store.GetMany(s.Context(), ids[:1])
		s.check(err)
		if stored[0].State.Terminal() {
			ids = ids[1:]
		}
	}
	return crashes
}

// killWorkersInside kills the workers that share the process of a balancer.
func (w *world) killWorkersInside(p *process, pause time.Duration) {
	for i, inside := range w.plan.Workers {
		if w.plan.Replicas && balancerName(inside.Serves) == p.name {
			w.end(w.workers[i], true, pause)
		}
	}
}
