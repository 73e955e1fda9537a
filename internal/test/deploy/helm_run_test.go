package deploy

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// node runs the pods of a release on this machine, as far as a kubelet's work can be imitated.
type node struct {
	t       *testing.T
	bin     string
	secrets map[string]map[string]string // the files of each
	// places replaces what is not on this machine.
	places []string
}

func newNode(t *testing.T) *node {
	n := &node{t: t, bin: t.TempDir()}
	build := exec.CommandContext(t.Context(), "go", "build", "-o", n.bin, "./cmd/balancer", "./cmd/client", "./cmd/worker")
	build.Dir = "../../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return n
}

// start mounts the volumes of a pod as directories, and runs its command.
func (n *node) start(pod corev1.PodSpec, places []string, env ...string) *testkit.Process {
	c := pod.Containers[0]
	places = slices.Concat(places, n.places)
	for _, mount := range c.VolumeMounts {
		dir := n.t.TempDir()
		places = append(places, "="+mount.MountPath+"/", "="+dir+"/", "file:"+mount.MountPath+"/", "file:"+dir+"/")
		for _, v := range pod.Volumes {
			if v.Name == mount.Name && v.Secret != nil {
				n.mount(v.Secret, dir)
			}
		}
	}
	moved := strings.NewReplacer(places...)
	cmd := exec.CommandContext(n.t.Context(), filepath.Join(n.bin, c.Command[0]))
	cmd.Dir, cmd.Env = n.t.TempDir(), env
	for _, arg := range c.Command[1:] {
		cmd.Args = append(cmd.Args, moved.Replace(arg))
	}
	for _, v := range c.Env {
		cmd.Env = append(cmd.Env, moved.Replace(v.Name+"="+v.Value))
	}
	return testkit.Start(n.t, cmd)
}

func (n *node) mount(secret *corev1.SecretVolumeSource, dir string) {
	for key, text := range n.secrets[secret.SecretName] {
		if secret.Items == nil || slices.ContainsFunc(secret.Items, func(i corev1.KeyToPath) bool { return i.Key == key }) {
			must(0, os.WriteFile(filepath.Join(dir, key), []byte(text), os.FileMode(*secret.DefaultMode)))(n.t)
		}
	}
}

// pod is a balancer that has passed its probes.
type pod struct {
	*testkit.Process
	grpc, http string
}

func (n *node) startBalancer(r *release, name string) pod {
	spec := r.balancers.Spec.Template.Spec
	p := pod{Process: n.start(spec, []string{"0.0.0.0:9090", "127.0.0.1:0", "0.0.0.0:8080", "127.0.0.1:0"}, "REPARTO_NODE="+name)}
	p.grpc, p.http = p.WaitLine(`listening for gRPC.*"address":"(.*?)"`)[1], p.WaitLine(`listening for HTTP.*"address":"(.*?)"`)[1]
	kubelet := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	c := spec.Containers[0]
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		address := strings.ToLower(string(probe.HTTPGet.Scheme)) + "://" + p.http + probe.HTTPGet.Path
		testkit.Eventually(n.t, address+" answers", func() bool { return get(n.t, kubelet, address, nil) })
	}
	return p
}

// get reports whether a URL answers with 200, and decodes its JSON if into is set.
func get(t *testing.T, c *http.Client, address string, into any) bool {
	resp, err := c.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil))(t))
	if err != nil {
		return false
	}
	defer func() { _ = resp.Body.Close() }()
	return resp.StatusCode == http.StatusOK && (into == nil || json.NewDecoder(resp.Body).Decode(into) == nil)
}

func (n *node) startWorker(r *release, at pod) *testkit.Process {
	return n.start(r.workers.Spec.Template.Spec, []string{"reparto-balancers:9090", strings.Replace(at.grpc, "127.0.0.1", "localhost", 1)})
}

// client runs that program, and returns its output.
func (n *node) client(env []string, at pod, args ...string) string {
	n.t.Helper()
	cmd := exec.CommandContext(n.t.Context(), filepath.Join(n.bin, "client"), args...)
	cmd.Env = append(slices.Clone(env), "REPARTO_BALANCER="+at.grpc, "REPARTO_CONNECT_TIMEOUT=1m")
	p := testkit.Start(n.t, cmd)
	if code := p.Exit(); code != 0 {
		n.t.Fatalf("client %v: exit code %d", args, code)
	}
	return p.Stdout()
}

func stop(t *testing.T, all ...*testkit.Process) {
	for _, p := range all {
		if p.Signal(syscall.SIGTERM); p.Exit() != 0 {
			t.Errorf("%s does not stop in good order", p.Cmd)
		}
	}
}

