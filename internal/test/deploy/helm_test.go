package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"reparto/internal/test/testkit"
)

// scaledObject has those of the documented fields of KEDA's type that the chart may use.
type scaledObject struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Target struct {
			Name string `json:"name"`
		} `json:"scaleTargetRef"`
		Min      int `json:"minReplicaCount"`
		Max      int `json:"maxReplicaCount"`
		Polling  int `json:"pollingInterval"`
		Cooldown int `json:"cooldownPeriod"`
		Triggers []struct {
			Type     string            `json:"type"`
			Metadata map[string]string `json:"metadata"`
		} `json:"triggers"`
	} `json:"spec"`
}

// release has the objects of the rendered chart.
type release struct {
	balancers         appsv1.StatefulSet
	workers           appsv1.Deployment
	service, headless corev1.Service
	budget            policyv1.PodDisruptionBudget
	scaler            scaledObject
}

func must[V any](v V, err error) func(*testing.T) V {
	return func(t *testing.T) V {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func helm(t *testing.T, values string, args ...string) (string, error) {
	file := filepath.Join(t.TempDir(), "values.yaml")
	must(0, os.WriteFile(file, []byte(values), 0o600))(t)
	out, err := exec.CommandContext(t.Context(), testkit.Program(t, "helm"), append(args, deploy+"helm", "--namespace", "shop", "--values", file, "--kube-version", "1.30.0")...).CombinedOutput()
	return string(out), err
}

// render lints and renders the chart, and decodes each object as the API server would.
func render(t *testing.T, values string) *release {
	if out, err := helm(t, values, "lint", "--strict"); err != nil {
		t.Fatal(out)
	}
	out, err := helm(t, values, "template", "reparto")
	if err != nil {
		t.Fatal(out)
	}
	r := &release{}
	objects := map[string]any{
		"apps/v1 StatefulSet reparto": &r.balancers, "apps/v1 Deployment reparto-worker": &r.workers,
		"v1 Service reparto": &r.service, "v1 Service reparto-balancers": &r.headless,
		"policy/v1 PodDisruptionBudget reparto": &r.budget, "keda.sh/v1alpha1 ScaledObject reparto-worker": &r.scaler,
	}
	for _, document := range strings.Split(out, "---\n")[1:] {
		var head metav1.PartialObjectMetadata
		must(0, yaml.Unmarshal([]byte(document), &head))(t)
		strict, err := json.UnmarshalStrict(must(yaml.YAMLToJSONStrict([]byte(document)))(t), objects[head.APIVersion+" "+head.Kind+" "+head.Name])
		if err != nil || len(strict) > 0 {
			t.Fatalf("%v, %v in\n%s", err, strict, document)
		}
	}
	return r
}

// clusterValues are those of the manual.
func clusterValues(t *testing.T) string {
	page := must(os.ReadFile("../../../docs/operate/kubernetes.md"))(t)
	return string(regexp.MustCompile("(?s)```yaml\n(.*?)```").FindSubmatch(page)[1])
}

func TestHelm_Objects_FitEachOther(t *testing.T) {
	one, several := render(t, ""), render(t, clusterValues(t))
	for _, r := range []*release{one, several} {
		balancer, worker := r.balancers.Spec.Template, r.workers.Spec.Template
		for _, selector := range []map[string]string{r.service.Spec.Selector, r.headless.Spec.Selector, r.balancers.Spec.Selector.MatchLabels} {
			if s := labels.SelectorFromSet(selector); !s.Matches(labels.Set(balancer.Labels)) || s.Matches(labels.Set(worker.Labels)) {
				t.Errorf("%v does not select the balancers alone", selector)
			}
		}
		if r.headless.Spec.ClusterIP != corev1.ClusterIPNone || r.balancers.Spec.ServiceName != r.headless.Name || variable(worker.Spec, "REPARTO_BALANCER") != r.headless.Name+":9090" {
			t.Error("the workers do not use the headless Service")
		}
		if grace := *worker.Spec.TerminationGracePeriodSeconds; grace != 45 || variable(worker.Spec, "REPARTO_DRAIN_TIMEOUT") != "30s" {
			t.Errorf("a worker has %d s to stop", grace)
		}
	}
	pod := several.balancers.Spec.Template.Spec
	if left := *pod.TerminationGracePeriodSeconds - pod.Containers[0].Lifecycle.PreStop.Sleep.Seconds; left != 45 || several.budget.Spec.MaxUnavailable.IntValue() != 1 {
		t.Errorf("a balancer has %d s to stop, and the budget is %v", left, several.budget.Spec.MaxUnavailable)
	}
	if one.budget.Name != "" || one.scaler.Name != "" || several.scaler.Spec.Target.Name != several.workers.Name || several.workers.Spec.Replicas != nil {
		t.Error("a budget or a scaler is where it should not be, or the scaler has another target")
	}
}

func variable(pod corev1.PodSpec, name string) string {
	for _, v := range pod.Containers[0].Env {
		if v.Name == name {
			return v.Value
		}
	}
	return ""
}

func TestHelm_WrongValues_AreRefused(t *testing.T) {
	for values, want := range map[string]string{
		"balancer: {replicas: 2}": "set balancer.store to postgres", "balancer: {store: postgres}": "balancer.secret",
		"balancer: {authSecret: a}": "worker.tokenSecret", "worker: {autoscaling: {enabled: true}}": "functions",
		"balancer: {replica: 2}": "replica", "balancer: {store: disk}": "store",
	} {
		if out, err := helm(t, values, "template", "reparto"); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %.300s", values, out)
		}
	}
}
