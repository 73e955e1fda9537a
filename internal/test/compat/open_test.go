// Package compat holds what each release has stored, in testdata, and opens one fixture of each format that needs no
// server. internal/lab/compat writes the fixtures, compares every field of all, and lets their tasks continue.
package compat

import (
	"archive/zip"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

var binaries = testkit.Binaries{Programs: []string{"balancer", "client"}}

func TestMain(m *testing.M) {
	testkit.Overlap(4)
	code := m.Run()
	binaries.Remove()
	os.Exit(code)
}

// formats returns the path of one fixture for each format, such as file-3. A fixture's name is KIND-VERSION-COMMIT.
func formats(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, kind := range []string{"file", "archive"} {
		paths, _ := filepath.Glob("testdata/" + kind + "-*.zip") // the pattern is well-formed
		if len(paths) == 0 {
			t.Fatalf("there is no fixture of the kind %s", kind)
		}
		for _, path := range paths {
			found[kind+"-"+strings.Split(filepath.Base(path), "-")[1]] = path
		}
	}
	return found
}

func TestFixture_OneOfEachFormat_HasItsTasks(t *testing.T) {
	for format, path := range formats(t) {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, path)
			if strings.HasPrefix(format, "archive") {
				importArchive(t, dir)
			}
			_, address := testkit.StartBalancer(t, binaries.Path(t, "balancer"), "--node", "a", "--claim-window", "1h",
				"--store", "file:"+filepath.Join(dir, "store"), "--blobs", "file:"+filepath.Join(dir, "blobs"))
			tasks := pb.NewTaskServiceClient(testkit.Dial(t, address))
			for _, was := range reported(t, dir) {
				request := &pb.GetTaskRequest{TaskId: was.GetTaskId(), View: pb.TaskView_TASK_VIEW_FULL, Blobs: true}
				answer, err := tasks.GetTask(t.Context(), request)
				if err != nil || !same(answer.GetTask(), was) {
					t.Fatalf("error %v\n is  {%.600v}\n was {%.600v}", err, answer.GetTask(), was)
				}
			}
		})
	}
}

// same leaves out the state of a task that has not finished, since a delay may have passed.
func same(a, b *pb.Task) bool {
	sameOutcome := proto.Equal(a.GetFinishTime(), b.GetFinishTime()) && slices.Equal(a.GetResult(), b.GetResult())
	if b.GetFinishTime() != nil {
		sameOutcome = sameOutcome && a.GetState() == b.GetState()
	}
	return sameOutcome && a.GetFunction() == b.GetFunction() && slices.Equal(a.GetPayload(), b.GetPayload())
}

func unpack(t *testing.T, path string) string {
	t.Helper()
	files, err := zip.OpenReader(path)
	check(t, err)
	defer files.Close()
	dir := t.TempDir()
	check(t, os.CopyFS(dir, files))
	return dir
}

func importArchive(t *testing.T, dir string) {
	t.Helper()
	archive, err := os.ReadFile(filepath.Join(dir, "store.archive"))
	check(t, err)
	restore := exec.CommandContext(t.Context(), binaries.Path(t, "client"), "store", "import", filepath.Join(dir, "store"))
	restore.Stdin, restore.Stderr = bytes.NewReader(archive), t.Output()
	check(t, restore.Run())
}

// reported returns the tasks as the release that wrote the fixture has listed them.
func reported(t *testing.T, dir string) []*pb.Task {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "tasks.json"))
	check(t, err)
	list := &pb.ListTasksResponse{}
	check(t, protojson.Unmarshal(text, list))
	if len(list.GetTasks()) == 0 {
		t.Fatal("the fixture reports no task")
	}
	return list.GetTasks()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
