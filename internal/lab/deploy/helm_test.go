//go:build kubernetes

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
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

const chart = deploy + "helm"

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

// podMonitor is the same for the Prometheus Operator.
type podMonitor struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Selector  metav1.LabelSelector `json:"selector"`
		Endpoints []struct {
			Port     string `json:"port"`
			Interval string `json:"interval"`
			Scheme   string `json:"scheme"`
			TLS      struct {
				ServerName string                              `json:"serverName"`
				CA         map[string]corev1.SecretKeySelector `json:"ca"`
			} `json:"tlsConfig"`
			Authorization map[string]corev1.SecretKeySelector `json:"authorization"`
		} `json:"podMetricsEndpoints"`
	} `json:"spec"`
}

// release has the objects of the rendered chart.
type release struct {
	balancers         appsv1.StatefulSet
	workers           appsv1.Deployment
	service, headless corev1.Service
	budget            policyv1.PodDisruptionBudget
	scaler            scaledObject
	monitor           podMonitor
	claim             corev1.PersistentVolumeClaim
	accounts          [2]corev1.ServiceAccount
}

// waiver returns the arguments that values without TLS or a login need.
func waiver(values ...string) []string {
	all := strings.Join(values, "")
	if strings.Contains(all, "tlsSecret") && strings.Contains(all, "authSecret") {
		return nil
	}
	return []string{"--set", "balancer.flags.insecure=true"}
}

func helm(t *testing.T, values string, args ...string) (string, error) {
	return helmAsGiven(t, values, slices.Concat(args, waiver(values))...)
}

func helmAsGiven(t *testing.T, values string, args ...string) (string, error) {
	file := filepath.Join(t.TempDir(), "values.yaml")
	must(0, os.WriteFile(file, []byte(values), 0o600))(t)
	out, err := exec.CommandContext(t.Context(), testkit.Program(t, "helm"), slices.Concat(args[:1], []string{"--namespace", "shop", "--values", file, "--kube-version", "1.30.0"}, args[1:], []string{chart})...).CombinedOutput()
	return string(out), err
}

// render lints and renders the chart without a cluster.
func render(t *testing.T, values string, args ...string) *release {
	if out, err := helm(t, values, "lint", "--strict"); err != nil {
		t.Fatal(out)
	}
	out, err := helm(t, values, append([]string{"template", "reparto"}, args...)...)
	if err != nil {
		t.Fatal(out)
	}
	return decode(t, out)
}

// decode refuses unknown objects and fields.
func decode(t *testing.T, manifest string) *release {
	r := &release{}
	objects := map[string]any{
		"apps/v1 StatefulSet reparto": &r.balancers, "apps/v1 Deployment reparto-worker": &r.workers,
		"v1 Service reparto": &r.service, "v1 Service reparto-balancers": &r.headless,
		"policy/v1 PodDisruptionBudget reparto": &r.budget, "keda.sh/v1alpha1 ScaledObject reparto-worker": &r.scaler,
		"apps/v1 StatefulSet reparto-postgres": &r.balancers, "v1 PersistentVolumeClaim data-reparto-0": &r.claim,
		"v1 ServiceAccount reparto-balancer": &r.accounts[0], "v1 ServiceAccount reparto-worker": &r.accounts[1],
		"monitoring.coreos.com/v1 PodMonitor reparto": &r.monitor,
	}
	for _, document := range strings.Split(manifest, "---\n")[1:] {
		var head metav1.PartialObjectMetadata
		must(0, yaml.Unmarshal([]byte(document), &head))(t)
		strict, err := json.UnmarshalStrict(must(yaml.YAMLToJSONStrict([]byte(document)))(t), objects[head.APIVersion+" "+head.Kind+" "+head.Name])
		if err != nil || len(strict) > 0 {
			t.Fatalf("%v, %v in\n%s", err, strict, document)
		}
	}
	return r
}

// manualValues returns each example of the manual.
func manualValues(t *testing.T) (all []string) {
	page := must(os.ReadFile("../../../docs/operate/kubernetes.md"))(t)
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(page, -1) {
		all = append(all, string(block[1]))
	}
	return all
}

// clusterValues returns the manual's example for several balancers.
func clusterValues(t *testing.T) string {
	for _, values := range manualValues(t) {
		if strings.Contains(values, "store: postgres") {
			return values
		}
	}
	t.Fatal("the manual has no values with PostgreSQL")
	return ""
}

