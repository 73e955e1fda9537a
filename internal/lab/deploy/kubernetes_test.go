//go:build kubernetes

package deploy

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

func TestKubernetes(t *testing.T) {
	s, bin := startAPIServer(t), buildPrograms(t)
	run := func(name string, test func(*testing.T, *node)) {
		t.Run(name, func(t *testing.T) { test(t, &node{namespace: s.namespace(t), bin: bin}) })
	}
	for i, values := range append(manualValues(t), jobValues(t)) {
		run(fmt.Sprint("values ", i, " of the manual"), func(_ *testing.T, n *node) {
			n.upgrade(chart, values)
			r, _ := n.upgrade(chart, values, "image: reparto:next")
			n.runTask(r)
		})
	}
	for name, values := range map[string]string{"one": "", "several": clusterValues(t)} {
		run("from the last release with "+name, func(t *testing.T, n *node) {
			before, _ := n.upgrade(releasedChart(t, lastRelease(t)), values)
			r, notes := n.upgrade(chart, values)
			if r.balancers.UID != before.balancers.UID || strings.Contains(notes, "WARNING") {
				t.Errorf("the StatefulSet was replaced: %s", notes)
			}
			n.runTask(r)
		})
	}
	run("from a volume to PostgreSQL and back", testChangeOfStore)
	run("a new size", testSize)
	run("a new size for a volume of the first chart", testSizeOfReleased)
	run("scaling", testScaling)
}

// firstChart is the first release with a chart. Its StatefulSet makes the claim of its volume.
const firstChart = "598de77a"

func lastRelease(t *testing.T) string {
	commits := regexp.MustCompile(`(?m)^\w+`).FindAllString(string(must(os.ReadFile("../../../.ci/releases"))(t)), -1)
	return commits[len(commits)-1]
}

func releasedChart(t *testing.T, commit string) string {
	file := t.TempDir() + "/chart.tgz"
	must(exec.CommandContext(t.Context(), "git", "-C", "../../..", "archive", "--prefix=reparto/", "--output", file, commit+":deploy/helm").Output())(t)
	return file
}

func (n *node) runTask(r *release) {
	var env []string
	if len(r.balancers.Spec.VolumeClaimTemplates) == 0 {
		env = n.clusterSecrets()
	}
	b := n.startBalancer(r, 0)
	w := n.startWorker(r, b)
	if got := n.client(env, b, "run", "sum", "1,2"); got != "3\n" {
		n.t.Error(got)
	}
	stop(n.t, w, b.Process)
}

func testChangeOfStore(t *testing.T, n *node) {
	one, _ := n.upgrade(chart)
	b, env := n.startBalancer(one, 0), n.clusterSecrets()
	n.client(nil, b, "enqueue", "--id", "t", "sum", "1,2")
	n.client(nil, b, "store", "copy", "file:"+strings.TrimSpace(n.client(nil, b, "store", "checkpoint")), n.database)
	stop(t, b.Process)

	several, notes := n.upgrade(chart, clusterValues(t))
	if !strings.Contains(notes, "don't move") || !strings.Contains(several.scaler.Spec.Triggers[0].Metadata["query"], `"reparto-postgres-[0-9]+"`) {
		t.Error(notes, several.scaler.Spec.Triggers)
	}
	if again, _ := n.upgrade(chart, clusterValues(t)); again.balancers.UID != several.balancers.UID {
		t.Error("the next upgrade replaces the StatefulSet again")
	}
	b = n.startBalancer(several, 0)
	w := n.startWorker(several, b)
	if got := n.client(env, b, "wait", "t"); got != "3\n" {
		t.Error(got)
	}
	stop(t, w, b.Process)
	n.wantSize("10Gi") // it is kept
	if back, _ := n.upgrade(chart); back.claim.Name != one.claim.Name {
		t.Errorf("the volume is %q, and was %q", back.claim.Name, one.claim.Name)
	}
}

func (ns *namespace) wantSize(want string) {
	ns.t.Helper()
	var claim corev1.PersistentVolumeClaim
	if ns.only(ns.core+"/persistentvolumeclaims", &claim); claim.Spec.Resources.Requests.Storage().String() != want {
		ns.t.Errorf("the volume has %v, want %s", claim.Spec.Resources.Requests.Storage(), want)
	}
}

const (
	classes   = "/apis/storage.k8s.io/v1/storageclasses"
	claimPath = "/persistentvolumeclaims/data-reparto-0"
)

