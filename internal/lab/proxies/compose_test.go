package proxies

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v4"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// startComposed starts HAProxy with the configuration of deploy/compose-shared.yaml. change
// holds pairs of old and new text.
func startComposed(t *testing.T, change ...string) *proxy {
	t.Helper()
	raw, err := os.ReadFile("../../../deploy/compose-shared.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Configs map[string]struct{ Content string }
	}
	if err := yaml.Unmarshal(raw, &file); err != nil {
		t.Fatal(err)
	}
	p := &proxy{t: t, program: "haproxy", dir: testkit.SocketDir(t), address: testkit.FreePort(t)}
	p.web = p.address
	text := file.Configs["haproxy"].Content
	change = append(change, " bind :9090 ", " bind "+p.address+" ", "inter 1s", "inter 100ms",
		" 127.0.0.1:8079", " "+testkit.FreePort(t), " 127.0.0.1:8078", " "+testkit.FreePort(t),
		"global\n    log", "global\n    stats socket "+filepath.Join(p.dir, "admin.sock")+"\n    log")
	for i := 0; i < len(change); i += 2 {
		if !strings.Contains(text, change[i]) {
			t.Fatalf("compose-shared.yaml has no %q any more: change the test with it", change[i])
		}
		text = strings.ReplaceAll(text, change[i], change[i+1])
	}
	p.config = filepath.Join(p.dir, "haproxy.cfg")
	if err := os.WriteFile(p.config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p.start()
	return p
}

// composedAt returns the changes that give a balancer of compose-shared.yaml its addresses.
func composedAt(name, address, web string) []string {
	_, port, _ := strings.Cut(web, ":")
	return []string{" " + name + ":9090", " " + address + " port " + port, " " + name + ":8080", " " + web + " port " + port}
}

// TestCompose_ProxyPostgresRabbitMQ_WorkTogether runs what deploy/compose-shared.yaml
// describes, but with one worker that is connected to only one balancer. It serves both by the link.
func TestCompose_ProxyPostgresRabbitMQ_WorkTogether(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "haproxy")
	database, link := servers.NewPostgres(t), servers.SharedRabbitMQ(t).URL("")
	store := database.Database(t)
	var addresses, change []string
	var balancers []*testkit.Process
	for _, name := range []string{"balancer-a", "balancer-b"} {
		address, web := testkit.FreePort(t), testkit.FreePort(t)
		b := startBinary(t, "balancer", "--node", name, "--grpc", address, "--http", web, "--store", store, "--link", link, "--cluster", t.Name(),
			"--legacy-clients", "", "--legacy-workers", "")
		b.WaitLine("listening for gRPC")
		addresses, balancers = append(addresses, address), append(balancers, b)
		change = append(change, composedAt(name, address, web)...)
	}
	p := startComposed(t, change...)
	for _, name := range []string{"balancer-a", "balancer-b"} {
		testkit.Eventually(t, name+" is found healthy", p.shows(name, "L7OK"))
	}
	startBinary(t, "worker", "--balancer", p.address).WaitLine("msg=registered")
	for _, address := range append(addresses, p.address) {
		c := dialSDK(t, address)
		if r := testkit.Receive(t, "the outcome", submit(t, c, client.Task{Function: "sum", Payload: []byte("1,2")})); r.err != nil || string(r.out.Result) != "3" {
			t.Errorf("Submit: %q, %v", r.out.Result, r.err)
		}
		id, err := c.Enqueue(t.Context(), client.DurableTask{Function: "sum", Payload: []byte("1,2")})
		if err != nil {
			t.Fatal(err)
		}
		if info, err := dialSDK(t, p.address).Wait(t.Context(), id); err != nil || string(info.Result) != "3" {
			t.Errorf("Wait: %+v, %v", info, err)
		}
	}

	wantSumByHTTP(t, p.address)

	submit(t, dialSDK(t, addresses[0]), client.Task{Function: "sleep", Payload: []byte("1m")}) // keeps it from ending
	testkit.Eventually(t, "the long task was submitted", func() bool { return submitted(t, addresses[0]) > 2 })
	balancers[0].Signal(syscall.SIGTERM)
	testkit.Eventually(t, "the balancer that stops is found out", p.shows("balancer-a", "DOWN"))

	database.Stop(t)
	balancers[1].WaitLine("the store fails")
	testkit.Eventually(t, "the balancer without a database counts as healthy", p.shows("balancer-b", "L7OK,503"))
	for range 5 {
		if r := testkit.Receive(t, "the outcome", submit(t, dialSDK(t, p.address), client.Task{Function: "sum", Payload: []byte("1,2")})); r.err != nil {
			t.Errorf("Submit without a database: %v", r.err)
		}
	}
}

// wantSumByHTTP calls as a web page does, on the port that also takes gRPC.
func wantSumByHTTP(t *testing.T, address string) {
	t.Helper()
	response, err := http.Post("http://"+address+"/v1/functions/sum", "text/plain", strings.NewReader("1,2"))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || string(body) != "3" {
		t.Errorf("POST: %s, %q, %v", response.Status, body, err)
	}
}