func jobValues(t *testing.T) string { return string(must(os.ReadFile(chart + "/jobs.yaml"))(t)) }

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
	if grace := *pod.TerminationGracePeriodSeconds; grace != 55 || several.budget.Spec.MaxUnavailable.IntValue() != 1 {
		t.Errorf("a balancer has %d s to stop, and the budget is %v", grace, several.budget.Spec.MaxUnavailable)
	}
	delays := func(r *release) bool {
		return slices.Contains(r.balancers.Spec.Template.Spec.Containers[0].Command, "--shutdown-delay=5s")
	}
	if delays(one) || !delays(several) {
		t.Errorf("a lone balancer delays its shutdown: %t; several do: %t", delays(one), delays(several))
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
		"balancer: {replica: 2}": "replica", "balancer: {store: disk}": "store", "balancer: {store: }": "store", "image:": "image",
		"balancer: {volume: {size: 10GB}}": "such as 10Gi", "worker: {env: [{name: A, value: 1}]}": "string",
	} {
		if out, err := helm(t, values, "template", "reparto"); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %.300s", values, out)
		}
	}
}

func TestHelm_WithoutTLSOrLogin_NeedsTheUsersWaiver(t *testing.T) {
	const tls = "tlsSecret: t\nworker: {tokenSecret: w}\n"
	for values, accepted := range map[string]bool{
		"": false, jobValues(t): false, tls: false,
		"{worker: {tokenSecret: w}, balancer: {authSecret: a}}":                   false,
		"balancer: {flags: {insecure: false}}":                                    false,
		`balancer: {env: [{name: REPARTO_INSECURE, value: "false"}]}`:             false,
		tls + "balancer: {flags: {tls-client-ca: /c, tls-client-auth: optional}}": false,
		tls + "balancer: {authSecret: a, flags: {auth: ''}}":                      false,
		tls + "balancer: {authSecret: a}":                                         true,
		tls + "balancer: {flags: {tls-client-ca: /c}}":                            true,
		tls + "balancer: {env: [{name: REPARTO_AUTH, value: /a}]}":                true,
		tls + "balancer: {authSecret: a, flags: {http-tls: false}}":               false,
		`balancer: {env: [{name: REPARTO_INSECURE, value: "1"}]}`:                 true,
		"balancer: {flags: {insecure: true}}":                                     true,
		`balancer: {env: [{name: REPARTO_INSECURE, value: "true"}]}`:              true,
	} {
		out, err := helmAsGiven(t, values, "template", "reparto")
		namesBothWays := strings.Contains(out, "balancer.authSecret") && strings.Contains(out, "balancer.flags.insecure=true")
		if (err == nil) != accepted || namesBothWays == accepted {
			t.Errorf("%s: %.300s", values, out)
		}
		if strings.Contains(out, "--insecure") && !strings.Contains(values, "insecure") {
			t.Errorf("%s: the chart gives --insecure", values)
		}
	}
}

func TestHelm_EmptyValues_HaveTheirDefaults(t *testing.T) {
	got := render(t, `
balancer: {replicas: , drainSeconds: , volume: , flags: {store: }, env: , podAnnotations: , podLabels: , serviceAccount: }
worker: {command: , slots: , drainSeconds: , replicas: , autoscaling: , serviceAccount: }
podMonitor:`)
	if want := render(t, ""); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

func TestHelm_SeveralBalancers_AreReplacedApart(t *testing.T) {
	for version, want := range map[string][2]int32{"1.31.4": {0, 40}, "v1.35.1-eks-1": {40, 0}} {
		set := render(t, clusterValues(t), "--kube-version", version).balancers.Spec
		if got := [2]int32{set.MinReadySeconds, set.Template.Spec.Containers[0].ReadinessProbe.InitialDelaySeconds}; got != want {
			t.Errorf("%s: minReadySeconds and the probe's delay are %v, want %v", version, got, want)
		}
	}
}

// The cluster's DNS may hide a restarted balancer from its workers for longer than the default claim window.
func TestHelm_SeveralBalancers_WaitForTheirWorkers(t *testing.T) {
	command := render(t, clusterValues(t)).balancers.Spec.Template.Spec.Containers[0].Command
	if !slices.Contains(command, "--claim-window=45s") {
		t.Errorf("the command is %q", command)
	}
}

func TestHelm_PodSettings_ReachEachWorkload(t *testing.T) {
	r := render(t, `
balancer: &settings
  env: [{name: REPARTO_DRAIN_TIMEOUT, value: 5s}]
  envFrom: [{secretRef: {name: more}}]
  podAnnotations: {prometheus.io/scrape: "false"}
  podLabels: {team: shop}
  nodeSelector: {pool: jobs}
  tolerations: [{operator: Exists}]
  affinity: {nodeAffinity: {}}
  priorityClassName: high
  serviceAccount: {create: true, annotations: {role: r}}
  volumes: [{name: extra, emptyDir: {}}]
  volumeMounts: [{name: extra, mountPath: /extra}]
  sidecars: [{name: proxy, image: proxy, securityContext: {readOnlyRootFilesystem: false}}]
worker: *settings`)
	for i, p := range []corev1.PodTemplateSpec{r.balancers.Spec.Template, r.workers.Spec.Template} {
		c, account := p.Spec.Containers[0], r.accounts[i]
		sidecar := p.Spec.InitContainers[0]
		rights := sidecar.SecurityContext
		for setting, arrives := range map[string]bool{
			"env":               variable(p.Spec, "REPARTO_DRAIN_TIMEOUT") == "5s" && !slices.Contains(c.Command, "--drain-timeout=30s"),
			"envFrom":           len(c.EnvFrom) == 1,
			"podAnnotations":    p.Annotations["prometheus.io/scrape"] == "false",
			"volumes":           slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == "extra" }),
			"volumeMounts":      hasMount(c, corev1.VolumeMount{Name: "extra", MountPath: "/extra"}),
			"sidecars":          *sidecar.RestartPolicy == "Always" && !*rights.AllowPrivilegeEscalation && !*rights.ReadOnlyRootFilesystem,
			"podLabels":         p.Labels["team"] == "shop",
			"nodeSelector":      p.Spec.NodeSelector["pool"] == "jobs",
			"tolerations":       len(p.Spec.Tolerations) == 1,
			"affinity":          p.Spec.Affinity != nil,
			"priorityClassName": p.Spec.PriorityClassName == "high",
			"serviceAccount":    p.Spec.ServiceAccountName == account.Name && account.Annotations["role"] == "r",
		} {
			if !arrives {
				t.Errorf("%s.%s has no effect", c.Name, setting)
			}
		}
	}
}

