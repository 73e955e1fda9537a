package server

import (
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
)

// At each port, the log must name the principal that lacks a right.
func TestRefusals_MissingRight_LogNamesThePrincipal(t *testing.T) {
	w := newTown(t, `  - {name: text, work: [other]}`+"\n")
	if _, err := pb.NewAdminServiceClient(w.conn).ListWorkers(w.as("client"), &pb.ListWorkersRequest{}); err == nil {
		t.Error("a client may list workers")
	}
	if _, err := pb.NewTaskServiceClient(w.conn).Submit(w.as("other"), &pb.SubmitRequest{Function: "sum"}); err == nil {
		t.Error("a client may submit tasks for any function")
	}
	stream, err := pb.NewWorkerServiceClient(w.conn).Work(w.as("bird"))
	if err == nil {
		_, err = stream.Recv()
	}
	if err == nil {
		t.Error("a client may work")
	}
	if err := w.get(w.as("worker"), "/metrics"); err == nil {
		t.Error("a worker may read metrics")
	}
	for _, want := range []string{
		`msg=refused code=PermissionDenied reason=MAY_NOT_ADMINISTER count=1 principal=client remote=127`,
		`msg=refused code=PermissionDenied reason=MAY_NOT_SUBMIT count=1 principal=other remote=127`,
		`msg=refused code=PermissionDenied reason=MAY_NOT_WORK count=1 principal=bird remote=127`,
		`msg="HTTP request refused" reason=MAY_NOT_MONITOR path=/metrics principal=worker remote=127`,
	} {
		if !strings.Contains(w.log.String(), want) {
			t.Errorf("no %s in\n%s", want, w.log)
		}
	}
	w = newTown(t, `  - {name: text, work: [other]}`+"\n") // each log has one line a second for a reason
	w.textClient()
	if want := "reason=MAY_NOT_SUBMIT count=1 principal=text remote=local"; !strings.Contains(w.log.String(), want) {
		t.Errorf("no %s in\n%s", want, w.log)
	}
}
