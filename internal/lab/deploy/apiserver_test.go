//go:build kubernetes

package deploy

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// apiServer is a real API server of Kubernetes on loopback, without controllers and nodes.
type apiServer struct {
	url, token, kubeconfig string
	client                 *http.Client
}

func startEtcd(t *testing.T) (url string) {
	url, peers := "http://"+testkit.FreePort(t), "http://"+testkit.FreePort(t)
	testkit.Start(t, exec.CommandContext(t.Context(), testkit.Program(t, "etcd"), "--data-dir", t.TempDir()+"/data", "--unsafe-no-fsync",
		"--listen-client-urls", url, "--advertise-client-urls", url,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers,
	)).WaitLine("ready to serve client requests")
	return url
}

func startAPIServer(t *testing.T) *apiServer {
	dir, address, ca := t.TempDir(), testkit.FreePort(t), securetest.NewCA("kubernetes")
	host, port, _ := net.SplitHostPort(address)
	cert, key := ca.Issue(securetest.Leaf{DNS: []string{"kubernetes"}}).Write(dir, "server")
	s := &apiServer{url: "https://" + address, token: rand.Text()}
	s.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool(), ServerName: "kubernetes"}}}
	s.kubeconfig = securetest.Write(dir, "kubeconfig", fmt.Appendf(nil, `
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q, tls-server-name: kubernetes}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test`, s.url, securetest.Write(dir, "ca.crt", ca.PEM), s.token))

	testkit.Start(t, exec.CommandContext(t.Context(), testkit.Program(t, "kube-apiserver"), "--etcd-servers", startEtcd(t),
		"--bind-address", host, "--secure-port", port, "--advertise-address", host, "--endpoint-reconciler-type=none",
		"--tls-cert-file", cert, "--tls-private-key-file", key, "--service-cluster-ip-range=192.0.2.0/24",
		"--token-auth-file", securetest.Write(dir, "tokens", []byte(s.token+",test,test")),
		"--service-account-issuer", s.url, "--service-account-key-file", cert, "--service-account-signing-key-file", key,
	)).WaitLine("Serving securely")
	s.await(t, "/api/v1/namespaces/default/services/kubernetes")
	s.define(t, "keda.sh", "v1alpha1", "ScaledObject")
	s.define(t, "monitoring.coreos.com", "v1", "PodMonitor")
	return s
}

// define adds a kind that takes any fields; decode checks those.
func (s *apiServer) define(t *testing.T, group, version, kind string) {
	plural := strings.ToLower(kind) + "s"
	s.send(t, http.MethodPost, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", fmt.Sprintf(`
metadata: {name: %[1]s.%[2]s}
spec:
  group: %[2]s
  scope: Namespaced
  names: {plural: %[1]s, kind: %[3]s}
  versions: [{name: %[4]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]`,
		plural, group, kind, version))
	s.await(t, "/apis/"+group+"/"+version)
}

func (s *apiServer) call(t *testing.T, method, path string, body []byte) (answer []byte, ok bool) {
	req := must(http.NewRequestWithContext(t.Context(), method, s.url+path, bytes.NewReader(body)))(t)
	req.Header.Set("Authorization", "Bearer "+s.token)
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp := must(s.client.Do(req))(t)
	defer func() { _ = resp.Body.Close() }()
	return must(io.ReadAll(resp.Body))(t), resp.StatusCode < http.StatusMultipleChoices
}

func (s *apiServer) await(t *testing.T, path string) {
	testkit.Eventually(t, path+" exists", func() bool {
		_, ok := s.call(t, http.MethodGet, path, nil)
		return ok
	})
}

// send makes a request with a body in YAML, which must succeed.
func (s *apiServer) send(t *testing.T, method, path, body string) []byte {
	t.Helper()
	answer, ok := s.call(t, method, path, must(yaml.YAMLToJSON([]byte(body)))(t))
	if !ok {
		t.Fatalf("%s %s: %s", method, path, answer)
	}
	return answer
}

// namespace has the release "reparto" of one test. It admits only pods of the strictest security level.
type namespace struct {
	*apiServer
	t          *testing.T
	name, core string // core is the path of its objects in the API's core group
}

func (s *apiServer) namespace(t *testing.T) *namespace {
	name := "n" + strings.ToLower(rand.Text())
	ns := &namespace{s, t, name, "/api/v1/namespaces/" + name}
	s.send(t, http.MethodPost, "/api/v1/namespaces", "metadata: {name: "+name+", labels: {pod-security.kubernetes.io/enforce: restricted}}")
	s.send(t, http.MethodPost, ns.core+"/serviceaccounts", "metadata: {name: default}")
	return ns
}

// upgrade installs or upgrades the release. Its balancers and workers are as the API server has them.
func (ns *namespace) upgrade(chart string, values ...string) (r *release, notes string) {
	t, dir := ns.t, ns.t.TempDir()
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testkit.Program(t, "helm"), "upgrade", "--install", "reparto", chart,
		"--kubeconfig", ns.kubeconfig, "--namespace", ns.name, "--reset-values", "--output", "json")
	cmd.Env = []string{"HOME=" + dir} // the developer's variables could name a real cluster
	cmd.Args = append(cmd.Args, waiver(values...)...)
	for i, v := range values {
		cmd.Args = append(cmd.Args, "--values", securetest.Write(dir, fmt.Sprint(i), []byte(v)))
	}
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &errs)
	}
	var result struct {
		Manifest string
		Info     struct{ Notes string }
	}
	must(0, json.Unmarshal(out, &result))(t)
	r = decode(t, result.Manifest)
	ns.only("/apis/apps/v1/namespaces/"+ns.name+"/statefulsets", &r.balancers)
	ns.only("/apis/apps/v1/namespaces/"+ns.name+"/deployments", &r.workers)
	return r, result.Info.Notes
}

// only reads the one object of a collection.
func (ns *namespace) only(path string, into any) {
	ns.t.Helper()
	var list struct{ Items []json.RawMessage }
	if must(0, json.Unmarshal(ns.send(ns.t, http.MethodGet, path, ""), &list))(ns.t); len(list.Items) != 1 {
		ns.t.Fatalf("%s has %d objects", path, len(list.Items))
	}
	must(0, json.Unmarshal(list.Items[0], into))(ns.t)
}
