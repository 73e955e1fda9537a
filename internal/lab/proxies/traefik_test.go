package proxies

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// startTraefik starts Traefik with the shipped configuration in front of two balancers, until
// the test ends. It returns the addresses for clients, and for the workers of the first balancer.
func startTraefik(
	t *testing.T, balancer1, balancer2 string, s stores, rewrite func(string) string,
) (clients, workers string) {
	t.Helper()
	dir := t.TempDir()
	clients, workers = testkit.FreePort(t), testkit.FreePort(t)
	texts := map[string]string{"traefik.yaml": deployed(t, "traefik", "traefik.yaml"), "routes.yaml": shipped(t, "traefik", s)}
	for file, changes := range map[string][][2]string{
		"traefik.yaml": {{`":9090"`, clients}, {`":9091"`, workers}, {`":9092"`, testkit.FreePort(t)}, {"/etc/traefik", dir}},
		"routes.yaml":  {{"10.0.0.11:9090", balancer1}, {"10.0.0.12:9090", balancer2}, {"timeout: 1s", "timeout: 20s"}},
	} {
		_, noWeb, _ := strings.Cut(testkit.FreePort(t), ":")
		text := strings.ReplaceAll(rewrite(texts[file]), "port: 8080", "port: "+noWeb)
		for _, change := range changes {
			if !strings.Contains(text, change[0]) {
				t.Fatalf("deploy/traefik/%s has no %q any more: change the test with it", file, change[0])
			}
			text = strings.ReplaceAll(text, change[0], change[1])
		}
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Start(t, exec.Command(testkit.Program(t, "traefik"), "--configFile", filepath.Join(dir, "traefik.yaml")))
	health := healthpb.NewHealthClient(dial(t, clients))
	testkit.Eventually(t, "Traefik reaches a balancer", func() bool {
		_, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{})
		return err == nil
	})
	return clients, workers
}

func TestTraefik_AllCalls_Pass(t *testing.T) {
	testkit.Long(t)
	testkit.Program(t, "traefik")
	t.Parallel()
	b := startBalancer(t, dispatch.Options{})
	clients, workers := startTraefik(t, b, b, sharedStore, strings.Clone)
	allKindsOfCallsPass(t, clients, workers)
}

func TestTraefik_OneBalancerIsDown_ClientsReachTheOther(t *testing.T) {
	testkit.Long(t)
	testkit.Program(t, "traefik")
	t.Parallel()
	clients, workers := startTraefik(t, startBalancer(t, dispatch.Options{}), testkit.FreePort(t), storeEach, strings.Clone)
	allKindsOfCallsPass(t, clients, workers)
}

// This is why the configuration turns readTimeout off.
func TestTraefik_ReadTimeout_CutsAWorkerDespiteHeartbeats(t *testing.T) {
	testkit.Long(t)
	testkit.Program(t, "traefik")
	t.Parallel()
	b := startBalancer(t, dispatch.Options{Heartbeat: time.Second})
	_, workers := startTraefik(t, b, b, storeEach, strings.NewReplacer("readTimeout: 0", "readTimeout: 2s").Replace)
	w := startCrew(t, workers)
	testkit.Eventually(t, "the worker has registered again", func() bool { return w.registered.Load() > 1 })
}