func TestHelm_OneBalancer_RunsATask(t *testing.T) {
	r, n := render(t, ""), newNode(t)
	b := n.startBalancer(r, "reparto-0")
	w := n.startWorker(r, b)
	if got := n.client(nil, b, "run", "sum", "1,2"); got != "3\n" {
		t.Error(got)
	}
	stop(t, w, b.Process)
}

// clusterSecrets sets those of clusterValues, and returns the variables of a client.
func (n *node) clusterSecrets() (env []string) {
	ca, s3, dir := securetest.NewCA("ca"), servers.SharedS3(n.t), n.t.TempDir()
	leaf := ca.Issue(securetest.Leaf{DNS: []string{"reparto"}})
	n.places = []string{"s3://tasks/reparto", s3.Bucket(n.t)}
	n.secrets = map[string]map[string]string{
		"reparto-tls":    {"tls.crt": string(leaf.Cert), "tls.key": string(leaf.Key), "ca.crt": string(ca.PEM)},
		"reparto-config": {"balancer.yaml": fmt.Sprintf("store: %q\nlink: %q\n", servers.SharedPostgres(n.t).Database(n.t), servers.SharedRabbitMQ(n.t).URL(""))},
		"reparto-aws":    {"credentials": fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", servers.S3AccessKey, servers.S3Secret)},
		"reparto-worker": {"token": "of-the-worker\n"},
		"reparto-auth": {"auth.yaml": fmt.Sprintf(`principals: [{name: worker, tokens: ["sha256:%x"], work: ["*"]}, {name: shop, tokens: ["sha256:%x"], submit: ["*"], administer: true}]`,
			sha256.Sum256([]byte("of-the-worker")), sha256.Sum256([]byte("of-the-shop")))},
	}
	return []string{"REPARTO_TOKEN=of-the-shop", "REPARTO_TLS_SERVER_NAME=reparto", "REPARTO_TLS_CA=" + securetest.Write(dir, "ca.crt", ca.PEM)}
}

// startPrometheus scrapes the pods with the labels of Kubernetes, and returns the URL for a query.
func startPrometheus(t *testing.T, pods ...pod) string {
	config := "global: {scrape_interval: 200ms}\nscrape_configs:\n- job_name: pods\n  scheme: https\n  tls_config: {insecure_skip_verify: true}\n  static_configs:\n"
	for i, p := range pods {
		config += fmt.Sprintf("  - {targets: [%q], labels: {namespace: shop, pod: reparto-%d}}\n", p.http, i)
	}
	dir, address := t.TempDir(), testkit.FreePort(t)
	testkit.Start(t, exec.CommandContext(t.Context(), testkit.Program(t, "prometheus"),
		"--config.file", securetest.Write(dir, "config", []byte(config)), "--storage.tsdb.path", dir, "--web.listen-address", address))
	return "http://" + address + "/api/v1/query?query="
}

func TestHelm_Cluster_ScalesWithTheTasksThatWorkersCanRun(t *testing.T) {
	r, n := render(t, clusterValues(t)), newNode(t)
	env := n.clusterSecrets()
	a, b := n.startBalancer(r, "reparto-0"), n.startBalancer(r, "reparto-1")
	query := startPrometheus(t, a, b) + url.QueryEscape(r.scaler.Spec.Triggers[0].Metadata["query"])
	scalesFor := func(tasks string) {
		t.Helper()
		var answer struct {
			Data struct{ Result []struct{ Value [2]any } }
		}
		defer func() { t.Logf("want %s, the last answer is %v", tasks, answer) }()
		testkit.Eventually(t, "the query returns "+tasks, func() bool {
			return get(t, http.DefaultClient, query, &answer) && len(answer.Data.Result) == 1 && answer.Data.Result[0].Value[1] == tasks
		})
	}
	scalesFor("0")
	n.client(env, a, "enqueue", "other", "x")
	n.client(env, a, "enqueue", "--delay", "1h", "sum", "1")
	n.client(env, a, "enqueue", "sum", "1", "2", "3")
	n.client(env, b, "enqueue", "--id", "b", "sum", "4", "5")
	scalesFor("5") // without any worker

	w := n.startWorker(r, a) // the link brings it the tasks of b
	if got := n.client(env, a, "wait", "b-1", "b-2"); !strings.Contains(got, "4") || !strings.Contains(got, "5") {
		t.Error(got)
	}
	large := securetest.Write(t.TempDir(), "large", []byte(strings.Repeat("x", 4<<20)))
	n.client(env, a, "enqueue", "--file", large, "other")
	n.client(env, a, "functions", "limits", "sleep", "--max-running", "2")
	n.client(env, a, "enqueue", "sleep", "1h", "1h", "1h", "1h", "1h", "1h", "1h")
	scalesFor("2") // they run, and the others wait for the limit

	n.client(env, a, "cancel", "--all", "--function", "sleep")
	scalesFor("0")
	stop(t, w, a.Process, b.Process)
}