func testSize(t *testing.T, n *node) {
	resize := func(size, want, warning string) {
		t.Helper()
		_, notes := n.upgrade(chart, "balancer: {volume: {size: "+size+"}}")
		if n.wantSize(want); !strings.Contains(notes, warning) || warning == "" && strings.Contains(notes, "WARNING") {
			t.Error(notes)
		}
	}
	n.send(t, http.MethodPost, classes, `{metadata: {name: usual, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}, provisioner: test}`)
	resize("1024Mi", "1Gi", "")
	resize("2Gi", "1Gi", "not bound")
	n.send(t, http.MethodPatch, n.core+claimPath+"/status", "status: {phase: Bound}")
	resize("2Gi", "1Gi", "does not allow expansion")
	n.send(t, http.MethodPatch, classes+"/usual", "allowVolumeExpansion: true")
	resize("1.5Ti", "1536Gi", "")
	resize("900G", "1536Gi", "can't shrink")
}

func testSizeOfReleased(t *testing.T, n *node) {
	n.send(t, http.MethodPost, classes, "{metadata: {name: fast}, provisioner: test, allowVolumeExpansion: true}")
	const values = "balancer: {volume: {storageClass: fast}}"
	r, _ := n.upgrade(releasedChart(t, firstChart), values)
	claim := r.balancers.Spec.VolumeClaimTemplates[0]
	claim.Name = "data-reparto-0"
	n.create("/persistentvolumeclaims", claim)
	n.send(t, http.MethodPatch, n.core+claimPath+"/status", "status: {phase: Bound}")
	_, notes := n.upgrade(chart, values, "balancer: {volume: {size: 20Gi}}")
	_, patch, _ := strings.Cut(notes, "kubectl patch pvc data-reparto-0 --namespace "+n.name+" --patch ")
	n.send(t, http.MethodPatch, n.core+claimPath, strings.Trim(patch, "'\n"))
	n.wantSize("20Gi")
}

// startPrometheus runs the shipped configuration, and returns the URL for a query.
func (n *node) startPrometheus() string {
	t, dir, address := n.t, n.t.TempDir(), testkit.FreePort(n.t)
	config := strings.NewReplacer(
		"15s", "1s", "/etc/reparto/ca.crt", securetest.Write(dir, "ca.crt", []byte(n.secrets["reparto-tls"]["ca.crt"])),
		"role: pod", fmt.Sprintf("{role: pod, kubeconfig_file: %q, namespaces: {names: [%s]}}", n.kubeconfig, n.name),
	).Replace(string(must(os.ReadFile(deploy + "prometheus/kubernetes.yml"))(t)))
	testkit.Start(t, exec.CommandContext(t.Context(), testkit.Program(t, "prometheus"),
		"--config.file", securetest.Write(dir, "config", []byte(config)), "--storage.tsdb.path", dir, "--web.listen-address", address,
	)).WaitLine("Server is ready")
	return "http://" + address + "/api/v1/query?query="
}

func testScaling(t *testing.T, n *node) {
	r, _ := n.upgrade(chart, clusterValues(t))
	env := n.clusterSecrets()
	a, b := n.startBalancer(r, 0), n.startBalancer(r, 1)
	query := n.startPrometheus() + url.QueryEscape(r.scaler.Spec.Triggers[0].Metadata["query"])
	scalesFor := func(slots string) {
		t.Helper()
		var answer struct {
			Data struct{ Result []struct{ Value [2]any } }
		}
		defer func() { t.Logf("want %s, the last answer is %v", slots, answer) }()
		testkit.Eventually(t, "the query returns "+slots, func() bool {
			return get(t, http.DefaultClient, query, &answer) && len(answer.Data.Result) == 1 && answer.Data.Result[0].Value[1] == slots
		})
	}
	scalesFor("0")
	n.client(env, a, "enqueue", "--file", securetest.Write(t.TempDir(), "large", []byte(strings.Repeat("x", 4<<20))), "other")
	n.client(env, a, "enqueue", "--delay", "1h", "sum", "1")
	n.client(env, b, "enqueue", "--id", "b", "sum", "4", "5")
	scalesFor("2")
	n.client(env, a, "enqueue", "sum", "1", "2", "3")
	scalesFor("3") // each worker has its slots at both
	n.client(env, a, "functions", "limits", "sleep", "--max-running", "2")
	n.client(env, a, "enqueue", "sleep", "1h", "1h", "1h", "1h", "1h", "1h", "1h")
	scalesFor("5")
	n.client(env, a, "cancel", "--all", "--function", "sleep")

	w := n.startWorker(r, a) // the link brings it the tasks of b
	if got := n.client(env, a, "wait", "b-1", "b-2"); !strings.Contains(got, "4") || !strings.Contains(got, "5") {
		t.Error(got)
	}
	scalesFor("1") // tasks have just run
	stop(t, w, a.Process, b.Process)
}
