package httpport

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/dryrun"
	"reparto/internal/text/clip"
)

const noDryRun = "asks for a dry run, and would be ignored; " +
	"for one, use /v1/tasks/ID/repair?dry_run=true, " +
	"or set dry_run in the message of RepairTask, CancelTasks, RetryTasks, RescheduleTasks or DeleteTasks"

// refusingDryRun extends the check of a request that changes something.
func refusingDryRun(check func(*http.Request) error) func(*http.Request) error {
	return func(r *http.Request) error {
		if err := check(r); err != nil {
			return err
		}
		switch name := dryrun.InHead(r); {
		case name == "":
			return nil
		case r.Header[name] != nil:
			return badHeader(clip.Head(name, 100), noDryRun)
		default:
			return badParameter(fmt.Sprintf("%.100q", name), noDryRun)
		}
	}
}

type routeHandler = func(http.ResponseWriter, *http.Request) error

// bodiless makes a route that has no use for a body refuse one that asks for a dry run.
func bodiless(handle routeHandler) routeHandler {
	return func(w http.ResponseWriter, r *http.Request) error {
		name, err := dryrun.InBody(r)
		if err != nil {
			return api.InvalidBody("body", "can't be read: "+err.Error())
		}
		if name != "" {
			return api.InvalidBody("body", fmt.Sprintf("%.100q %s", name, noDryRun))
		}
		return handle(w, r)
	}
}

// filterRequest lists or changes the tasks that its filter selects.
type filterRequest interface {
	GetFilter() *pb.TaskFilter
}

// tenantConditions are the conditions that a listing refuses if they are empty.
var tenantConditions = []string{"key", "owner"}

const emptyTenant = "is empty, and would list the tasks of all tenants; give a value, or remove it"

// oldestConditions are fields that every version of TaskFilter has. A filter that names them all comes from an
// encoder that writes unset fields too.
var oldestConditions = []protoreflect.Name{"state", "function", "owner", "worker_id", "reason", "id_prefix"}

// refuseEmptyCondition refuses a condition that is in the JSON of req, and that decoding has turned into none. In a
// request that changes nothing, it refuses only those of tenantConditions.
func refuseEmptyCondition(data []byte, req filterRequest) error {
	var written struct {
		Filter map[string]json.RawMessage `json:"filter"`
	}
	if err := json.Unmarshal(data, &written); err != nil {
		return api.InvalidBody("body", api.Shorten(err.Error()))
	}
	filter := req.GetFilter().ProtoReflect()
	fields := filter.Descriptor().Fields()
	empty, oldest := "", 0
	for _, name := range slices.Sorted(maps.Keys(written.Filter)) {
		field := fields.ByJSONName(name)
		if field == nil {
			field = fields.ByTextName(name) // decoding has refused all other names
		}
		if !filter.Has(field) {
			empty = name
		}
		if slices.Contains(oldestConditions, field.Name()) {
			oldest++
		}
	}
	if empty == "" || oldest == len(oldestConditions) {
		return nil
	}
	if _, changes := req.(interface{ GetDryRun() bool }); !changes {
		for _, name := range tenantConditions {
			if written.Filter[name] != nil && !filter.Has(fields.ByTextName(name)) {
				return api.Invalid("filter", name+" "+emptyTenant)
			}
		}
		return nil
	}
	problem := fmt.Sprintf("has %s: %.40s, which would leave out no task", empty, written.Filter[empty])
	return api.Invalid("filter", problem+"; give a value, or remove it")
}
