package programs

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func TestGRPC_TwoWorkers_AnswerInTurn(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	b.startWorker(t, "one")
	b.startWorker(t, "two")
	var workers []string
	for range 4 {
		call := &pb.SubmitRequest{Function: "sum", OptionalText: &pb.SubmitRequest_Text{Text: "1,2,3,4,5"}}
		answer, err := pb.NewTaskServiceClient(b.conn).Submit(t.Context(), call)
		if err != nil || answer.GetText() != "15" {
			t.Fatalf("got %v, %v; want 15", answer, err)
		}
		workers = append(workers, answer.GetWorkerId())
	}
	if workers[0] == workers[1] || !slices.Equal(workers[:2], workers[2:]) {
		t.Errorf("the calls went to %q", workers)
	}
}

func TestText_Task_GetsItsResult(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	b.startWorker(t, "one")
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", b.text)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(testkit.Patience)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, "TASK|t1|1,2,3,4,5\n"); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(conn).ReadString('\n'); line != "RESULT|t1|15\n" {
		t.Errorf("got %q, %v", line, err)
	}
}

func TestHTTP_Call_GetsItsResult(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	b.startWorker(t, "one")
	url := "http://" + b.http + "/v1/functions/sum"
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("1,2,3,4,5"))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); response.StatusCode != http.StatusOK || string(body) != "15" {
		t.Errorf("got %s with %q, %v", response.Status, body, err)
	}
}
