package console

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
)

func TestOverview_OpenedAfterAnHour_ShowsTheLastTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n int64
		c := New(Options{
			Connect: func(*http.Request, string) grpc.ClientConnInterface { return endless{} },
			Slots:   func() (int, int) { return 8, 3 },
			Sample: func() Sample {
				n++
				return Sample{All: Reading{Submitted: 40 * n, Failed: 10 * n}}
			},
		})
		defer c.Close()
		time.Sleep(time.Hour + time.Second)
		shown := httptest.NewRecorder()
		c.ServeHTTP(shown, httptest.NewRequest(http.MethodGet, "/console/", nil))
		for _, want := range []string{`"failed">7,200<`, "\n595|5000|8|0|2\n", `>3 of 8 slots free<`, `"top 0">10<`, `points="0,20 5,20 `, ` 595,80 600,80 "`} {
			if !strings.Contains(shown.Body.String(), want) {
				t.Errorf("the page lacks %s: %s", want, shown.Body)
			}
		}
	})
}

func TestHistory_FunctionComesAndGoes_RatesAreNeverNegative(t *testing.T) {
	var h history
	f := func(n int64) Sample { return Sample{Functions: []Reading{{Function: "f", Submitted: n}}} }
	for i, s := range []Sample{{}, f(50), f(5), {}, {Partial: true}, f(1000), f(1010)} {
		h.add(time.Time{}.Add(time.Duration(i)*sampleTime), s)
	}
	var got []float64
	for _, p := range h.points("f", lastTenMinutes) {
		got = append(got, p.values[inRate])
	}
	if want := []float64{10, 1, 0, 2}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
