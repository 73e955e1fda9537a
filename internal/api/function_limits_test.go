package api_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// updateLimits sends a request for the function "f", which is given in the text format.
func (h *house) updateLimits(request string) error {
	req := &pb.UpdateFunctionLimitsRequest{}
	if err := prototext.Unmarshal([]byte(`function: "f" `+request), req); err != nil {
		return err
	}
	_, err := h.admin.UpdateFunctionLimits(h.ctx, req)
	return err
}

func (h *house) wantLimits(text string) {
	h.t.Helper()
	want := &pb.GetFunctionLimitsResponse{}
	if err := prototext.Unmarshal([]byte(text), want); err != nil {
		h.t.Fatal(err)
	}
	got, err := h.admin.GetFunctionLimits(h.ctx, &pb.GetFunctionLimitsRequest{Function: "f"})
	if err != nil || !proto.Equal(got, want) {
		h.t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestUpdateFunctionLimits_EachRequest_ChangesOnlyWhatItNames(t *testing.T) {
	const order, perSecond = `key_order: KEY_ORDER_STRICT `, `per {seconds: 1} `
	for name, start := range map[string]func(*testing.T) *house{
		"alone":        serveGraphs,
		"in a cluster": func(t *testing.T) *house { return serveMember(t, &memberStore{Store: memory.New()}, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := start(t)
				for _, step := range [][2]string{
					{``, ``},
					{`limits {` + order + `}`, `limits {` + order + `}`},
					{`limits {rate {count: 5 ` + perSecond + `}}`, `limits {` + order + `rate {count: 5 ` + perSecond + `}}`},
					{`limits {rate {burst: 2}} remove: "key_order"`, `limits {rate {count: 5 burst: 2 ` + perSecond + `}}`},
					{`limits {rate {count: 7 ` + perSecond + `}}`, `limits {rate {count: 7 burst: 2 ` + perSecond + `}}`},
					{`remove: ["rate.burst", "key_rate.burst"]`, `limits {rate {count: 7 ` + perSecond + `}}`},
					{`limits {max_running: 1} remove: "rate" refuse_unnamed: true`, `limits {max_running: 1}`},
					{`remove: "maxRunning"`, ``},
				} {
					if err := h.updateLimits(step[0]); err != nil {
						t.Fatalf("%s: %v", step[0], err)
					}
					h.wantLimits(step[1])
				}
			})
		})
	}
}

func TestUpdateFunctionLimits_Refused_ChangesNothing(t *testing.T) {
	h := serveLimited(t, memory.New(), strictOrder)
	for _, request := range []string{
		`remove: ["key_order", "order"]`, `limits {key_debounce {seconds: 1}}`, `limits {rate {burst: 2}}`,
		`limits {scope: SCOPE_BALANCER}`,
	} {
		wants(t, h.updateLimits(request), refused{code: codes.InvalidArgument, reason: "LIMITS", field: "limits"})
	}
	err := h.updateLimits(`limits {max_running: 1} refuse_unnamed: true`)
	wants(t, err, refused{code: codes.FailedPrecondition, reason: "LIMITS_NOT_NAMED"})
	h.wantLimits(`limits {key_order: KEY_ORDER_STRICT}`)
}

func TestUpdateFunctionLimits_AtOnceAtTwoBalancers_KeepsEveryChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := memory.New()
		a, b := serveMember(t, &memberStore{Store: shared}, nil), serveMember(t, &memberStore{Store: shared.Share()}, nil)
		all := ""
		var updating sync.WaitGroup
		for i, limit := range []string{
			`key_order: KEY_ORDER_STRICT `, `max_running: 3 `, `key_max_running: 2 `, `default_max_attempts: 4 `,
			`balance: BALANCE_BY_KEY `, `admit: ADMIT_WOULD_MEET_DEADLINE `,
		} {
			all += limit
			updating.Go(func() {
				if err := []*house{a, b}[i%2].updateLimits(`limits {` + limit + `}`); err != nil {
					t.Error(err)
				}
			})
		}
		updating.Wait()
		time.Sleep(time.Second)
		a.wantLimits(`limits {` + all + `}`)
		b.wantLimits(`limits {` + all + `}`)
	})
}

// Release 0.12.0 stores a strict order only in the second of the function's two settings.
func TestUpdateFunctionLimits_StoredByAnOlderBalancer_AreKeptOrRemoved(t *testing.T) {
	for request, want := range map[string]string{
		`limits {max_running: 1}`: `limits {max_running: 1 key_order: KEY_ORDER_STRICT}`,
		`remove: "key_order"`:     ``,
	} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			h := serveMember(t, &memberStore{Store: store}, nil)
			changes, err := (&task.FunctionLimits{KeyOrder: task.StrictOrder}).Changes("f")
			if err != nil {
				t.Fatal(err)
			}
			storetest.Write(t, store, changes[1]) // the balancer gets no notification
			if err := h.updateLimits(request); err != nil {
				t.Fatal(err)
			}
			h.wantLimits(want)
		})
	}
}
