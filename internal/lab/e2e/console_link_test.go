package e2e

import (
	"io"
	"net/http"
	"regexp"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

var markup = regexp.MustCompile(`(\s*<[^>]*>\s*)+`)

// expectClusterPage waits until the page Cluster matches a pattern, in which | stands for the tags between two texts.
func expectClusterPage(t *testing.T, address, pattern string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	testkit.Eventually(t, "the page Cluster matches "+pattern, func() bool {
		answer, err := http.Get("http://" + address + "/console/cluster")
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		page, err := io.ReadAll(answer.Body)
		return err == nil && want.MatchString(markup.ReplaceAllString(string(page), "|"))
	})
}

func TestConsole_LinkedBalancers_ClusterPageShowsTheirExchange(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	const listens = `listening for HTTP.*address=(\S+)`
	a := startLinked(t, "store", "a", "--store", url, "--http", "127.0.0.1:0")
	b := startLinked(t, "store", "b", "--store", url, "--http", "127.0.0.1:0")
	atA, atB := a.WaitLine(listens)[1], b.WaitLine(listens)[1]
	startWorker(t, b, "w")
	if out := a.client("submit", "sum", "1,2,3"); out != "6" {
		t.Fatalf("submit prints %q, want 6", out)
	}
	expectClusterPage(t, atA, `\|a \(this one\)\|.*\|Exchange of tasks\|.*\|b\|Connected\|1\|0\|0\|0\|[^|]+\|echo: \d+`)
	expectClusterPage(t, atB, `\|b \(this one\)\|.*\|Exchange of tasks\|.*\|a\|Connected\|0\|0\|1\|0\|`)
}
