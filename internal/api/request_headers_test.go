package api_test

import (
	"maps"
	"testing"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/apitest"
)

func TestRequestHeaders_OfAStoredTask_NeedTheRightToPayloads(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{
		"shop": `submit: ["*"], observe: true`, "watcher": `observe: true`, "auditor": `observe: true, payloads: true`,
	})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	open := map[string]string{"http:path": "/chats", "tenant": "acme"}
	secret := map[string]string{"http:headers": `{"X-Api-Key":["k"]}`, "http:query": "key=k", "rpc:x-api-key": "k"}
	all := maps.Clone(open)
	maps.Copy(all, secret)
	resp, err := h.tasks.Enqueue(as(h.ctx, "shop"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f", TaskId: "t", Metadata: all}}})
	if err != nil || resp.Results[0].Error != nil {
		t.Fatal(err, resp)
	}
	for _, c := range []struct {
		name string
		want map[string]string
	}{{"watcher", open}, {"shop", all}, {"auditor", all}} {
		got, err := h.tasks.GetTask(as(h.ctx, c.name), &pb.GetTaskRequest{TaskId: "t"})
		if err != nil || !maps.Equal(got.GetTask().GetMetadata(), c.want) {
			t.Errorf("%s gets %v, %v", c.name, got, err)
		}
	}
	for key, value := range all {
		for name, owner := range map[string]string{"watcher": "", "shop": "shop", "auditor": ""} {
			filter := &pb.TaskFilter{Owner: owner, Metadata: map[string]string{key: value}}
			list, err := h.tasks.ListTasks(as(h.ctx, name), &pb.ListTasksRequest{Filter: filter})
			if name == "watcher" && secret[key] != "" {
				wants(t, err, refused{code: codes.PermissionDenied, reason: "CONTENT_WITHHELD"})
			} else if len(list.GetTasks()) != 1 {
				t.Errorf("%s finds by %s: %v, %v", name, key, list, err)
			}
		}
	}
}
