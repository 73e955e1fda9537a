package api_test

import (
	"flag"
	"fmt"
	"maps"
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

var planSeeds = flag.Uint64("plan.seeds", 30, "how many programs TestPlan_GeneratedPrograms repairs")

func TestPlan_GeneratedPrograms_RepeatExactlyWhatItNames(t *testing.T) {
	judged := map[string]int{}
	for seed := range *planSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t, seed, []time.Duration{time.Second, time.Hour}[seed%2], judged)
				(&repairer{ownedRun: startRun(t, "shop", s.handle), shop: s}).finishRun()
			})
		})
	}
	t.Log(judged)
	if len(judged) < 4 || slices.Min(slices.Collect(maps.Values(judged))) < 10 {
		t.Errorf("too few cases were judged: %v", judged)
	}
}

// repairer is an operator who follows the advice, and at first also tries any name.
type repairer struct {
	*ownedRun
	shop *shop
}

func (r *repairer) finishRun() {
	for round := 0; !r.t.Failed(); round++ {
		run := r.settled()
		switch {
		case run.GetState() == pb.TaskState_TASK_STATE_SUCCEEDED:
			return
		case round == 100:
			r.t.Fatalf("the advice does not finish the run: %v", run.GetFailure())
		case round < 3 && len(run.GetSteps()) > 0 && r.shop.dice.IntN(2) == 0:
			from := run.GetSteps()[r.shop.dice.IntN(len(run.GetSteps()))].GetName()
			r.follow("run --from "+from+[]string{"", " --keep-failures"}[r.shop.dice.IntN(2)], nil)
		default:
			r.follow("run", nil)
		}
	}
}

// settled returns the run once its clean-ups have ended, and a short retention has passed.
func (r *ownedRun) settled() *pb.Task {
	for {
		time.Sleep(4 * time.Second)
		resp, err := r.tasks.GetTask(r.as("staff"), &pb.GetTaskRequest{TaskId: "run", Steps: true})
		if err != nil {
			r.t.Fatal(err)
		}
		if end := resp.GetTask().GetFinishTime(); end != nil && time.Since(end.AsTime()) > 3*time.Second {
			return resp.GetTask()
		}
	}
}

var advisedRetry = regexp.MustCompile(`"reparto retry ([^"]+)"(?: \(([^)]*)\))?`)

// follow makes a retry after its dry run, or one that the dry run advises. caveats is nil unless it was advised.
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
	for label, names := range map[string][]string{
		"succeeded: ": plan.GetRepeated(), "failures: ": plan.GetForgottenFailures(),
		"undone: ": plan.GetMaybeUndone(), "keys: ": plan.GetNewKeys(),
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
	flags.BoolVar(&req.KeepFailures, "keep-failures", false, "")
	flags.BoolVar(&req.DryRun, "dry-run", false, "")
	if err := flags.Parse(strings.Fields(arguments)); err != nil {
		r.t.Fatal(err)
	}
	req.Retry.TaskId = flags.Arg(0)
	resp, err := r.tasks.RepairTask(r.as(caller), req)
	return resp.GetRetry(), err
}
