//go:build kubernetes

package deploy

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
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
	*namespace
	bin              string
	secrets          map[string]map[string]string // the files of each
	database, bucket string
}

func buildPrograms(t *testing.T) (dir string) {
	dir = t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", dir, "./cmd/balancer", "./cmd/client", "./cmd/worker")
	build.Dir = "../../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

// start mounts the volumes of a pod as directories, and runs its command.
func (n *node) start(pod corev1.PodSpec, places []string, env ...string) *testkit.Process {
	c := pod.Containers[0]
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
	cmd.Dir, cmd.Env = n.t.TempDir(), append(env, "AWS_EC2_METADATA_DISABLED=true")
	for _, arg := range c.Command[1:] {
		if strings.HasPrefix(arg, "--blobs=") {
			if !strings.Contains(arg, "region=") {
				n.t.Errorf("Amazon's S3 needs a region: %s", arg)
			}
			arg = "--blobs=" + n.bucket
		}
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

func (n *node) startBalancer(r *release, ordinal int) pod {
	spec, name := r.balancers.Spec.Template.Spec, fmt.Sprint(r.balancers.Name, "-", ordinal)
	p := pod{Process: n.start(spec, []string{"0.0.0.0:9090", "127.0.0.1:0", "0.0.0.0:8080", "127.0.0.1:0"}, "REPARTO_NODE="+name)}
	p.grpc, p.http = p.WaitLine(`listening for gRPC.*"address":"(.*?)"`)[1], p.WaitLine(`listening for HTTP.*"address":"(.*?)"`)[1]
	kubelet := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	c := spec.Containers[0]
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		address := strings.ToLower(string(probe.HTTPGet.Scheme)) + "://" + p.http + probe.HTTPGet.Path
		testkit.Eventually(n.t, address+" answers", func() bool { return get(n.t, kubelet, address, nil) })
	}
	n.announce(r, name, netip.MustParseAddrPort(p.http))
	return p
}

// announce creates the Pod of a balancer, with the address of its HTTP port.
func (n *node) announce(r *release, name string, at netip.AddrPort) {
	p := r.balancers.Spec.Template.DeepCopy()
	p.Name, p.Spec.Containers[0].Ports[1].ContainerPort = name, int32(at.Port())
	for _, claim := range r.balancers.Spec.VolumeClaimTemplates {
		p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{Name: claim.Name})
	}
	n.create("/pods", p)
	n.send(n.t, http.MethodPatch, n.core+"/pods/"+name+"/status", "status: {phase: Running, podIP: "+at.Addr().String()+"}")
}

func (n *node) create(collection string, object any) {
	n.send(n.t, http.MethodPost, n.core+collection, string(must(json.Marshal(object))(n.t)))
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
	p := r.workers.Spec.Template
	p.GenerateName = "worker-"
	n.create("/pods", p)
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

// clusterSecrets sets those of clusterValues, and returns the variables of a client.
func (n *node) clusterSecrets() (env []string) {
	ca, s3, dir := securetest.NewCA("ca"), servers.SharedS3(n.t), n.t.TempDir()
	leaf := ca.Issue(securetest.Leaf{DNS: []string{"reparto"}})
	n.database, n.bucket = servers.SharedPostgres(n.t).Database(n.t), s3.Bucket(n.t)
	n.secrets = map[string]map[string]string{
		"reparto-tls":    {"tls.crt": string(leaf.Cert), "tls.key": string(leaf.Key), "ca.crt": string(ca.PEM)},
		"reparto-config": {"balancer.yaml": fmt.Sprintf("store: %q\nlink: %q\n", n.database, servers.SharedRabbitMQ(n.t).URL(""))},
		"reparto-aws":    {"credentials": fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", servers.S3AccessKey, servers.S3Secret)},
		"reparto-worker": {"token": "of-the-worker\n"},
		"reparto-auth": {"auth.yaml": fmt.Sprintf(`principals: [{name: worker, tokens: ["sha256:%x"], work: ["*"]}, {name: shop, tokens: ["sha256:%x"], submit: ["*"], administer: true}]`,
			sha256.Sum256([]byte("of-the-worker")), sha256.Sum256([]byte("of-the-shop")))},
	}
	return []string{"REPARTO_TOKEN=of-the-shop", "REPARTO_TLS_SERVER_NAME=reparto", "REPARTO_TLS_CA=" + securetest.Write(dir, "ca.crt", ca.PEM)}
}
