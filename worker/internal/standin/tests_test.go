package standin

import (
	"errors"
	"io"
	"testing"

	"reparto/worker/internal/failure"
)

func TestNoLongerMatches(t *testing.T) {
	declined, reworded, other := errors.New("declined"), errors.New("reworded"), errors.New("other")
	tested := func(targets ...error) *Copy {
		c := Rebuild(Save(declined), nil)
		for _, target := range targets {
			_ = errors.Is(c.Err, target)
		}
		return c
	}
	for title, c := range map[string]struct {
		earlier Tests
		now     *Copy
		want    bool
	}{
		"a match gives way to a miss":       {tested(other, declined).Tests(), tested(other, reworded), true},
		"the match is not reached":          {tested(other, declined).Tests(), tested(other), false},
		"a miss is added":                   {tested(declined).Tests(), tested(other, declined), false},
		"nothing has ever matched":          {tested().Tests(), tested(other), false},
		"the misses can't be of a deploy":   {tested(declined).Tests(), tested(io.EOF, failure.ErrSuspended), false},
		"an older worker, and only misses":  {Tests{}, tested(reworded), true},
		"an older worker, and also a match": {Tests{}, tested(other, declined), false},
		"an older worker, and no test":      {Tests{}, tested(), false},
	} {
		if got := c.now.NoLongerMatches(c.earlier); got != c.want {
			t.Errorf("%s: got %t", title, got)
		}
	}
}