func TestHelm_PodMonitor_UsesTLSAndAToken(t *testing.T) {
	r := render(t, "{tlsSecret: tls, podMonitor: {enabled: true, tokenSecret: monitor}}")
	e := r.monitor.Spec.Endpoints[0]
	got := []string{e.Port, e.Scheme, e.TLS.ServerName, e.TLS.CA["secret"].Name, e.Authorization["credentials"].Name}
	if !slices.Equal(got, []string{"http", "https", "reparto", "tls", "monitor"}) || !reflect.DeepEqual(&r.monitor.Spec.Selector, r.balancers.Spec.Selector) {
		t.Errorf("%+v", r.monitor.Spec)
	}
}

func TestHelm_CASecret_IsWhereTheBalancerLooks(t *testing.T) {
	pod := render(t, "balancer: {store: postgres, secret: config, caSecret: database}").balancers.Spec.Template.Spec
	dir, file := filepath.Split(variable(pod, "PGSSLROOTCERT"))
	for _, v := range pod.Volumes {
		mounted := hasMount(pod.Containers[0], corev1.VolumeMount{Name: v.Name, MountPath: filepath.Clean(dir), ReadOnly: true})
		if mounted && v.Secret.SecretName == "database" && v.Secret.Items[0].Path == file {
			return
		}
	}
	t.Errorf("%s%s is no file of the Secret: %+v", dir, file, pod)
}

func TestHelm_WorkerImage_RunsItsOwnCommand(t *testing.T) {
	for values, want := range map[string][]string{
		"":                               {"worker"},
		"worker: {image: shop}":          nil,
		"worker: {image: 'reparto:old'}": {"worker"},
		"{image: 'host:1/a', worker: {image: 'host:1/b'}}":            nil,
		"{image: 'host:1/a:1', worker: {image: 'host:1/a@sha256:0'}}": {"worker"},
		"worker: {image: shop, command: [run]}":                       {"run"},
	} {
		if got := render(t, values).workers.Spec.Template.Spec.Containers[0].Command; !slices.Equal(got, want) {
			t.Errorf("%s: the command is %q, want %q", values, got, want)
		}
	}
}

func TestHelm_Outbox_BecomesTheFlagOrIsRefused(t *testing.T) {
	for values, want := range map[string]string{
		"store: postgres, secret: s, outbox: true":                "--outbox=true",
		"store: postgres, secret: s, outbox: shop, authSecret: a": "--outbox=shop",
		"store: postgres, secret: s, outbox: true, authSecret: a": "must name the principal",
		"outbox: true": "needs balancer.store postgres",
	} {
		out, err := helm(t, "{worker: {enabled: false}, balancer: {"+values+"}}", "template", "reparto")
		if !strings.Contains(out, want) {
			t.Errorf("%s: got %v, %s; want %s", values, err, out, want)
		}
	}
}

func hasMount(c corev1.Container, want corev1.VolumeMount) bool {
	return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return reflect.DeepEqual(m, want) })
}
