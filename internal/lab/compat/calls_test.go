//go:build unix

package compat

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// The principals of a fixture. The token of each is its name.
const (
	shop     = "shop"
	billing  = "billing"
	operator = "operator" // also runs the workers, and owns the schedules
)

const (
	year = 365 * 24 * time.Hour
	// lifetime is the time to live and the retention of tasks that name none: fixtures must not age.
	lifetime = 100 * year
)

// open starts a balancer for the fixture in dir, with its store at location.
func (p programs) open(t *testing.T, location, dir string, more ...string) *balancer {
	t.Helper()
	rules := "principals:\n"
	for name, rights := range map[string]string{shop: "", billing: "", operator: `, work: ["*"], administer: true`} {
		rules += fmt.Sprintf("  - {name: %s, tokens: [\"sha256:%x\"], submit: [\"*\"]%s}\n", name, sha256.Sum256([]byte(name)), rights)
	}
	auth := filepath.Join(t.TempDir(), "auth.yaml")
	check(t, os.WriteFile(auth, []byte(rules), 0o600))
	// The workers of these tests send no heartbeats, and running tasks must wait for them.
	args := []string{"--store", location, "--auth", auth, "--heartbeat", "5m", "--claim-window", "1h"}
	for _, name := range []string{"--default-ttl", "--max-ttl", "--default-retention", "--max-retention"} {
		args = append(args, name, lifetime.String())
	}
	args = append(args, "--blobs", "file:"+filepath.Join(dir, "blobs"), "--http", testkit.FreePort(t), "--node", "a")
	return p.startBalancer(t, anyPort, append(args, more...)...)
}

// as returns the context for a call or a stream of a principal.
func (b *balancer) as(principal string) context.Context {
	ctx, cancel := context.WithTimeout(b.t.Context(), 5*testkit.Patience)
	b.t.Cleanup(cancel)
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+principal)
}

func (b *balancer) tasks() pb.TaskServiceClient         { return pb.NewTaskServiceClient(b.conn) }
func (b *balancer) admin() pb.AdminServiceClient        { return pb.NewAdminServiceClient(b.conn) }
func (b *balancer) payloads() pb.PayloadServiceClient   { return pb.NewPayloadServiceClient(b.conn) }
func (b *balancer) schedules() pb.ScheduleServiceClient { return pb.NewScheduleServiceClient(b.conn) }

func (b *balancer) enqueue(principal string, task *pb.EnqueueTask) *pb.Enqueued {
	b.t.Helper()
	return must(b.tasks().Enqueue(b.as(principal), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{task}}))(b.t).Results[0]
}

func (b *balancer) get(id string) *pb.Task {
	b.t.Helper()
	return must(b.tasks().GetTask(b.as(operator), &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_FULL, Blobs: true, Steps: true}))(b.t).Task
}

// await waits until a task is in a state, and returns it.
func (b *balancer) await(id string, state pb.TaskState) (task *pb.Task) {
	b.t.Helper()
	testkit.Eventually(b.t, fmt.Sprintf("task %s is in %v", id, state), func() bool {
		task = b.get(id)
		return task.State == state
	})
	return task
}

func (b *balancer) schedule(id string) *pb.Schedule {
	b.t.Helper()
	return must(b.schedules().GetSchedule(b.as(operator), &pb.GetScheduleRequest{ScheduleId: id}))(b.t).Schedule
}

// upload puts the payload or the result of a task into the blob store, and returns its reference.
func (b *balancer) upload(principal string, r *pb.PrepareUploadRequest, content []byte) string {
	b.t.Helper()
	sum := sha256.Sum256(content)
	r.SizeBytes, r.Sha256 = int64(len(content)), sum[:]
	prepared := must(b.payloads().PrepareUpload(b.as(principal), r))(b.t)
	for _, part := range prepared.Parts {
		b.transfer(http.MethodPut, part.Url, part.Headers, content[part.Offset:][:part.SizeBytes])
	}
	must(b.payloads().CompleteUpload(b.as(principal), &pb.CompleteUploadRequest{Ref: prepared.Ref}))(b.t)
	return prepared.Ref
}

func (b *balancer) download(r *pb.PrepareDownloadRequest) []byte {
	b.t.Helper()
	from := must(b.payloads().PrepareDownload(b.as(operator), r))(b.t).Download
	return b.transfer(http.MethodGet, from.Url, from.Headers, nil)
}

func (b *balancer) transfer(method, url string, headers map[string]string, body []byte) []byte {
	b.t.Helper()
	request := must(http.NewRequestWithContext(b.t.Context(), method, url, bytes.NewReader(body)))(b.t)
	for name, value := range headers {
		request.Header.Set(name, value)
	}
	response := must(http.DefaultClient.Do(request))(b.t)
	defer response.Body.Close()
	content := must(io.ReadAll(response.Body))(b.t)
	if response.StatusCode/100 != 2 {
		b.t.Fatalf("%s of a blob: %s: %s", method, response.Status, content)
	}
	return content
}

// session is a worker with one slot, which the test plays.
type session struct {
	t      *testing.T
	stream pb.WorkerService_WorkClient
	// leave breaks the stream.
	leave context.CancelFunc
}

// register registers the worker of a function, which may claim running tasks.
func (b *balancer) register(function string, claims ...*pb.RunningTask) *session {
	b.t.Helper()
	ctx, cancel := context.WithCancel(b.as(operator))
	stream, _ := testkit.Register(ctx, b.t, b.conn, &pb.Register{
		WorkerId: "worker-" + function, Functions: []string{function}, Slots: 1, Blobs: true, Notes: true, Saves: true, Pages: true, Running: claims,
		Repeats: true,
	})
	return &session{b.t, stream, cancel}
}

// next waits for an assignment.
func (s *session) next() *pb.AssignTask {
	s.t.Helper()
	for {
		if frame := must(s.stream.Recv())(s.t); len(frame.AssignTasks) > 0 {
			return frame.AssignTasks[0]
		}
	}
}

func (s *session) answer(a *pb.AssignTask, r *pb.TaskResult) {
	s.t.Helper()
	r.TaskId, r.Attempt, r.Token = a.TaskId, a.Attempt, a.Token
	check(s.t, s.stream.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{r}}))
}
