//go:build linux

package recipes

import (
	"strconv"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

func TestArchive_FinishedTasks_HaveArgumentsAndResults(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.serve("reparto-balancer --blobs file:blobs")
	archive := s.recipe("guides/results.md", "archive.jsonl")
	s.run(archive)
	s.want("cat archive.jsonl", "")

	s.fill()
	s.start("reparto-worker")
	s.run("seq 1100 | reparto enqueue --wait echo -") // more tasks than fit on one page of a listing
	s.run("head -c 400000 /dev/zero | reparto enqueue --manual --id large --file - ask; reparto cancel large")
	s.run(archive)
	s.want("wc -l < archive.jsonl", "1103")
	query := func(condition, values string) string {
		return "jq -r 'select(" + condition + ") | " + values + "' archive.jsonl"
	}
	s.want(query(`.task_id == "order-7"`, ".payload, .result | @base64d"), "question yes")
	s.want(query(`.task_id == "refused"`, "(.payload | @base64d), .failure.reason"), "favour REJECTED")
	s.want(query(`.task_id == "large"`, ".payload_blob.size_bytes"), "400000")
	s.want(query(`.function == "echo" and .attempts`, ".result | @base64d")+" | sort -n", s.run("seq 1100"))

	s.run("reparto delete --all --function echo")
	s.run(archive)
	s.want("jq -s 'unique_by([.task_id, .finish_time]) | length' archive.jsonl", "1103")
}

func TestDelete_ByIDAndByFilter_LeavesOtherTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.serve("reparto-balancer")
	s.fill()
	s.run("reparto enqueue --id cancelled sum 1; reparto cancel cancelled")
	byID, dryRun, _ := strings.Cut(s.recipe("guides/results.md", "reparto delete"), "\n")
	ofAnyAge := strings.NewReplacer("3d", "1ms").Replace
	deletion := strings.Replace(dryRun, "--dry-run", "", 1)

	s.run(byID)
	s.run(ofAnyAge(dryRun))
	s.run(deletion)
	s.want(listIDs, "cancelled refused waiting")
	s.run(ofAnyAge(deletion))
	s.want(listIDs, "cancelled waiting")
}

func TestFailedRetention_OfTheBalancer_KeepsOnlyFailuresLonger(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.serve(s.recipe("guides/results.md", "--failed-retention 30d"))
	s.fill()
	const days = `[.forget_time, .finish_time | .[:19] + "Z" | fromdate] | (.[0] - .[1]) / 86400 | round`
	s.want("reparto get --output json order-7 refused | jq '"+days+"'", "1 30")
}

func TestRetry_InnocentTaskOfLostWorkers_RunsAgain(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.serve("reparto-balancer --max-lost-durable 1")
	s.run("reparto enqueue --id innocent work data")
	const get = "reparto get --output json innocent | jq -r "
	for attempt := 1; attempt <= 2; attempt++ {
		worker := s.start("reparto-worker --exec 'work=sleep 600'")
		s.await(get+".state,.attempt", "RUNNING "+strconv.Itoa(attempt))
		worker.Kill()
	}
	s.await(get+".state,.failure.reason", "FAILED WORKER_LOST")

	s.start("reparto-worker --exec work=cat")
	s.run(s.recipe("guides/retries.md", "--reason WORKER_LOST"))
	s.want("reparto wait innocent", "data")
}

func TestBlobCollection_ThreeObjects_DeletesThoseOfDeletedJobsAtAnyAge(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.serve("reparto-balancer --blobs file:blobs")
	s.run(`head -c 400000 /dev/urandom > large
		for id in kept deleted recent; do reparto enqueue --id $id --file large echo; done
		reparto cancel deleted recent; reparto delete deleted recent`)
	// Make the blob of the task "deleted" look old enough for garbage collection. The middle of a blob's file name is
	// the time of its upload, in hexadecimal seconds.
	s.run(`cd blobs/objects/*/deleted; name=$(ls); mv $name ${name/-*-/-60000000-}`)
	const objects = "reparto blobs list --output json | jq -r .task_id | sort"
	dryRun := s.recipe("operate/blob-store.md", "blobs gc")

	s.run(dryRun)
	s.want(objects, "deleted kept recent")
	s.run(strings.Replace(dryRun, "--dry-run", "", 1))
	s.want(objects, "kept")
	s.start("reparto-worker")
	s.run("reparto wait -o result kept; cmp large result")
}

func TestRestart_HangingJob_RunsAgainWithItsPayload(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.serve("reparto-balancer")
	s.start("reparto-worker --exec 'work=if mkdir begun; then sleep 600; else cat; fi'")
	s.run("reparto enqueue --id JOB_ID work data")
	s.await("ls", "begun reparto-data")

	s.run(s.recipe("operate/troubleshooting.md", "reparto cancel"))
	s.want("reparto wait JOB_ID", "data")
}

func TestScheduleDelete_NameWithoutANamespace_KeepsItsTasksAndTheNewSchedule(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.serve("reparto-balancer")
	s.run(`for name in django:nightly mysite.django:nightly; do
			reparto schedule put $name --cron @daily --function report --paused
		done
		reparto schedule trigger django:nightly`)

	s.run(s.recipe("guides/django.md", "schedule delete") + " django:nightly")
	s.want("reparto schedule list | awk '/nightly/ { print $1 }'", "mysite.django:nightly")
	s.want("reparto list --output json | jq -r .state", "QUEUED")
}
