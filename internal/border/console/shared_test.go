package console

import (
	"context"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
)

func TestSharedUpdates_Viewers_ShareOnlyWhatTheySeeAlike(t *testing.T) {
	var shared sharedUpdates
	observer := rights{Observe: true}
	for _, c := range []struct {
		name  string
		page  *pageData
		err   error // of its own load
		loads bool
	}{
		{"the first viewer", &pageData{May: observer}, nil, true},
		{"the second viewer", &pageData{May: observer}, nil, false},
		{"another language", &pageData{May: observer, locale: locale{Lang: "es"}}, nil, true},
		{"another principal", &pageData{May: observer, Caller: &pb.Principal{Name: "ops"}}, nil, true},
		{"its other rights", &pageData{May: observer, Caller: &pb.Principal{Name: "ops", Payloads: true}}, nil, true},
		{"an end user", &pageData{}, nil, true},
		{"another end user", &pageData{}, nil, true},
		{"a viewer that disconnects", &pageData{May: observer, Path: "other"}, context.Canceled, true},
		{"the viewer after it", &pageData{May: observer, Path: "other"}, nil, true},
	} {
		got, err := shared.get(c.page, time.Hour, func() (*cells, error) { return &c.page.cells, c.err })
		if loads := got == &c.page.cells; loads != c.loads || err != c.err {
			t.Errorf("%s: has its own cells: %t, %v", c.name, loads, err)
		}
	}
}
