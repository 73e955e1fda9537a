//go:build linux

package recipes

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

const (
	blobPage     = "operate/blob-store.md"
	enqueueLarge = "head -c 400000 /dev/urandom > large; reparto enqueue --id large --file large echo"
)

// useMinIO starts MinIO with an empty bucket "tasks", and points the aws command at it. Other tests use versitygw as
// their S3 server, but versitygw has no lifecycle rules.
func (s *shell) useMinIO() (endpoint string) {
	testkit.Program(s, "minio")
	testkit.Program(s, "curl")
	// Prefer the system's aws: one on the PATH may be a wrapper that needs the user's environment.
	aws, err := exec.LookPath("/usr/bin/aws")
	if err != nil {
		aws = testkit.Program(s, "aws")
	}
	address := testkit.FreePort(s.T)
	endpoint = "http://" + address
	s.env = append(s.env, "HOME="+s.dir, "AWS_EC2_METADATA_DISABLED=true", "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID="+servers.S3AccessKey, "AWS_SECRET_ACCESS_KEY="+servers.S3Secret,
		"MINIO_ROOT_USER="+servers.S3AccessKey, "MINIO_ROOT_PASSWORD="+servers.S3Secret,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off")
	wrapper := fmt.Sprintf("#!/bin/sh\nexec %q --endpoint-url %s \"$@\"\n", aws, endpoint)
	s.write(filepath.Join(s.bin, "aws"), wrapper)
	s.run("chmod +x '" + s.bin + "/aws'")

	s.start("exec minio server --address " + address + " buckets")
	s.await("curl -so /dev/null -w '%{http_code}' "+endpoint+"/minio/health/cluster || true", "200")
	s.run("aws s3api create-bucket --bucket tasks")
	return endpoint
}

func (s *shell) write(file, content string) {
	s.Helper()
	s.run("cat > '" + file + "' <<'END'\n" + content + "\nEND")
}

// wantExpiry checks that the S3 server will delete an object in `want` days. If `want` is 0, the object must have no
// expiry date.
func (s *shell) wantExpiry(key string, want int) {
	s.Helper()
	header := s.run("aws s3api head-object --bucket tasks --query Expiration --output text --key " + key)
	date := regexp.MustCompile(`expiry-date="(.*?)"`).FindStringSubmatch(header)
	if (date == nil) != (want == 0) {
		s.Fatalf("the expiration of %s is %s; want %d days", key, header, want)
	}
	if date == nil {
		return
	}
	expiry, err := http.ParseTime(date[1])
	s.check(err)
	days := time.Until(expiry).Round(time.Hour).Hours() / 24
	if days < float64(want) || days > float64(want+1) { // S3 rounds up to midnight
		s.Errorf("%s expires in %.1f days; want %d", key, days, want)
	}
}

func TestLifecycleRule_FirstOfABucket_CoversOnlyTheBalancersObjects(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	s := newShell(t)
	endpoint := s.useMinIO()
	_, balancer, _ := strings.Cut(s.recipe(blobPage, "endpoint="), "\n")
	balancer = strings.Replace(balancer, "http://localhost:9000", endpoint, 1)
	if !strings.Contains(balancer, endpoint) {
		t.Fatalf("%s would not use the test's server", balancer)
	}
	s.serve(balancer).WaitLine("no lifecycle rule deletes forgotten objects")
	s.run(enqueueLarge)
	payload := s.run("aws s3api list-objects-v2 --bucket tasks --query 'Contents[?Size==`400000`].Key' --output text")
	s.run("aws s3api put-object --bucket tasks --key reparto-backups/monday")

	s.write("lifecycle.json", s.recipe(blobPage, `"Expiration"`))
	merge := s.start("set +e; " + s.recipe(blobPage, "get-bucket-lifecycle"))
	if merge.Exit() == 0 || !strings.Contains(merge.Output(), s.recipe(blobPage, "NoSuch")) {
		t.Fatal("a bucket without rules does not cause the error that the page names")
	}
	s.run(s.recipe(blobPage, "file://lifecycle.json"))

	s.wantExpiry(payload, 30)
	s.wantExpiry("reparto-backups/monday", 0)
	doctor := s.run(strings.Replace(balancer, "reparto-balancer", "reparto doctor", 1))
	if !strings.Contains(doctor, "keeps objects for long enough") {
		t.Errorf("the doctor does not accept the rule: %s", doctor)
	}
}

func TestLifecycleRule_BesideOthers_ReplacesOnlyItsEarlierVersion(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	s := newShell(t)
	s.useMinIO()
	s.run(`aws s3api put-bucket-lifecycle-configuration --bucket tasks --lifecycle-configuration '{"Rules": [
		{"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 90}},
		{"ID": "reparto", "Status": "Enabled", "Filter": {"Prefix": "reparto/"}, "Expiration": {"Days": 2}}]}'`)
	const rules = "aws s3api get-bucket-lifecycle-configuration --bucket tasks --output text " +
		"--query 'Rules[].[Filter.Prefix, Expiration.Days]' | sort"
	s.write("lifecycle.json", s.recipe(blobPage, `"Expiration"`))

	s.run(s.recipe(blobPage, "put-bucket-lifecycle"))
	s.want(rules, "logs/ 90 reparto/ 30")

	s.run(s.recipe(blobPage, "file://lifecycle.json")) // this drops the bucket's other rules, as the manual warns
	s.want(rules, "reparto/ 30")
}

func TestBlobKey_Deleted_RevokesURLsAndKeepsObjects(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "curl")
	s := newShell(t)
	address := testkit.FreePort(t)
	balancer := "reparto-balancer --blobs file:blobs --http " + address
	b := s.serve(balancer)
	s.run(enqueueLarge)
	url := s.run(`curl -fsS -H 'content-type: application/json' -d '{"task_id": "large", "payload": true}' ` +
		address + "/reparto.v1.PayloadService/PrepareDownload | jq -er .download.url")
	download := "curl -so /dev/null -w '%{http_code}' '" + url + "' || true"
	s.stop(b)
	b = s.serve(balancer)
	s.await(download, "200") // the signed URL still works after a restart with the same signing key

	s.check(os.Remove(filepath.Join(s.dir, "blobs", s.recipe(blobPage+"#Use a directory", "key"))))
	s.stop(b)
	s.serve(balancer)
	s.await(download, "403")
	s.start("reparto-worker")
	s.run("reparto wait -o result large; cmp large result")
}
