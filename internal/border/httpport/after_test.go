package httpport

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
)

func TestTaskOf_After_IsReadOrRefused(t *testing.T) {
	read := func(durable bool, ids, options string) (*pb.After, error) {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		r.Header.Set("Reparto-After", ids)
		r.Header.Set("Reparto-After-Options", options)
		task, err := taskOf(r, durable)
		if err != nil {
			return nil, err
		}
		return task.GetAfter(), nil
	}
	want := &pb.After{TaskIds: []string{"a", "b"}, Always: true, OmitResults: true}
	if got, err := read(true, "a, b", "Always, omit_results"); err != nil || !proto.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, c := range []struct {
		durable            bool
		ids, options, want string
	}{
		{true, "", "", "is empty"}, {true, "a,,b", "", "empty place"}, {true, "a", "pipes", "give pipe"}, {false, "a", "", "respond-async"},
	} {
		if _, err := read(c.durable, c.ids, c.options); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
