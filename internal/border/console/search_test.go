package console

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"reparto/internal/api"
	"reparto/internal/border/httpport"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// slowSearch is a store that needs a minute for each empty page, of which it has several before its tasks.
type slowSearch struct{ *memory.Store }

func (s slowSearch) List(ctx context.Context, q task.Query) ([]task.Record, string, error) {
	for _, id := range []string{"z", "y"} {
		if at := q.Order.Position(&task.Record{Task: task.Task{ID: id}, Enqueued: time.Now().AddDate(99, 0, 0).Truncate(1e16), Finished: time.Now().AddDate(99, 0, 0).Truncate(1e16)}); q.Before == "" || at < q.Before {
			time.Sleep(time.Minute)
			return nil, at, nil
		}
	}
	return s.Store.List(ctx, q)
}

// unindexed is a store that has not been migrated.
type unindexed struct{ *memory.Store }

func (s unindexed) List(ctx context.Context, q task.Query) ([]task.Record, string, error) {
	if q.Order != task.ByID {
		return nil, "", task.ErrUnindexed
	}
	return s.Store.List(ctx, q)
}

func TestSearch_TimeRunsOut_NeverSaysNoneAndCanBeContinued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		failed := full("a-failed", task.Failed)
		failed.Enqueued, failed.Finished = time.Now().Add(-time.Hour), time.Now().Add(-time.Minute)
		storetest.Write(t, store, storetest.New(failed))
		d, err := dispatch.Open(dispatch.Options{Store: slowSearch{store}})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		front := httpport.NewFront(api.New(d, api.Options{}), d.Options().Log)
		c := New(Options{Connect: func(r *http.Request, _ string) grpc.ClientConnInterface {
			return front.As(httpport.Caller{Remote: r.RemoteAddr})
		}})
		further := regexp.MustCompile(`href="([^"]*page=[^"]*)"`)
		for path, found := range map[string]string{
			"/console/tasks?state=FAILED": "a-failed", "/console/failures": "a-failed", "/console/bulk?do=retry&state=FAILED": words["RetryThem"].en,
		} {
			for pages := 0; ; pages++ {
				shown := httptest.NewRecorder()
				c.ServeHTTP(shown, httptest.NewRequest(http.MethodGet, path, nil))
				text := shown.Body.String()
				if strings.Contains(text, found) && pages == 2 {
					break
				}
				link := further.FindAllStringSubmatch(text[max(strings.Index(text, words["NoneYet"].en), 0):], 1)
				if !strings.Contains(text, words["NoneYet"].en) || link == nil || pages > 2 {
					t.Fatalf("%s: %s", path, text)
				}
				path = html.UnescapeString(link[0][1])
			}
		}
	})
}

func TestTasks_OrderAndKey_SelectAndSortTheRows(t *testing.T) {
	store := memory.New()
	for i, id := range []string{"t-b", "t-c", "t-a"} {
		r := full(id, task.Failed)
		r.Key, r.Enqueued, r.Finished = fmt.Sprint("<key>", i%2), storetest.Epoch.Add(time.Duration(i)), time.Now().Add(-time.Duration(i)*time.Second)
		storetest.Write(t, store, storetest.New(r))
	}
	rows := func(s *site, query string) (ids, text string) {
		_, _, text = s.get("tasks?" + query)
		for _, row := range regexp.MustCompile(`>t-(.)</a>`).FindAllStringSubmatch(text, -1) {
			ids += row[1]
		}
		return ids, text
	}
	s := open(t, store, nil)
	for query, want := range map[string]string{"": "acb", "state=FAILED": "bca", "order=id": "cba", "order=finished": "bca", "key=%3Ckey%3E0": "ab"} {
		if got, text := rows(s, query); got != want || !strings.Contains(text, "<bdi>&lt;key&gt;0</bdi>") {
			t.Errorf("%q: the rows are %s, want %s with their keys: %s", query, got, want, text)
		}
	}
	if code, _, _ := s.get("tasks?order=newest"); code != http.StatusBadRequest {
		t.Errorf("an unknown order: status %d", code)
	}
	if got, text := rows(open(t, unindexed{store}, nil), ""); got != "cba" || !strings.Contains(html.UnescapeString(text), words["NotIndexed"].en) {
		t.Errorf("without an index, the rows are %s: %s", got, text)
	}
}
