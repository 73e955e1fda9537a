package measure

import (
	"slices"
	"time"
)

const (
	// maxStatuses is how many statuses are counted apart. Further ones count together as status 0.
	maxStatuses = 8
	// denialStreak is how many denials in a row show that a server takes no request, and denialsLast for how long.
	denialStreak = 10
	denialsLast  = time.Minute
)

// StatusCount counts the answers with one HTTP status. Status 0 stands for all that are not counted apart.
type StatusCount struct{ Status, Count int }

// Denials describes answers in a row that have refused their requests' credentials.
type Denials struct {
	// Status is that of the latest one: 401 or 403.
	Status, Count int
	// For is how long ago the first one was.
	For time.Duration
}

// Statuses counts the HTTP statuses of the last minute, in steps of ten seconds. The methods that read accept nil.
type Statuses struct {
	statuses [maxStatuses + 1]int16 // what each column counts; the last stays 0
	step     int64                  // the step that buckets[step%rateSteps] counts
	buckets  [rateSteps][maxStatuses + 1]int32

	denials                 Denials // without For
	firstDenial, lastDenial time.Time
}

// Add counts an answer.
func (s *Statuses) Add(now time.Time, status int) {
	advance(&s.buckets, &s.step, now)
	s.buckets[s.step%rateSteps][s.columnOf(status)]++
	if !isDenial(status) {
		s.denials = Denials{}
		return
	}
	if s.denials.Count == 0 {
		s.firstDenial = now
	}
	s.denials.Status, s.lastDenial = status, now
	s.denials.Count++
}

// columnOf returns the column of a status. A new status takes one that has counted nothing in the last minute.
func (s *Statuses) columnOf(status int) int {
	if column := slices.Index(s.statuses[:], int16(status)); column >= 0 {
		return column
	}
	for column := range maxStatuses {
		if s.sum(column) == 0 {
			s.statuses[column] = int16(status)
			return column
		}
	}
	return maxStatuses
}

func (s *Statuses) sum(column int) (n int) {
	for i := range s.buckets {
		n += int(s.buckets[i][column])
	}
	return n
}

// Counts returns the counts of the last 60 to 70 seconds, in order of status.
func (s *Statuses) Counts(now time.Time) (all []StatusCount) {
	if s == nil {
		return nil
	}
	advance(&s.buckets, &s.step, now)
	for column, status := range s.statuses {
		if n := s.sum(column); n > 0 {
			all = append(all, StatusCount{int(status), n})
		}
	}
	return SumStatuses(all)
}

// SumStatuses returns one count for each status of a list, in order of status. It reuses the list.
func SumStatuses(list []StatusCount) []StatusCount {
	slices.SortFunc(list, func(a, b StatusCount) int { return a.Status - b.Status })
	sums := list[:0]
	for _, c := range list {
		if last := len(sums) - 1; last >= 0 && sums[last].Status == c.Status {
			sums[last].Count += c.Count
		} else {
			sums = append(sums, c)
		}
	}
	return sums
}

// Denials returns nil unless all of the latest answers were denials, the last one within a minute.
func (s *Statuses) Denials(now time.Time) *Denials {
	if s == nil || s.denials.Count < denialStreak || now.Sub(s.lastDenial) >= denialsLast {
		return nil
	}
	return &Denials{Status: s.denials.Status, Count: s.denials.Count, For: now.Sub(s.firstDenial)}
}
