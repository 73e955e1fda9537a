package archive

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/record"
	"reparto/internal/store/storetest"
)

// withAuthorization returns a task of a gRPC method as 0.13.0 has stored it.
func withAuthorization(id string, state task.State, isCall bool) *task.Record {
	r := storetest.Full(id, state)
	r.Durable.Submitted = isCall
	r.Metadata = map[string]string{task.AuthorizationKey: "Bearer of-" + id}
	return r
}

func TestExport_Authorization_StaysOnlyWhereATaskMayRunWithIt(t *testing.T) {
	waiting, job := withAuthorization("waiting", task.Queued, true), withAuthorization("job", task.Failed, false)
	from, to := memory.New(), memory.New()
	storetest.Write(t, from, storetest.New(waiting), storetest.New(job),
		storetest.New(withAuthorization("ended", task.Failed, true)))
	var file bytes.Buffer

	if _, err := Export(t.Context(), from, &file, silent); err != nil {
		t.Fatal(err)
	}

	if bytes.Contains(file.Bytes(), []byte("of-ended")) {
		t.Error("the archive has the authorization of a finished call")
	}
	if _, err := Import(t.Context(), to, &file, silent); err != nil {
		t.Fatal(err)
	}
	storetest.Want(t, to, "waiting", waiting)
	storetest.Want(t, to, "job", job)
}

func TestImport_FinishedCallOfAnOldArchive_LosesItsAuthorization(t *testing.T) {
	ended := withAuthorization("ended", task.Failed, true)
	var file bytes.Buffer
	e := &exporter{w: bufio.NewWriter(&file)}
	e.write(fmt.Appendf(nil, "%s%d\n", magic, version))
	err := errors.Join(e.entry(taskEntry, record.AppendTask(nil, ended)), e.entry(endEntry, nil), e.w.Flush())
	if err != nil {
		t.Fatal(err)
	}
	to := memory.New()

	if _, err := Import(t.Context(), to, &file, silent); err != nil {
		t.Fatal(err)
	}

	ended.Metadata = map[string]string{task.WithheldKey: "withheld"}
	storetest.Want(t, to, "ended", ended)
}
