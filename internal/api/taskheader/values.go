package taskheader

import (
	"errors"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"reparto/internal/text/parse"
)

// SetInt sets a field to a whole number.
func SetInt(to *int32, value string) error {
	n, err := parse.Int(value, 32)
	*to = int32(n)
	return err
}

func setFloat(to *float64, value string) (err error) {
	*to, err = parse.Float(value)
	return err
}

// SetTime sets a field to a time or a date.
func SetTime(to **timestamppb.Timestamp, value string) error {
	t, err := parse.Time(value)
	*to = timestamppb.New(t)
	return err
}

// SetDuration sets a field to a duration; see ParseDuration.
func SetDuration(to **durationpb.Duration, value string) error {
	d, err := ParseDuration(value)
	*to = durationpb.New(d)
	return err
}

// ParseDuration also accepts a number of seconds, as the headers of HTTP do.
func ParseDuration(value string) (time.Duration, error) {
	if seconds, err := strconv.ParseUint(value, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second, nil
	}
	d, err := parse.Duration(value)
	if err != nil || d < 0 {
		return 0, errors.New("give a duration such as 1m30s or 7d, or a number of seconds")
	}
	return d, nil
}
