package server

import (
	"context"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli/doctor"
	"reparto/internal/engine/problem"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/memnet"
)

// observed is a balancer of a site with a log and an HTTP port.
type observed struct {
	*linked
	log *testkit.Output
	web *memnet.Host
}

const siteHTTPAddress = "127.0.0.1:8080"

func (s *site) observed(o Options) *observed {
	s.t.Helper()
	b := &observed{log: new(testkit.Output), web: memnet.New().Host()}
	o.Log, o.HTTP.Listener = b.log.Logger(slog.LevelInfo), b.web.Listen(siteHTTPAddress)
	b.linked = s.balancer("a", o)
	return b
}

// page returns the text of a page without its markup.
func (b *observed) page(path, language string) string {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet, "http://"+siteHTTPAddress+path, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	req.Header.Set("Accept-Language", language)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return b.web.Dial(ctx, address) }
	resp, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		b.t.Fatalf("%s: %s, %v", path, resp.Status, err)
	}
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(string(body), " ")
	return html.UnescapeString(strings.Join(strings.Fields(text), " "))
}

// wantListed checks that ListProblems and doctor both have exactly these kinds, and returns the problems.
func (b *linked) wantListed(kinds ...problem.Kind) []*pb.Problem {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListProblems(b.t.Context(), &pb.ListProblemsRequest{Cluster: true})
	isKind := func(p *pb.Problem, kind problem.Kind) bool { return p.GetKind() == string(kind) }
	if err != nil || !slices.EqualFunc(resp.GetProblems(), kinds, isKind) || len(resp.GetUnchecked()) > 0 {
		b.t.Fatalf("the list is %v, %v; want %v", resp, err, kinds)
	}
	found := slices.DeleteFunc(b.doctorFinds(""), func(f doctor.Finding) bool {
		return f.Values["kind"] == nil && f.Status != doctor.Warn
	})
	agrees := slices.EqualFunc(found, resp.GetProblems(), func(f doctor.Finding, p *pb.Problem) bool {
		warns := p.GetSeverity() != string(problem.Harmless)
		return f.Check == p.GetArea() && f.Values["kind"] == p.GetKind() && (f.Status == doctor.Warn) == warns &&
			f.Command == p.GetCommand()
	})
	if !agrees {
		b.t.Fatalf("doctor finds %+v, want %v", found, kinds)
	}
	return resp.GetProblems()
}

// exampleOf returns an old fact that has a text for each value that its row uses.
func exampleOf(row problem.Row) problem.Fact {
	f := problem.Fact{Kind: row.Kind, Function: "f", Subject: "s", For: time.Hour}
	for _, use := range regexp.MustCompile(`[{ $]\.([a-z_]+)`).FindAllStringSubmatch(row.Message+row.Text+row.Remedy, -1) {
		if name := use[1]; name != "function" && name != "subject" && f.Detail(name) == nil {
			f.Details = append(f.Details, slog.String(name, "the-"+name))
		}
	}
	return f
}

func TestProblems_EachKindOfTheTable_IsAtAllFiveReaders(t *testing.T) {
	for _, row := range problem.Table {
		t.Run(string(row.Kind), func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				b, fact := at.observed(Options{}), exampleOf(row)
				b.s.dispatch.Problems().Fail(fact, "example", time.Minute)
				time.Sleep(6 * time.Second)
				said := fact.Describe()
				series := fmt.Sprintf(`reparto_problems{area="%s",kind="%s",severity="%s"} `, row.Area, row.Kind, row.Severity)

				if p := b.wantListed(row.Kind)[0]; p.GetProblem() != said.Text || said.Text == "" || p.GetRemedy() == "" {
					t.Errorf("the API has %v", p)
				}
				if n := strings.Count(b.log.String(), " kind="+string(row.Kind)+"\n"); n != 1 {
					t.Errorf("the log has it %d times:\n%s", n, b.log)
				}
				english, spanish := b.page("/console/", "en"), b.page("/console/", "es")
				if !strings.Contains(english, said.Text[1:]) || !strings.Contains(english, said.Remedy[1:]) {
					t.Errorf("the console lacks %+v: %s", said, english)
				}
				if strings.Contains(spanish, said.Text[1:]) || !strings.Contains(spanish, "Problemas ") {
					t.Errorf("the console lacks its translation: %s", spanish)
				}
				if !strings.Contains(b.page("/metrics", ""), series+"1") {
					t.Errorf("the metrics lack %s1", series)
				}

				time.Sleep(time.Minute)
				b.wantListed()
				if !strings.Contains(b.page("/console/", "en"), "No problems found") || !strings.Contains(b.page("/metrics", ""), series+"0") {
					t.Error("the console or the metrics have it after its end")
				}
			})
		})
	}
}
