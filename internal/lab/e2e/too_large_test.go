package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestTooLarge_EachDoor_NamesTheFlagThatCuresIt(t *testing.T) {
	t.Parallel()
	const size = 2 << 20
	for _, flags := range [][]string{
		{"--max-payload", "1000"},
		{"--max-payload", "1000", "--max-message", fmt.Sprint(size - 1)},
	} {
		for door, err := range sendAtEachDoor(t, size, flags...) {
			if err == nil || !strings.Contains(err.Error(), "--max-payload") {
				t.Errorf("%s with %v: %v, want an error that names --max-payload", door, flags, err)
			}
		}
	}
	for door, err := range sendAtEachDoor(t, size, "--max-payload", fmt.Sprint(size)) {
		if err != nil {
			t.Errorf("%s with the limit raised: %v", door, err)
		}
	}
}

// sendAtEachDoor starts a balancer, and returns the errors of payloads and results of this size.
func sendAtEachDoor(t *testing.T, size int, flags ...string) map[string]error {
	ctx, web, large := t.Context(), testkit.FreePort(t), strings.Repeat("x", size)
	b := startBalancer(t, append(flags, "--store", "memory:", "--http", web)...)
	testkit.Background(t, func(ctx context.Context) error {
		grow := func(context.Context, worker.Task) ([]byte, error) { return []byte(large), nil }
		return worker.Run(ctx, b.conn, worker.Handlers{"grow": grow}, worker.Options{})
	})
	c, err := client.Dial(b.grpc)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	post := func(path, body string) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+web+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Expect", "100-continue") // or the refusal may break the write of the body
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		answer, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			return errors.New(string(answer))
		}
		return err
	}
	errs := map[string]error{}
	_, errs["result"] = c.Submit(ctx, client.Task{Function: "grow"})
	_, errs["Submit"] = c.Submit(ctx, client.Task{Function: "grow", Payload: []byte(large)})
	_, errs["Enqueue"] = c.Enqueue(ctx, client.DurableTask{Function: "later", Payload: []byte(large)})
	errs["HTTP"] = post("/v1/functions/grow", large)
	errs["Connect"] = post(pb.TaskService_Submit_FullMethodName, `{"function": "grow", "text": "`+large+`"}`)
	return errs
}
