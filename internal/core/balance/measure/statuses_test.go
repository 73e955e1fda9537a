package measure

import (
	"slices"
	"testing"
	"time"
)

func TestStatuses_ManyDifferentOnes_CountEightApartForAMinute(t *testing.T) {
	var s Statuses
	now := time.Unix(1e9, 0)
	for status := 410; status > 400; status-- {
		s.Add(now, status)
	}
	if got := s.Counts(now); len(got) != 9 || got[0] != (StatusCount{0, 2}) || got[1] != (StatusCount{403, 1}) {
		t.Errorf("got %v", got)
	}
	now = now.Add(70 * time.Second)
	s.Add(now, 200)
	s.Add(now, 200)
	if got := s.Counts(now); !slices.Equal(got, []StatusCount{{200, 2}}) {
		t.Errorf("a minute later: got %v", got)
	}
}

func TestStatuses_Denials_NeedTenInARowAndEnd(t *testing.T) {
	var s Statuses
	now := time.Unix(1e9, 0)
	add := func(n, status int) *Denials {
		for range n {
			s.Add(now, status)
		}
		return s.Denials(now)
	}
	if add(100, 404) != nil || add(9, 401) != nil || add(1, 200) != nil || add(9, 401) != nil {
		t.Error("bad input, or denials beside a success, count")
	}
	if got := add(1, 403); got == nil || *got != (Denials{Status: 403, Count: 10}) {
		t.Errorf("got %+v", got)
	}
	if s.Denials(now.Add(time.Minute)) != nil || add(1, 200) != nil {
		t.Error("they outlast a quiet minute, or a success")
	}
}
