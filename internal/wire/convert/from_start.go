package convert

import (
	"errors"
	"time"

	pb "reparto/gen/reparto/v1"
)

// FromStart sets the offset of a schedule so that its interval has a tick at the start time, or at
// the next whole second. It changes nothing if it returns an error.
func FromStart(s *pb.Schedule) error {
	every, start := int64(s.GetEvery().AsDuration()/time.Second), s.GetStartTime()
	switch {
	case start == nil:
		return errors.New("an interval from the start needs a start time")
	case every < 1:
		return errors.New("an interval from the start needs every, of at least 1s")
	case s.GetOffset().AsDuration() != 0:
		return errors.New("an interval from the start can't have an offset; give one of them")
	}
	first := start.GetSeconds()
	if start.GetNanos() > 0 {
		first++
	}
	s.Offset = Duration(time.Duration(first%every) * time.Second)
	return nil
}
