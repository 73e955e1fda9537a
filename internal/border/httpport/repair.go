package httpport

import (
	"cmp"
	"net/http"
	"slices"

	pb "reparto/gen/reparto/v1"
)

// repairRoute is a retry with the option dry_run.
const repairRoute = "POST /v1/tasks/{id}/repair"

var dryRunParameter = flagParameter("dry_run")

var repairNames = names{
	query:     slices.Concat(retryNames.query, []string{dryRunParameter.name}),
	misplaced: retryNames.misplaced,
}

// checkRepair wraps a request validator of the route /repair, so that a user who wants a dry run never gets a real
// retry. The route makes a dry run only if the query has dry_run=true. If a request puts the option elsewhere instead,
// such as in a header, the returned validator rejects the request.
func checkRepair(check func(*http.Request) error) func(*http.Request) error {
	return func(r *http.Request) error {
		var dry bool
		err := readFlag(dryRunParameter, &dry, r)
		switch {
		case err != nil:
			return err
		case dry:
			return check(r)
		}
		return refusingDryRun(check)(r)
	}
}

func readFlag(flag option[bool], to *bool, r *http.Request) error {
	if _, err := flag.apply(to, r.URL.Query()[flag.name]); err != nil {
		return badParameter(flag.name, err.Error())
	}
	return nil
}

func (b *Border) repairTask(w http.ResponseWriter, r *http.Request) error {
	req := &pb.RepairTaskRequest{Retry: &pb.RetryTaskRequest{}}
	err := cmp.Or(readRetry(req.GetRetry(), r), readFlag(dryRunParameter, &req.DryRun, r))
	if err != nil {
		return err
	}
	resp, err := do[*pb.RepairTaskResponse](r.Context(), b, r, pb.TaskService_RepairTask_FullMethodName, req)
	if err != nil {
		return err
	}
	return writeRetried(w, resp.GetRetry())
}
