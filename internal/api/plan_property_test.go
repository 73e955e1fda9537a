package api_test

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
)

var planSeeds = flag.Uint64("plan.seeds", 45, "how many programs TestPlan_GeneratedPrograms repairs")

func TestPlan_GeneratedPrograms_RepeatExactlyWhatItNames(t *testing.T) {
	judged := newTally()
	for seed := range *planSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t, seed, planKind(seed), judged)
				(&repairer{ownedRun: startRun(t, "shop", s.handle), shop: s, pause: 4 * time.Second}).finishRun()
			})
		})
	}
	wantPlansJudged(t, judged)
}

func planKind(seed uint64) shopKind {
	return shopKind{retention: []time.Duration{time.Second, time.Hour}[seed%2], overlaps: seed%3 == 2}
}

func wantPlansJudged(t *testing.T, judged *tally) {
	t.Helper()
	const excused, strict = "follows an incomplete plan", "follows a complete plan"
	judged.want(t, 10, "repeats a success", "forgets a failure", "has a new key", "counts as done after a clean-up",
		"a clean-up has run", excused)
	if judged.counts[excused] > judged.counts[strict] {
		t.Error("most cases were excused")
	}
}

// repairer plays an operator who retries a failed workflow until it succeeds, with the commands that the balancer
// suggests. Each of the first three retries may instead start from a random step.
type repairer struct {
	*ownedRun
	shop *shop
	// pause is the time between two checks of the workflow's state. Tests with a simulated clock make it long enough
	// for the retention of finished child tasks to expire in between.
	pause time.Duration
}

func (r *repairer) finishRun() {
	for round := 0; !r.t.Failed(); round++ {
		run := r.settledAfter(r.pause)
		switch {
		case run.GetState() == pb.TaskState_TASK_STATE_SUCCEEDED:
			return
		case round == 100:
			r.t.Fatalf("the advice does not finish the run: %v", run.GetFailure())
		case round >= 30 && r.shop.overlaps && run.GetFailure().GetReason() == "DEPENDENCY_FAILED":
			// Work around a known bug: the retries that the balancer suggests may never get a child task to succeed,
			// because the child replays the saved failure of a step each time. So retry the parent from the call that
			// started the child. That creates a new child, which has no saved failures.
			r.shop.judged.add("needs a new child")
			r.follow("run --from "+run.GetFailure().GetStep(), nil)
		case round < 3 && len(run.GetSteps()) > 0 && r.shop.dice.IntN(2) == 0:
			from := run.GetSteps()[r.shop.dice.IntN(len(run.GetSteps()))].GetName()
			r.follow("run --from "+from, nil)
		default:
			r.follow("run", nil)
		}
	}
}

// awaitRest polls at the given interval until all tasks have ended, and then sleeps for one more interval.
func (r *ownedRun) awaitRest(pause time.Duration) {
	for range 2000 {
		list, err := r.tasks.ListTasks(r.as("staff"), &pb.ListTasksRequest{PageSize: 1000})
		if err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(pause)
		if !slices.ContainsFunc(list.GetTasks(), func(t *pb.Task) bool { return t.GetFinishTime() == nil }) {
			return
		}
	}
	r.t.Fatalf("a task does not end: %s", r.seenBy("staff"))
}

// settled waits until all tasks of the workflow have ended, and then returns the root task. It waits 4 s extra, so that
// the balancer has time to delete finished child tasks that have a short retention.
func (r *ownedRun) settled() *pb.Task { return r.settledAfter(4 * time.Second) }

func (r *ownedRun) settledAfter(pause time.Duration) *pb.Task {
	r.awaitRest(pause)
	resp, err := r.tasks.GetTask(r.as("staff"), &pb.GetTaskRequest{TaskId: "run", Steps: true})
	if err != nil {
		r.t.Fatal(err)
	}
	return resp.GetTask()
}

var advisedRetry = regexp.MustCompile(`"reparto retry ([^"]+)"(?: \(([^)]*)\))?`)

// follow retries the workflow as an operator would. It first tries the command with --dry-run. Then it runs either that
// command, or an alternative that the balancer has suggested. To run a suggestion, follow calls itself, and passes the
// balancer's warnings about that suggestion in `caveats`. Other callers pass nil.
func (r *repairer) follow(command string, caveats *string) {
	dry, err := r.repair("staff", command+" --dry-run")
	plan := dry.GetPlan()
	advised := advisedRetry.FindAllStringSubmatch(fmt.Sprint(err, plan.GetAdvice()), -1)
	if len(advised) > 0 && caveats == nil && (err != nil || r.shop.dice.IntN(3) > 0) {
		choice := advised[r.shop.dice.IntN(len(advised))]
		r.follow(choice[1], &choice[2])
		return
	}
	r.t.Logf("retry %s: %s", command, r.text(plan, err))
	if caveats != nil {
		r.wantCaveats(*caveats, plan)
	}
	r.shop.announce(dry.GetTask().GetTaskId(), plan)
	done, err := r.repair("staff", command)
	if err != nil || proto.Size(plan) > 0 && !proto.Equal(done.GetPlan(), plan) {
		r.t.Fatalf("the retry has the plan %v, and the error %v", done.GetPlan(), err)
	}
}

func (r *repairer) wantCaveats(caveats string, plan *pb.RetryPlan) {
	if strings.Contains(caveats, "overlapped") != plan.GetIncomplete() {
		r.t.Errorf("the advice has said %q", caveats)
	}
	for label, names := range map[string][]string{
		"succeeded: ": plan.GetRepeated(), "failures: ": plan.GetForgottenFailures(),
		"undone: ": plan.GetMaybeUndone(), "keys: ": plan.GetNewKeys(), "have run: ": plan.GetCleanUps(),
	} {
		if strings.Contains(caveats, label) != (len(names) > 0) {
			r.t.Errorf("the advice has said %q", caveats)
		}
	}
}

// repair calls RepairTask with the arguments of "reparto retry".
func (r *ownedRun) repair(caller, arguments string) (*pb.RetryTaskResponse, error) {
	req, flags := &pb.RepairTaskRequest{Retry: &pb.RetryTaskRequest{}}, &pflag.FlagSet{}
	flags.SetInterspersed(true)
	flags.StringVar(&req.Retry.FromName, "from", "", "")
	flags.StringArrayVar(&req.Retry.RepeatSteps, "repeat", nil, "")
	flags.BoolVar(&req.Retry.IncludeDependents, "dependents", false, "")
	flags.BoolVar(&req.DryRun, "dry-run", false, "")
	if err := flags.Parse(strings.Fields(arguments)); err != nil {
		r.t.Fatal(err)
	}
	req.Retry.TaskId = flags.Arg(0)
	resp, err := r.tasks.RepairTask(r.as(caller), req)
	return resp.GetRetry(), err
}
